"""Checks that keyhost selects the key that OpenTofu selects, or refuses.

Each row of table.py runs with OpenTofu's own key provider, and again with the same block in
keyhost.hcl. Plain tofu then finds out which key decrypts each result. environments.py adds the rows
that OpenTofu's providers cannot run, and mistakes.py an operator's mistakes with each kind of provider.
The test uses the keyhost, tofu, terragrunt and bao in PATH.
"""

import argparse
import os
import re
import shlex
import shutil
import sys
import tempfile
import textwrap
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from fnmatch import fnmatchcase
from pathlib import Path

import environments
import mistakes
import repository
import servers
import table
from checkout import (
    DIFFERENCE,
    OBJECTION,
    Checkout,
    Failure,
    openbao,
    pbkdf2,
    require,
    with_fallback,
)
from table import METHOD, Launcher


class Trial:
    """Checks one row."""

    def __init__(self, row, environment):
        self.row, self.launcher, self.environment = row, row.launcher, environment
        # The same way to start tofu, before or after a migration.
        self.everyday = self.launcher._replace(migrate_from="", migrate_to="", rekey=False)
        self.log = []

    def checkout(self):
        return Checkout(self.row, self.environment, self.log)

    def reference_key(self):
        checkout = self.checkout()
        checkout.configure_tofu()
        require(checkout.launch(self.launcher, keyhost=False).ok, "plain tofu fails")
        return checkout.key(self.row.value)

    def prepare(self, expected, program=None):
        """Sets up keyhost, and the state that a migration starts from."""
        checkout, launcher = self.checkout(), self.launcher
        if launcher.rekey:
            # rekey takes no options of tofu, but has equivalents.
            checkout.options = checkout.fill(self.row.source.arguments).replace("-var", "--var")
        if program:
            checkout.link("keyhost", program)
        if launcher.migrate_from:
            if launcher.migrate_from != "unencrypted":
                checkout.configure_tofu()
            require(checkout.launch(launcher, keyhost=False).ok, "plain tofu fails")
            if launcher.migrate_from == "opentofu":
                (checkout.module / "encryption.tf").unlink()
        if launcher.migrate_to and not program:
            checkout.configure_keyhost(pbkdf2('"old"'))
            require(checkout.launch(Launcher()).ok, "keyhost fails with a fixed key")
            checkout.configure_tofu()
            return checkout
        checkout.configure_keyhost(checkout.block)
        if launcher.through == "committed":
            printed = checkout.shell("keyhost init --print hcl >../block", "mv ../block encryption.tf")
            require(printed.ok, "keyhost prints no block")
        return checkout

    def needs_value(self, checkout):
        """Whether `rekey` gives a state its first key, which a variable selects, without an option or `var_files`."""
        adopts = self.launcher.rekey and self.launcher.migrate_from == "unencrypted"
        return adopts and "var.env" in checkout.block and not (checkout.options or checkout.is_declared)

    def attempt(self, checkout, expected):
        """Requires OpenTofu's key without a warning, or a refusal before any change, which it returns."""
        before, revision = checkout.stored(), checkout.revision
        run = checkout.launch(self.launcher)
        needs_value = self.needs_value(checkout)
        if not run.ok:
            changed = checkout.stored() != before or re.search(r"(Creating|Modifying)\.\.\.", run.text)
            require(not changed, "keyhost fails after a change")
            require(OBJECTION.search(run.text), "keyhost fails without naming a difference")
            require("the long passphrase" not in run.text, "the refusal shows the passphrase")
            is_unknown = needs_value or self.row.source.unreadable
            require(is_unknown or checkout.key_without_tofu() != expected, "refused without a conflict")
            checkout.revision = revision
            return run.text
        key = checkout.key(expected)
        require(key == expected, f"wrong key: OpenTofu selects {expected}, and keyhost {key}")
        require(checkout.stored() != before, "nothing was written")
        require(not needs_value, "rekey uses a variable that nothing confirms")
        require(not OBJECTION.search(run.text), "keyhost objects, but writes")
        if self.launcher.migrate_to:
            checkout.configure_tofu()
            require(checkout.launch(self.launcher, keyhost=False).ok, "plain tofu fails after leaving keyhost")
        return None

    def remedies(self, refusal, key):
        """Yields each alternative that the advice offers, as a kind of change and its text."""
        advice = OBJECTION.split(refusal, maxsplit=1)[1].partition("help:")[2]
        value = self.row.source.spelling.replace("VALUE", key)
        url = self.environment[f"URL_{key}"]
        if self.launcher.rekey and "--var env=" in advice:
            yield "options", f"--var env={shlex.quote(value)}"
        else:
            require(not re.search("KEYHOST_VAR_|--var|--config", advice), "the advice turns off the comparison")
        if "`var_files`" in advice:
            yield "var_files", f'"{key}"' if value == key else value
        if found := re.search(r"`(TF_VAR_\w+)=VALUE`", advice):
            require(self.row.launcher_name != "terragrunt", "the advice overrides Terragrunt's inputs")
            yield "exports", f"{found[1]}={shlex.quote(value)}"
        if found := re.search(r"set `(\w+)` in key_provider\.openbao\.main", advice):
            yield "attribute", f'{found[1]} = "{url if found[1] == "address" else key}"'
        if "ARN" in advice:
            yield "arn", key
        if found := re.search(r"start keyhost with the same (\w+)", advice):
            yield "exports", f"{found[1]}={url if found[1].endswith('ADDR') else key}"

    def new_state(self):
        expected = self.reference_key()
        checkout = self.prepare(expected)
        refusal = self.attempt(checkout, expected)
        if not refusal:
            return "same key"
        remedies = list(self.remedies(refusal, expected))
        require(remedies, "the refusal has no advice to follow")
        for index, (kind, text) in enumerate(remedies):
            if index:
                checkout = self.prepare(expected)
            self.log.append(f"# Following the advice: {text}")
            if kind == "var_files":
                checkout.declare(text)
            elif kind == "arn":
                checkout.configure_keyhost(checkout.fixed_block(text))
            elif kind == "attribute":
                checkout.configure_keyhost(openbao(text))
            else:
                setattr(checkout, kind, text)
            require(not self.attempt(checkout, expected), f"still refused with {text}")
        return "refused"

    def released_state(self, program):
        expected, launcher = self.reference_key(), self.launcher
        checkout = self.prepare(expected, program)
        if not checkout.launch(self.everyday if launcher.migrate_to else launcher).ok:
            return "not written"
        key = checkout.key("default")
        checkout.link("keyhost", shutil.which("keyhost"))
        if launcher.migrate_from == METHOD:
            (checkout.module / "encryption.tf").unlink()
        before = checkout.stored()
        run = checkout.launch(self.everyday)
        if not run.ok and key != expected and "{inner}" in launcher.tofu and checkout.key_without_tofu() == expected:
            # An inner exec used to get the outer one's key. Such a state needs that key as a fallback.
            require(checkout.stored() == before, "keyhost fails after a change")
            checkout.configure_keyhost(with_fallback(checkout.block, checkout.fixed_block(key)))
            require(not self.attempt(checkout, expected), "refused with the old key as a fallback")
            return "migrated"
        if key != expected and not self.row.source.unreadable:
            # tofu is known to select another key, whichever one the state has.
            require(not run.ok and DIFFERENCE in run.text, f"OpenTofu selects {expected}, but keyhost keeps {key}")
            require(checkout.stored() == before, "keyhost fails after a change")
            return "refused"
        require(run.ok, "keyhost cannot update the released program's state")
        require(checkout.key(key) == key, "keyhost switched keys")
        require(not OBJECTION.search(run.text), "keyhost objects, but writes")
        if launcher.migrate_to:
            checkout.configure_tofu()
            self.attempt(checkout, expected)
        return "same key"


