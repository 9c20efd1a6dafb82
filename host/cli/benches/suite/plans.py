"""`tofu plan` and Terragrunt: unencrypted, with OpenTofu's provider, and under keyhost."""

import base64
import json
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from context import REPOSITORY, Context, encryption
from measure import Command, Results, ratios

PLAIN, OPENTOFU, KEYHOST = "No encryption", "OpenTofu `pbkdf2`", "keyhost `pbkdf2`"
MODULE = 'resource "terraform_data" "example" { input = "swordfish" }\n'
EXEC = ["keyhost", "exec", "--"]
# This fails unless tofu has read the state and found no changes.
PLAN = ["plan", "-detailed-exitcode"]


def applied(context: Context, files: dict[str, str]) -> Command:
    """Create and apply a module, and return the command that plans it."""
    directory = context.directory({"main.tf": MODULE} | files)
    tofu = [*EXEC, "tofu"] if "keyhost.hcl" in files else ["tofu"]
    if "backend.tf" in files:
        Command(directory, [*tofu, "init"]).run()
    Command(directory, [*tofu, "apply", "-auto-approve"]).run()
    return Command(directory, tofu + PLAN)


def variants(context: Context) -> dict[str, dict[str, str]]:
    config = context.pbkdf2()
    return {PLAIN: {}, OPENTOFU: {"encryption.tf": config}, KEYHOST: {"keyhost.hcl": config}}


def overhead(results: Results) -> list[float]:
    rounds = zip(results[PLAIN], results[OPENTOFU], results[KEYHOST], strict=True)
    return [(ours.ms - plain.ms) / (theirs.ms - plain.ms) for plain, theirs, ours in rounds]


def local(context: Context) -> Results:
    commands = {name: applied(context, files) for name, files in variants(context).items()}
    results = context.measure(commands, seconds=26)
    context.report.comparison("`tofu plan`, local state", "One resource.", results)
    context.report.target("Overhead ÷ OpenTofu's, local state", overhead(results), 0.14)
    return results


@contextmanager
def http_backend(context: Context) -> Iterator[str]:
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    script = REPOSITORY / "host/test-support/http_backend.py"
    words = [sys.executable, str(script), str(port), str(context.directory({}))]
    with subprocess.Popen(words, stderr=subprocess.DEVNULL) as server:
        try:
            while server.poll() is None:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.05)
            else:
                raise SystemExit("error: the http backend failed to start")
            yield f"http://127.0.0.1:{port}"
        finally:
            server.kill()


def remote(context: Context) -> Results:
    with http_backend(context) as url:
        commands = {}
        for number, (name, files) in enumerate(variants(context).items()):
            backend = f'terraform {{\nbackend "http" {{ address = "{url}/{number}" }}\n}}\n'
            commands[name] = applied(context, files | {"backend.tf": backend})
        cache = context.directory({})
        commands[f"{KEYHOST}, state not seen before"] = replace(
            commands[KEYHOST],
            environment={"KEYHOST_CACHE_DIR": str(cache)},
            prepare=lambda: shutil.rmtree(cache),
        )
        results = context.measure(commands, seconds=28)
    context.report.comparison("`tofu plan`, http backend", "The server is on loopback.", results)
    context.report.target("Overhead ÷ OpenTofu's, unchanged http state", overhead(results), 0.18)
    return results


def shell_provider() -> str:
    """Return the cheapest external provider: shell built-ins that print a fixed key."""
    key = base64.b64encode(bytes(range(32))).decode()
    header = json.dumps({"magic": "OpenTofu-External-Key-Provider", "version": 1})
    keys = {"encryption_key": key, "decryption_key": key}
    response = json.dumps({"keys": keys, "meta": {"external_data": {}}})
    command = ["sh", "-c", f"echo '{header}'; read -r request; echo '{response}'"]
    return encryption("external", f"command = {json.dumps(command)}")


def age(context: Context) -> None:
    identity = context.home / ".ssh/id_ed25519"
    identity.parent.mkdir()
    Command(context.home, ["ssh-keygen", "-t", "ed25519", "-N", "", "-f", identity]).run()
    files = {
        "keyhost.hcl": encryption("age", 'recipients_file = "team.txt"'),
        "team.txt": identity.with_suffix(".pub").read_text(),
    }
    commands = {
        PLAIN: applied(context, {}),
        "Fixed key from `sh`": applied(context, {"encryption.tf": shell_provider()}),
        "keyhost `age`": applied(context, files),
    }
    results = context.measure(commands, seconds=10)
    caption = "Local state, one SSH Ed25519 recipient."
    context.report.comparison("`tofu plan` with `age`", caption, results)
    ratio = ratios(results["keyhost `age`"], results[PLAIN])
    context.report.target("`tofu plan` with `age` ÷ unencrypted", ratio, 1.2)


def terragrunt(context: Context, units: int, names: list[str]) -> None:
    state = (applied(context, {}).directory / "terraform.tfstate").read_text()
    commands = {}
    for name in names:
        unit = {"main.tf": MODULE, "terragrunt.hcl": "", "terraform.tfstate": state}
        if name == OPENTOFU:
            unit["encryption.tf"] = context.pbkdf2()
        files = {f"unit{n}/{file}": text for n in range(units) for file, text in unit.items()}
        root = context.directory(files | {"keyhost.hcl": context.pbkdf2()})
        if name != PLAIN:
            states = root.glob("*/terraform.tfstate")
            Command(root, ["keyhost", "state", "encrypt", "--in-place", *states]).run()
        # These modules need no `init`, and Terragrunt would repeat it in every round.
        words = ["terragrunt", "run", "--all", "--no-auto-init", "--", *PLAN]
        commands[name] = Command(root, EXEC + words if name == KEYHOST else words)
    caption = "`terragrunt run --all plan`. Each unit has a local state with its own salt."
    results = context.measure(commands, seconds=25)
    context.report.comparison(f"Terragrunt, {units} units", caption, results)
