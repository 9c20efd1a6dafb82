"""A repository with one row's module, in which tofu runs with or without keyhost."""

import base64
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

from table import VALUES

BLOCK = """key_provider "{type}" "main" {{
  {attributes}
}}
method "aes_gcm" "main" {{ keys = key_provider.{type}.main }}
state {{ method = method.aes_gcm.main }}
plan {{ method = method.aes_gcm.main }}
"""
MODULE = """resource "terraform_data" "a" {{ input = "revision-{}" }}
output "a" {{ value = terraform_data.a.input }}"""
DIFFERENCE = "select different keys"
OBJECTION = re.compile(f"(?:{DIFFERENCE}|another environment's key)")
ARN = "arn:aws:kms:eu-west-1:111122223333:key/state"
# Only to end a run that hangs.
TIMEOUT_SECONDS = 300


class Failure(Exception):
    pass


def require(condition, message):
    if not condition:
        raise Failure(message)


class Run(NamedTuple):
    ok: bool
    # One line, without tofu's colours and margins.
    text: str


def bash(script, terminal, **options):
    """Returns the script's status and output, including what it writes to its `terminal`."""
    master, slave = os.openpty()
    os.set_blocking(master, False)
    with tempfile.TemporaryFile() as file, open(master, "rb", buffering=0) as screen, open(slave, "rb"):
        # The first terminal that a session's leader opens becomes its controlling terminal.
        command = ["bash", "-ec", f": <>{os.ttyname(slave)}; {script}" if terminal else script]
        options |= {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
        with subprocess.Popen(command, start_new_session=True, **options) as process:
            try:
                process.wait(TIMEOUT_SECONDS)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                raise Failure(f"this command hangs: {script}") from None
        file.seek(0)
        return process.returncode, (file.read() + (screen.read() or b"")).decode(errors="replace")


def pbkdf2(expression):
    passphrase = f'passphrase = "the long passphrase of ${{{expression}}}"'
    return BLOCK.format(type="pbkdf2", attributes=f'{passphrase}\n  iterations = 200000\n  hash_function = "sha256"')


def openbao(attribute=""):
    return BLOCK.format(type="openbao", attributes=f'key_name = "state"\n  {attribute}')


def aws(attribute="", key="alias/state"):
    return BLOCK.format(type="aws_kms", attributes=f'kms_key_id = "{key}"\n  key_spec = "AES_256"\n  {attribute}')


def with_fallback(new, old):
    """Joins two blocks. The old provider keeps its name, and the new one is `next`."""
    fallback = "state {\n method = method.aes_gcm.next\n fallback { method = method.aes_gcm.main }\n}"
    return old.partition("state {")[0] + re.sub(r"state \{.*", fallback, new.replace("main", "next"))


class Checkout:
    def __init__(self, row, environment, log):
        self.row, self.source, self.log = row, row.source, log
        self.root = Path(tempfile.mkdtemp(dir=environment["ROWS"]))
        self.module = self.root / "module"
        self.environment = dict(environment)
        self.block = aws() if self.source.aws else openbao() if self.source.openbao else pbkdf2(self.source.expression)
        self.revision = 0
        # What the operator adds on keyhost's advice.
        self.options = self.exports = ""
        self.is_declared = False
        log.append(f"$ cd {self.module}")
        self.write("variables.tf", self.source.declarations)
        if row.launcher_name == "terragrunt":
            self.write("terragrunt.hcl", "")
        for name, text in self.source.files:
            self.write(name, self.fill(text))
        if row.backend == "http":
            url = f"{environment['URL_BACKEND']}/{self.root.name}.state"
            settings = "".join(f'{name} = "{url}"\n' for name in ("address", "lock_address", "unlock_address"))
            self.write("backend.tf", f'terraform {{\nbackend "http" {{\n{settings}}}\n}}')
        subprocess.run(["git", "init", "--quiet", "--template=", self.root], env=environment, check=True)

    def fill(self, text):
        (other,) = set(VALUES) - {self.row.value}
        return text.replace("VALUE", self.row.value).replace("OTHER", other)

    def write(self, name, text):
        path = self.module / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text + "\n")
        return path

    def write_script(self, name, lines):
        text = "\n".join(["#!/usr/bin/env bash", "set -e", *filter(None, lines)])
        self.log.append(f"$ cat {name}\n{text}")
        # In another process: a thread that forks while the file is open for writing makes it "busy".
        path = self.module / name
        path.parent.mkdir(exist_ok=True)
        subprocess.run(["sh", "-c", 'cat >"$0" && chmod +x "$0"', path], input=text, text=True, check=True)

    def link(self, name, program):
        """Puts `program` first in PATH."""
        directory = tempfile.mkdtemp(dir=self.root, prefix=".bin")
        Path(directory, name).symlink_to(program)
        self.environment["PATH"] = f"{directory}:{self.environment['PATH']}"

    def fixed_block(self, key):
        """An encryption block that selects `key` whatever the inputs are."""
        if self.source.aws:
            return aws(f'access_key = "{key}"\n  secret_key = "test"', ARN)
        return openbao(f'address = "{self.environment[f"URL_{key}"]}"') if self.source.openbao else pbkdf2(f'"{key}"')

    def configure_tofu(self):
        self.write("encryption.tf", f"terraform {{\nencryption {{\n{self.block}}}\n}}")

    def configure_keyhost(self, block):
        self.write("keyhost.hcl", f"{self.source.declarations}\nencryption {{\n{block}}}")

    def declare(self, value):
        """Gives keyhost the value of `env`, an HCL expression, in the module's `var_files`."""
        self.is_declared = True
        self.write("own.tfvars", f"env = {value}")
        with (self.module / "keyhost.hcl").open("a") as config:
            config.write('states {\nmodule "." { var_files = ["own.tfvars"] }\n}\n')

    def export(self, words):
        return words and f"export {self.fill(words)}"

    def shell(self, *lines):
        script = "; ".join(filter(None, [self.export(self.source.openbao), self.export(self.exports), *lines]))
        # Without exec, keyhost writes its warnings to the terminal.
        status, output = bash(script, self.row.launcher.through == "committed", cwd=self.module, env=self.environment)
        output = re.sub(r"\x1b\[[0-9;]*m|[│╷╵]", "", output)
        self.log.append(f"$ {script}\n{output}[{status}]")
        return Run(status == 0, " ".join(output.split()))

    def launch(self, launcher, keyhost=True):
        """Changes the module, and applies it. A launcher that rekeys does only that."""
        export, arguments = self.export(self.source.environment), self.fill(self.source.arguments)
        options = self.options
        if launcher.migrate_from:
            options += f" --migrate-from {launcher.migrate_from}"
        if launcher.migrate_to:
            options += f" --migrate-to {launcher.migrate_to}"
        if keyhost and launcher.rekey:
            return self.shell(launcher.exports == "shell" and export, f"keyhost rekey {options}")

        self.revision += 1
        self.write("main.tf", MODULE.format(self.revision))
        prefix = f"keyhost exec {options} --" if keyhost else ""
        words = {"exec": prefix, "inner": prefix, "arguments": arguments}
        commands = [self.fill(self.source.first), *launcher.commands]
        if self.row.backend == "http" and not any(self.module.rglob(".terraform/terraform.tfstate")):
            commands.insert(0, "init {arguments}")
        lines = [f"{launcher.tofu} {command}".format(**words) for command in commands if command]
        if launcher.exports == "manager":
            self.write_script("../manager/tofu", [export, f'exec {shlex.quote(shutil.which("tofu"))} "$@"'])
            export = 'PATH="${PWD%/*}/manager:$PATH"'
        if keyhost and launcher.through == "shim":
            lines.insert(
                0, 'mkdir -p ../shim; ln -sf "$(command -v keyhost)" ../shim/tofu; PATH="${PWD%/*}/shim:$PATH"'
            )
        if launcher.wrapper:
            self.write_script("../deploy", [export, *lines])
            return self.shell(f"{launcher.wrapper} ../deploy".format(**words))
        return self.shell(f"cd {launcher.directory}", export, self.export(self.exports), *lines)

    def stored(self):
        """The contents of the state and of any saved plan, by path."""
        paths = [self.root.with_suffix(".state"), *self.module.rglob("*.tfstate"), *self.module.glob("*.tfplan")]
        # A data directory has a file of the same name, with the backend's settings.
        paths = [path for path in paths if path.exists() and path.parent.name not in (".terraform", "data")]
        return {path: path.read_bytes() for path in paths if path.stat().st_size}

    def open(self, data, guess):
        """Returns the key with which OpenTofu's own provider decrypts `data`, and what tofu then shows."""
        require(b'"encrypted_data"' in data, "a state or plan is not encrypted")
        envelope = json.loads(data)
        # docs/reference/formats.md: under keyhost, the provider's metadata is nested in that of `external`.
        for name, entry in list(envelope["meta"].items()):
            if name.startswith("key_provider.external."):
                nested = json.loads(base64.b64decode(entry))["external_data"]["metadata"]
                envelope["meta"] |= {name: base64.b64encode(text.encode()).decode() for name, text in nested.items()}
        envelope["meta"] = {name.replace(".next", ".main"): entry for name, entry in sorted(envelope["meta"].items())}
        path = self.write("../.reader/file", json.dumps(envelope))
        command = ["tofu", "output", "-state=file"] if "lineage" in envelope else ["tofu", "show", "-plan=file"]
        for key in sorted(VALUES, key=lambda key: key != guess):
            environment = self.environment | {"TF_ENCRYPTION": self.fixed_block(key)}
            shown = subprocess.run(
                command, cwd=path.parent, env=environment, capture_output=True, text=True, check=False
            )
            if shown.returncode == 0:
                return key, shown.stdout
        raise Failure(f"no key decrypts a state or plan: {shown.stderr}")

    def key(self, guess):
        """The key of everything stored, which must be up to date. The right `guess` only saves time."""
        opened = [self.open(data, guess) for data in self.stored().values()]
        require(all(f"revision-{self.revision}" in shown for _, shown in opened), "the state was not updated")
        keys = {key for key, _ in opened}
        require(len(keys) == 1, f"expected one key, found {sorted(keys)}")
        return keys.pop()

    def key_without_tofu(self):
        """The key that keyhost selects by itself, in the environment in which the launcher starts it."""
        launcher = self.row.launcher
        inherits = launcher.exports == "shell" or "{inner}" in launcher.tofu
        path = self.write("../.reader/probe", '{"version": 4, "serial": 1, "lineage": "probe"}')
        command = "keyhost --config keyhost.hcl state encrypt --in-place ../.reader/probe"
        require(self.shell(inherits and self.export(self.source.environment), command).ok, "keyhost cannot encrypt")
        return self.open(path.read_bytes(), "default")[0]