TABLES = {"opentofu": table, "environments": environments, "mistakes": mistakes}
TRIALS = {table.Row: Trial, environments.Row: environments.Trial, mistakes.Row: repository.Trial}


def start(stack, directory):
    """Starts the servers, and returns an environment without the developer's settings."""
    (directory / "tofurc").touch()
    environment = {
        "PATH": os.environ["PATH"],
        "ROWS": str(directory),
        "HOME": tempfile.mkdtemp(dir=directory),
        "KEYHOST_CACHE_DIR": os.environ.get("KEYHOST_CACHE_DIR", str(directory / "cache")),
        "GIT_CONFIG_NOSYSTEM": "1",
        "CHECKPOINT_DISABLE": "1",
        # Outside CI, a write adds a guard, which would stop the plain tofu that checks the result.
        "CI": "true",
        "AWS_EC2_METADATA_DISABLED": "true",
        "TF_CLI_CONFIG_FILE": str(directory / "tofurc"),
        "TF_INPUT": "0",
        "TG_TF_PATH": "tofu",
        "TG_NON_INTERACTIVE": "true",
        "TG_TF_FORWARD_STDOUT": "true",
        "TG_LOG_CUSTOM_FORMAT": "%msg",
        # A short run of tofu otherwise spends a quarter of its time collecting garbage.
        "GOGC": "400",
    }
    credentials = Path(environment["HOME"], ".aws/credentials")
    credentials.parent.mkdir()
    credentials.write_text("".join(table.AWS_PROFILE.format(name, name) for name in table.VALUES))
    environment |= servers.start_aws() | environments.create_identities(directory)
    environment |= servers.start_s3(directory) | servers.start_key_service()
    backend = servers.start_backend(stack, environment, directory)
    return environment | backend | servers.start_openbao(stack, environment, table.VALUES)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="ROW", help="a name from --list, with *")
    parser.add_argument("--table", action="append", choices=TABLES, help="select from this table; can be repeated")
    parser.add_argument("--sample", action="store_true", help="select from the fixed sample")
    parser.add_argument("--list", action="store_true", help="only print the names of the rows")
    parser.add_argument("--released", metavar="PROGRAM", help="update states that this earlier keyhost writes")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--keep", action="store_true", help="keep the modules, and show the commands of every row")
    parser.add_argument("--brief", action="store_true", help="print one line for each row, even if it fails")
    arguments = parser.parse_args()
    tables = [TABLES[name] for name in arguments.table or TABLES]
    if arguments.released:
        # Some promises about mistakes hold only for a plan that this release has saved.
        tables = [each for each in tables if each is not mistakes]
    rows = [row for each in tables for row in (each.sample() if arguments.sample else each.rows())]
    rows = [row for row in rows if any(fnmatchcase(str(row), pattern) for pattern in arguments.patterns)]
    if not rows:
        parser.error("no row matches")
    if arguments.list:
        print(*rows, sep="\n")
        return 0
    for program in filter(None, ("keyhost", "tofu", "terragrunt", "bao", arguments.released)):
        if not shutil.which(program):
            parser.error(f"cannot find {program}")
    released = arguments.released and os.path.abspath(shutil.which(arguments.released))

    def check(row):
        trial = TRIALS[type(row)](row, environment)
        try:
            return trial.released_state(released) if released else trial.new_state(), "", trial.log
        except Failure as failure:
            return "FAILED", f": {failure}", trial.log

    totals = Counter()
    os.umask(0o022)
    with ExitStack() as stack:
        directory = Path(tempfile.mkdtemp(prefix="keyhost-keys-")).resolve()
        if not arguments.keep:
            stack.callback(shutil.rmtree, directory)
        environment = start(stack, directory)
        pool = ThreadPoolExecutor(arguments.jobs)
        stack.callback(pool.shutdown, cancel_futures=True)
        for row, (verdict, reason, log) in zip(rows, pool.map(check, rows)):
            totals[verdict] += 1
            print(f"{verdict:11} {row}{reason}", flush=True)
            if (reason or arguments.keep) and not arguments.brief:
                print(textwrap.indent("\n".join(log), "    "), flush=True)
    print(f"{len(rows)} rows:", ", ".join(f"{count} {verdict}" for verdict, count in totals.most_common()))
    return 1 if totals["FAILED"] or totals["not written"] == len(rows) else 0


if __name__ == "__main__":
    sys.exit(main())
