"""What it costs an apply to ask the remote for its default branch."""

import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

import backend
import plans
from context import REPOSITORY, Context
from local_states import GIT
from measure import Command
from setups import MODULE, PLAIN, TEAM_SSH, Setup

GIT_DISTANCE_MS = 100
TOKEN = "token-for-benchmarks"
# Each run replaces the resource, and so writes the state.
APPLY = ["tofu", "apply", "-auto-approve", "-replace=terraform_data.example"]


def publish(context: Context, setup: Setup, server: backend.Backend, bare: Path) -> None:
    """Create a repository on the Git server, with one module."""
    root = context.directory(setup.files | {"main.tf": MODULE + server.block(bare.name)})
    Command(root, ["keyhost", "init"], setup.environment).run()
    for line in ["init", "add --all", "commit --message Start", f"clone --bare . {bare}"]:
        Command(root, [*GIT, *line.split()]).run()
    Command(bare, [*GIT, "config", "uploadpack.allowFilter", "true"]).run()


def cloned(context: Context, setup: Setup, url: str, *options: str) -> Command:
    """Clone and apply the module, and return the command that applies it again."""
    root = context.directory({})
    Command(root, [*GIT, "clone", *options, url, "."]).run()
    apply = Command(root, setup.prefix + APPLY, setup.environment)
    replace(apply, words=[*setup.prefix, "tofu", "init"]).run()
    apply.run()
    return apply


def after_plan(setup: Setup, apply: Command) -> Command:
    plan = replace(apply, words=[*setup.prefix, "tofu", *plans.PLAN])
    return replace(apply, prepare=partial(Command.run, plan))


def measure(context: Context, setups: plans.Setups) -> None:
    team, repositories = setups[TEAM_SSH], context.directory({})
    script = REPOSITORY / "host/test-support/git_server.py"
    words = [sys.executable, str(script), "{port}", str(repositories), TOKEN, str(context.directory({}))]

    with (
        backend.serve(context) as server,
        backend.listening(words) as near,
        backend.distant(near, GIT_DISTANCE_MS) as far,
    ):
        publish(context, team, server, repositories / "team")
        url = f"{far.replace('://', f'://job:{TOKEN}@')}/team"
        full, shallow = cloned(context, team, url), cloned(context, team, url, "--depth=1")
        commands = {
            PLAIN: replace(plans.applied(context, setups[PLAIN], server.block("plain")), words=APPLY),
            "After a plan": after_plan(team, full),
            "Without a plan, in a full clone": plans.with_empty_cache(context, full),
            "Without a plan, in a shallow clone": plans.with_empty_cache(context, shallow),
        }
        results = context.measure(commands, seconds=30)

    caption = (
        "The module has one resource, and its http backend is on loopback. An SSH key unlocks the team key. "
        f"A proxy delays each request to the Git server by {GIT_DISTANCE_MS} ms, and that server asks for a token. "
        "The rows without a plan have an empty cache, and so ask the server as a new state does."
    )
    context.report.comparison("`tofu apply`, with a distant Git server", caption, results)
