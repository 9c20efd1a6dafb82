"""`tofu` and Terragrunt: unencrypted, with OpenTofu's provider, and under keyhost."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from os import environ

import backend
from context import Context
from measure import Command, Results
from setups import (
    AGE,
    MODULE,
    OPENTOFU,
    PBKDF2,
    PLAIN,
    SHELL,
    TEAM_PASSPHRASE,
    TEAM_SSH,
    Setup,
    units,
)

Setups = dict[str, Setup]

COMPARED = [PLAIN, OPENTOFU, TEAM_SSH, TEAM_PASSPHRASE, PBKDF2]
# This fails unless tofu has read the state and found no changes.
PLAN = ["plan", "-detailed-exitcode"]
# This writes the state every time.
APPLY = ["apply", "-auto-approve", "-replace=terraform_data.example"]


def applied(context: Context, setup: Setup, arguments: list[str], block: str = "") -> Command:
    """Create and apply a module with a backend `block`, and return a command for it."""
    directory = context.directory(setup.files | {"main.tf": MODULE + block})
    tofu = [*setup.prefix, "tofu"]
    for step in (["init"], APPLY):
        Command(directory, tofu + step, setup.environment).run()
    return Command(directory, tofu + arguments, setup.environment)


def with_empty_cache(context: Context, command: Command) -> Command:
    cache = context.directory({})
    return replace(
        command,
        environment=command.environment | {"KEYHOST_CACHE_DIR": str(cache)},
        prepare=partial(shutil.rmtree, cache, ignore_errors=True),
    )


def local(context: Context, setups: Setups) -> Results:
    commands = {name: applied(context, setups[name], PLAN) for name in [*COMPARED, AGE, SHELL]}
    results = context.measure(commands, seconds=90, is_headline=True)
    caption = (
        "The module has one resource. In the last row, OpenTofu's external key provider is a shell "
        "script that prints a fixed key."
    )
    context.report.comparison("`tofu plan`, local state", caption, results, OPENTOFU)
    return {name: results[name] for name in COMPARED}


def remote(context: Context, setups: Setups) -> Results:
    with backend.serve(context) as server:
        plans = {
            name: applied(context, setups[name], PLAN, server.block(str(number)))
            for number, name in enumerate(COMPARED)
        }
        commands = {name: with_empty_cache(context, plan) for name, plan in plans.items()}
        commands[f"{PBKDF2}, state seen before"] = plans[PBKDF2]
        results = context.measure(commands, seconds=32, is_headline=True)
    caption = (
        "The server is on loopback. In the last row, keyhost has cached the state's salt from an "
        "earlier run. In the other rows, its cache is empty."
    )
    context.report.comparison("`tofu plan`, http backend", caption, results, OPENTOFU)
    return results


def apply(context: Context, setups: Setups) -> None:
    commands = {name: applied(context, setups[name], APPLY) for name in COMPARED}
    results = context.measure(commands, seconds=22)
    caption = "Each apply replaces the module's one resource."
    context.report.comparison("`tofu apply`, local state", caption, results, OPENTOFU)


@contextmanager
def in_shell(plan: Command, setup: Setup) -> Iterator[Command]:
    """Keep a `keyhost exec` running, and return the plan as a shell below it would run it."""
    words = [*setup.prefix, "sh", "-c", "env -0; printf '\\0'; read -r end"]
    with subprocess.Popen(
        words,
        cwd=plan.directory,
        env=environ | setup.environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as shell:
        output = b""
        while not output.endswith(b"\0\0"):
            byte = shell.stdout.read(1) if shell.stdout else b""
            if not byte:
                raise SystemExit("error: the shell under `keyhost exec` exited")
            output += byte
        variables = (entry.split("=", 1) for entry in output[:-2].decode().split("\0"))
        command = Command(plan.directory, ["tofu", *PLAN], dict(variables))
        command.run()
        yield command
        shell.communicate(b"\n")


def second_plan(context: Context, setups: Setups) -> None:
    with ExitStack() as shells:
        commands = {
            name: shells.enter_context(in_shell(applied(context, setups[name], PLAN), setups[name]))
            for name in COMPARED
        }
        results = context.measure(commands, seconds=16)
    caption = (
        "The state is local. A shell under `keyhost exec` has already run one plan, so keyhost has "
        "derived the keys. This times the next plan."
    )
    context.report.comparison("A second `tofu plan` in one `exec`", caption, results, OPENTOFU)


def many_plans(context: Context, setups: Setups) -> None:
    count = 2 if context.smoke else 20
    script = ["sh", "-ec", "; ".join([" ".join(["tofu", *PLAN])] * count)]
    commands = {
        name: replace(applied(context, setups[name], PLAN), words=setups[name].prefix + script)
        for name in [PLAIN, SHELL, TEAM_SSH]
    }
    caption = "The state is local. In the keyhost row, one `keyhost exec` runs the whole script."
    results = context.measure(commands, seconds=35)
    context.report.comparison(f"{count} plans from a script", caption, results)


def terragrunt(context: Context, setups: Setups) -> None:
    count = 3 if context.smoke else 50
    # These modules need no `init`, and Terragrunt would repeat it in every round.
    words = ["terragrunt", "run", "--all", "--no-auto-init", "--", *PLAN]
    commands = {
        name: Command(units(context, setup, count), setup.prefix + words, setup.environment)
        for name, setup in setups.items()
        if name in (PLAIN, TEAM_SSH, TEAM_PASSPHRASE, PBKDF2)
    }
    caption = "Each unit has its own local state and salt."
    results = context.measure(commands, seconds=90)
    context.report.comparison(f"`terragrunt run --all plan`, {count} units", caption, results)
