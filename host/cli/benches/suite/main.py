"""Runs the benchmarks, and writes benchmarks.md and benchmark.svg. Use `make bench`."""

import argparse
import platform
import re
import shutil
import tempfile
import time
from pathlib import Path

import applies
import chart
import edits
import go_provider
import growth
import keys
import languages
import local_states
import modules
import overhead
import plans
import post_quantum
import rust_provider
import setups
import states
from context import MB, REPOSITORY, Context
from measure import Command
from report import machine, processor, with_sections

PROGRAMS = ["keyhost", "keyhost-call"]
TOOLS = ["age", "age-keygen", "argon2", "bao", "go", "node", "openssl", "ssh-keygen", "terragrunt", "tofu"]
SECTIONS = [
    "overhead",
    "plans",
    "applies",
    "components",
    "edits",
    "many states",
    "local states",
    "status",
    "growth",
    "keys",
    "large states",
    "programs",
]


def check_inputs(names: list[str], builds: list[Path], guests: Path, peers: Path) -> None:
    """Fail now rather than minutes into the run of these `SECTIONS`."""
    if platform.system() != "Linux":
        raise SystemExit("error: the benchmarks run only on Linux")
    files = [directory / name for directory in builds for name in PROGRAMS]
    if "components" in names:
        files += [guests / name for name in languages.COMPONENTS.values()]
    if "keys" in names:
        files += [peers / "in-guest.wasm", peers / "release/plain-pbkdf2"]
    missing = [str(file) for file in files if not file.exists()]
    missing += [tool for tool in [*TOOLS, plans.RANDOM] if not shutil.which(tool)]
    if missing:
        raise SystemExit(f"error: missing {', '.join(missing)}\nhelp: run `make bench`")


def describe(context: Context) -> str:
    versions = context.versions(
        ["keyhost --version", "tofu version", "bao version", "openssl version", "go env GOVERSION"]
    )
    # conda-forge's Terragrunt calls its version "latest", but `make tools` names its directory.
    terragrunt = Command(context.home, ["terragrunt", "--version"]).run().output
    path = Path(shutil.which("terragrunt") or "").resolve()
    found = re.search(r"terragrunt(?: version v|-)([\d.]+)", f"{terragrunt} {path}")
    versions.append(f"Terragrunt {found[1] if found else 'of an unknown version'}")
    versions.append(f"age {Command(context.home, ['age', '--version']).run().output.strip()}")
    return (
        f"{machine()}"
        f"- Programs: {', '.join(versions)}\n"
        f"- PBKDF2: SHA-512 with {context.iterations:,} iterations, unless stated\n"
    )


def installed_size(context: Context) -> None:
    builds = {"Size (MB)": context.programs}
    if context.dist:
        builds["From `make dist` (MB)"] = context.dist
    rows = [
        [f"`{name}`", *(f"{(build / name).stat().st_size / MB:.1f}" for build in builds.values())]
        for name in PROGRAMS
    ]
    caption = "The programs have the default Cargo features."
    context.report.section("Installed size", caption, ["", *builds], rows)


def compare_plans(context: Context, ways: plans.Setups) -> None:
    plans.local(context, ways)
    plans.remote(context, ways)
    plans.with_plugin(context, ways)
    plans.with_openbao(context)
    post_quantum.compare(context, ways[setups.TEAM_SSH])


def compare_components(context: Context, guests: Path) -> None:
    go_project = go_provider.build(context)
    rust_component = rust_provider.build(context)

    go_provider.compare(context, go_project)
    rust_provider.compare(context, rust_component)
    languages.first_starts(context, guests, go_project / "acme.wasm")
    languages.later_starts(context, guests)


def run(context: Context, names: list[str], guests: Path, peers: Path) -> dict[str, str]:
    """Return the text of each of these `SECTIONS`."""
    start = time.monotonic()
    setting = describe(context)
    date = time.strftime("%Y-%m-%d")
    ways = setups.create(context)

    sections = {}
    for name in names:
        match name:
            case "overhead":
                overhead.measure(context, ways)
            case "plans":
                compare_plans(context, ways)
            case "applies":
                applies.measure(context, ways)
            case "components":
                compare_components(context, guests)
            case "edits":
                edits.measure(context)
            case "many states":
                plans.terragrunt(context, ways)
                plans.many_plans(context, ways)
            case "local states":
                local_states.many(context, ways[setups.TEAM_SSH])
                local_states.large(context, ways[setups.TEAM_SSH])
            case "status":
                modules.compare(context, ways[setups.TEAM_SSH])
            case "growth":
                growth.measure(context, ways)
            case "keys":
                keys.pbkdf2(context, peers)
                keys.argon2id(context)
                states.many(context)
            case "large states":
                states.beside_age(context)
                states.large(context)
            case "programs":
                keys.startup(context)
                installed_size(context)
        sections[name] = context.report.take()

    if names != SECTIONS:
        # The page's setting still describes the other sections.
        versions = " and ".join(context.versions(["keyhost --version", "tofu version"]))
        note = f"\nThis section was measured separately, on {date}, with {versions}. {processor()}.\n"
        return {name: text + note for name, text in sections.items()}

    build = "debug, for a smoke test that measures nothing" if context.smoke else "`make install`, unless stated"
    sections["setting"] = setting + (
        f"- Build: {build}\n- Date: {date}\n- Duration of the whole run: {time.monotonic() - start:.0f} s\n"
    )
    return sections


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the programs of `make install`")
    parser.add_argument("guests", type=Path, help="the directory that `make guests` fills")
    parser.add_argument("peers", type=Path, help="the output of plain-pbkdf2/build.sh")
    parser.add_argument("--dist", type=Path, help="the programs of `make dist`, to compare with")
    parser.add_argument(
        "--smoke",
        action="store_true",
        help="run one small round of each benchmark, and write to target/bench-smoke",
    )
    parser.add_argument("--section", action="append", choices=SECTIONS, help="measure only these sections")
    arguments = parser.parse_args()
    names = arguments.section or SECTIONS
    programs, guests = arguments.programs.resolve(), arguments.guests.resolve()
    dist = arguments.dist.resolve() if arguments.dist else None
    peers = arguments.peers.resolve()
    check_inputs(names, [programs, dist] if dist else [programs], guests, peers)
    page = REPOSITORY / "docs/benchmarks.md"
    # A page without the markers fails now rather than after the run.
    with_sections(page, dict.fromkeys([*SECTIONS, "setting"], ""))
    with tempfile.TemporaryDirectory(prefix="keyhost-bench-") as home:
        sections = run(Context(Path(home), programs, dist, arguments.smoke), names, guests, peers)
    output = REPOSITORY / ("target/bench-smoke" if arguments.smoke else "docs")
    output.mkdir(parents=True, exist_ok=True)
    (output / "benchmarks.md").write_text(with_sections(page, sections))
    chart.write(output)
    print(f"wrote the results to {output}")


if __name__ == "__main__":
    main()
