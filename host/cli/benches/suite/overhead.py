"""What keyhost adds to everyday commands, as one table of ratios that is quick to measure."""

import shutil
from collections.abc import Iterator
from dataclasses import dataclass, replace

import backend
import modules
import plans
from context import Context
from local_states import Repository
from measure import Command
from setups import PLAIN, TEAM_SSH, Setup

# What a request to a key service in the same region costs.
NEARBY_MS = 10


@dataclass(frozen=True)
class Pair:
    """A row of the table, which is measured for about `seconds`."""

    name: str
    command: Command
    baseline: Command
    seconds: float = 10


def with_team_key(context: Context, setups: plans.Setups) -> Iterator[Pair]:
    team = setups[TEAM_SSH]
    plain, encrypted = plans.applied(context, setups[PLAIN]), plans.applied(context, team)
    yield Pair("Plan with a team key ÷ unencrypted", encrypted, plain)

    script = ["sh", "-c", " ".join(["tofu", *plans.PLAN])]
    yield Pair(
        "The same, both under a wrapper script",
        replace(encrypted, words=team.prefix + script),
        replace(plain, words=script),
    )


def with_key_service(context: Context) -> Iterator[Pair]:
    with backend.openbao(context) as url, backend.distant(url, NEARBY_MS) as nearby_url:
        for place, address in [("on loopback", url), (f"at {NEARBY_MS} ms", nearby_url)]:
            setups = plans.openbao_setups(address)
            yield Pair(
                f"Plan with `openbao` {place} ÷ OpenTofu's provider",
                plans.applied(context, setups[plans.KEYHOST_OPENBAO]),
                plans.applied(context, setups[plans.OPENTOFU_OPENBAO]),
            )


def with_remote_states(context: Context, setup: Setup) -> Iterator[Pair]:
    count = 2 if context.smoke else 50
    with backend.serve(context, modules.LATENCY_MS) as server:
        root = modules.repository(context, server, setup, count)
        yield Pair(
            f"`rekey` of {count} remote states ÷ `tofu state pull`, {modules.JOBS} at a time",
            modules.commands(root, setup)[modules.REKEY],
            modules.parallel_pull(context, server, count),
        )


def in_large_repository(context: Context, setup: Setup) -> Iterator[Pair]:
    count = 200 if context.smoke else 100_000
    small, large = Repository(context, setup, 1), Repository(context, setup, 1)
    large.add_other_files(count)

    for line in ["status", "status --check"]:
        words = ["keyhost", *line.split(), "m0"]
        name = f"`{line}` of one module among {count:,} files ÷ alone"
        yield Pair(name, large.command(*words), small.command(*words), seconds=4)

    cache = context.directory({})
    first_run = replace(
        large.command("keyhost", "--cache-dir", cache, "status", "--check", "m0"),
        prepare=lambda: shutil.rmtree(cache / "ordinary-files", ignore_errors=True),
    )
    yield Pair("The same, in its first run", first_run, small.command("keyhost", "status", "--check", "m0"), seconds=4)


def hook(context: Context, setup: Setup) -> Pair:
    module_count, count = (2, 200) if context.smoke else (50, 100_000)
    small, large = Repository(context, setup, module_count), Repository(context, setup, module_count)
    large.add_other_files(count)

    for repository in [small, large]:
        (repository.root / "README.md").write_text("A change.\n")
        repository.command("git", "add", "README.md").run()

    words = ["keyhost", "doctor", "--offline"]
    name = f"`doctor --offline` of one staged file and {module_count} modules, among {count:,} files ÷ alone"
    return Pair(name, large.command(*words), small.command(*words), seconds=4)


def pairs(context: Context, setups: plans.Setups) -> Iterator[Pair]:
    """Measure each pair before taking the next, which may stop its server."""
    yield from with_team_key(context, setups)
    yield from with_key_service(context)
    yield from with_remote_states(context, setups[TEAM_SSH])
    yield from in_large_repository(context, setups[TEAM_SSH])
    yield hook(context, setups[TEAM_SSH])


def measure(context: Context, setups: plans.Setups) -> None:
    results = {
        pair.name: context.measure({"Baseline": pair.baseline, "keyhost": pair.command}, pair.seconds)
        for pair in pairs(context, setups)
    }
    caption = (
        "Each module has one resource, and an SSH key unlocks the team key. States are local, except that "
        f"`rekey` and its baseline use an http backend that delays each request by {modules.LATENCY_MS} ms. "
        "The large repository tracks 100 files in each directory."
    )
    context.report.pairs("Overhead of everyday commands", caption, results)
