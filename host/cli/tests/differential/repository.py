"""Runs a row of mistakes.py in a copy of a prepared repository, and finds each state's key without keyhost."""

import hashlib
import json
import re
import shutil
import tempfile
from base64 import b64decode
from pathlib import Path
from string import Template
from threading import Lock

import promises
from checkout import BLOCK, bash, require
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from mistakes import (
    COMMANDS,
    ENVIRONMENTS,
    LOCATIONS,
    MISTAKES,
    PROVIDERS,
    VARIABLE,
    WORKSPACES,
)

HERE = Path(__file__).resolve().parent
NETWORK_COMPONENT = HERE.parent / "data/compat/1c02f0d3/components/network.wasm"
COMPONENT = f"""component "network" {{
path = "{NETWORK_COMPONENT}"
sha256 = "{hashlib.sha256(NETWORK_COMPONENT.read_bytes()).hexdigest()}"
grants {{
secrets = true
choose_keys = true
network = ["$KEY_SERVICE"]
}}
}}
"""
RECOVERY = 'recovery { recipients_file = "$ROWS/safe.pub" }\n'
MODULE = VARIABLE + 'resource "terraform_data" "a" { input = uuid() }\noutput "env" { value = var.env }'
PLAIN_STATE = {
    "version": 4,
    "terraform_version": "1.10.0",
    "serial": 1,
    "lineage": "plain",
    "outputs": {"env": {"value": "prod", "type": "string"}},
    "resources": [],
}
S3_BACKEND = """terraform {
backend "s3" {
bucket = "bucket"
key = "terraform.tfstate"
workspace_key_prefix = "workspaces"
use_path_style = true
skip_credentials_validation = true
skip_requesting_account_id = true
skip_s3_checksum = true
}
}"""
# With its fallback, this can read production's state.
LEFTOVER_METHOD = """key_provider "pbkdf2" "leftover" {{
{attributes}
}}
method "aes_gcm" "leftover" {{ keys = key_provider.pbkdf2.leftover }}
state {{
method = method.aes_gcm.leftover
fallback {{ method = method.aes_gcm.main }}
}}"""


class Repository:
    def __init__(self, row, environment, log, original=None):
        self.row, self.log = row, log
        self.root = Path(tempfile.mkdtemp(dir=environment["ROWS"]))
        self.environment = environment | {
            "ROOT": str(self.root),
            "KEY_PROGRAM": str(HERE / "key_program.sh"),
            "AWS_ENDPOINT_URL_S3": f"{environment['URL_S3']}/{self.root.name}",
        }
        if original:
            shutil.copytree(original.root, self.root, dirs_exist_ok=True)
        log.append(f"$ ROOT={self.root}")

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(Template(text).safe_substitute(self.environment) + "\n")

    def write_configuration(self, name, expression, settings=""):
        provider = self.row.provider
        blocks = BLOCK.format(type=provider.type, attributes=provider.attributes) + provider.other_block
        if provider.type == "network":
            settings += COMPONENT
        if provider.type != "team":
            settings += RECOVERY
        root = ".." if "/" in name else "."
        self.write(name, f"{settings}encryption {{\n{with_key(blocks, expression, root)}\n}}")

    def write_module(self, name):
        selection = self.row.selection
        module = selection.layout.module.replace("VALUE", name)
        self.write(f"{module}/main.tf", MODULE)
        if selection.has_tfvars:
            self.write(f"{module}/terraform.tfvars", f'env = "{name}"')
        else:
            self.write(f"{module}/env/{name}.tfvars", f'env = "{name}"')
        if selection.layout == LOCATIONS:
            self.write(f"{module}/backend.tf", 'terraform {\nbackend "local" {}\n}')
            self.write(f"{module}/env/{name}.tfbackend", f'path = "{name}.tfstate"')

    def write_files(self):
        provider, selection = self.row.provider, self.row.selection
        for name in ENVIRONMENTS:
            self.write_module(name)
        if selection.has_own_configurations:
            for name in ENVIRONMENTS:
                self.write_configuration(f"{name}/keyhost.hcl", selection.expression.replace("VALUE", name))
            production = (self.root / "prod/keyhost.hcl").read_text()
            self.write("prod/ci.hcl", production.replace("made-up-token", "another-made-up-token"))
        else:
            self.write_configuration("keyhost.hcl", selection.expression, selection.settings)
            if "config" in selection.mistakes:
                self.write_configuration("dev/keyhost.hcl", '"dev"')

        method = LEFTOVER_METHOD.format(attributes=PROVIDERS["passphrase"].attributes)
        block = f'key_provider "{provider.type}" "main" {{\n{provider.attributes}\n}}\n{provider.other_block}'
        self.write("method.txt", with_key(method, '"dev"'))
        self.write("attributes.txt", with_key(block, '"dev"', ".." if selection.has_own_configurations else "."))
        self.write("s3.txt", S3_BACKEND)
        self.write("plain.json", json.dumps(PLAIN_STATE))

    def create(self):
        """Gives each environment a state, and leaves production selected."""
        self.write_files()
        self.run_correctly("git init --quiet --template= $ROOT")
        if member := self.row.provider.member:
            # Only a developer's write adds its location to the key's list.
            self.environment = {**self.environment, "CI": "false"}
            for name in ENVIRONMENTS:
                self.write_configuration("team.hcl", f'"{name}"')
                self.run_correctly(f"cd $ROOT; keyhost --config team.hcl team init {member} --recovery $ROWS/safe.pub")
        for name in ENVIRONMENTS:
            if switch := self.row.selection.layout.switch:
                self.run_correctly(f"{{tofu}} {switch}", name)
            self.run_correctly(COMMANDS["apply"].line, name)

    def add_settings(self, text):
        path = self.root / "keyhost.hcl"
        path.write_text(text + path.read_text())

    def run(self, line, name="prod", mistake=MISTAKES["correct"], options=""):
        """Runs a line of the table in an environment's module, and returns its status and output."""
        selection, layout = self.row.selection, self.row.selection.layout
        exports = mistake.exports
        if not mistake.omits_value:
            exports = f"{selection.exports} {exports}".strip()
            options = f"{selection.options} {options}".strip()
        keyhost = f"keyhost {options}".strip()
        line = line.format(
            keyhost=keyhost,
            tofu=f"{keyhost} exec -- tofu",
            arguments=selection.arguments,
            state=layout.state,
            only_prod="--workspace prod" if layout == WORKSPACES and selection.is_manual else "",
        )

        steps = [f"cd $ROOT/{layout.module}", exports and f"export {exports}", line]
        script = "; ".join(filter(None, steps)).replace("VALUE", name)
        # Without exec, keyhost writes its warnings to the terminal.
        status, output = bash(script, line.startswith("tofu"), env=self.environment)
        output = re.sub(r"\x1b\[[0-9;]*m", "", output)
        self.log.append(f"$ {script}\n{output}[{status}]")
        return status, output

    def run_correctly(self, line, name="prod"):
        status, _ = self.run(line, name)
        require(status == 0, "a correct command fails during the preparation")

    def states(self):
        """The contents of each state, by a path that contains its environment's name."""
        # A data directory has a file of the same name, with the backend's settings.
        paths = [path for path in self.root.rglob("*.tfstate") if path.parent.name != ".terraform"]
        return {str(path.relative_to(self.root)): path.read_bytes() for path in paths if path.stat().st_size}

    def key(self, state):
        """The environment whose key a state has, according to docs/reference/formats.md."""
        envelope = json.loads(state)
        require("encrypted_data" in envelope, "a state is not encrypted")
        metadata = "".join(b64decode(entry).decode() for entry in envelope["meta"].values()).replace("\\", "")

        if "key_provider.pbkdf2" in metadata + "".join(envelope["meta"]):
            for salt in set(re.findall(r'"salt":"([^"]+)"', metadata)):
                for name in ENVIRONMENTS:
                    if passphrase_decrypts(name, b64decode(salt), b64decode(envelope["encrypted_data"])):
                        return name

        names = set(re.findall('(?:ticket-|"comment":")(dev|prod)', metadata))
        for generation in re.findall(r'"generation_id":"(\w+)"', metadata):
            names.update(path.stem for path in self.root.glob("*.team") if generation in path.read_text())
        require(len(names) == 1, f"expected one key, found {sorted(names)}")
        return names.pop()


def with_key(blocks, expression, root=".."):
    return re.sub(r"\bKEY\b", expression, blocks).replace("ROOT", root)


def passphrase_decrypts(name, salt, data):
    key = hashlib.pbkdf2_hmac("sha256", f"the long passphrase of {name}".encode(), salt, 200000)
    try:
        AESGCM(key).decrypt(data[:12], data[12:], None)
    except InvalidTag:
        return False
    return True


# The repositories that rows copy, and a lock for each, by provider, selection and steps.
PREPARED = {}
LOCKS = {}


class Trial:
    """Checks one row."""

    def __init__(self, row, environment):
        self.row, self.environment, self.log = row, environment, []

    def prepared(self, steps):
        """The repository after these correct commands, which run only once for all rows."""
        name = (self.row.provider_name, self.row.selection_name, steps)
        with LOCKS.setdefault(name, Lock()):
            if name not in PREPARED:
                original = self.prepared(steps[:-1]) if steps else None
                repository = Repository(self.row, self.environment, self.log, original)
                if steps:
                    repository.run_correctly(steps[-1])
                else:
                    repository.create()
                PREPARED[name] = repository
            return PREPARED[name]

    def outcome(self, repository):
        row = self.row
        before = repository.states()
        options = "--recovery-identity $ROWS/safe" if row.recovers else ""
        status, output = repository.run(row.command.line, mistake=row.mistake, options=options)
        after = repository.states()
        require(status in (0, 1, 3), f"the command exits with {status}")
        require(before.keys() <= after.keys(), "a state is lost")

        written = [path for path in after if after[path] != before.get(path)]
        require(status or "warning: " not in output, "keyhost warns, and goes on")
        if any(repository.key(after[path]) not in path for path in written):
            return promises.UNDETECTED
        if status:
            require(not re.search(r"(Creating|Modifying|Destroying)\.\.\.", output), "keyhost fails after a change")
            require(not any("prod" in path for path in written), "keyhost fails, but writes production's state")
            return promises.REFUSED
        require(any("prod" in path for path in written), "production's state was not written")
        return promises.ALLOWED

    def new_state(self):
        row = self.row
        steps = row.command.before
        if row.mistake.switches:
            steps += ("{tofu} " + row.selection.layout.switch.replace("VALUE", "dev"),)
        if row.mistake.before:
            steps += (row.mistake.before,)
        repository = Repository(row, self.environment, self.log, self.prepared(steps))
        if row.mistake.settings:
            repository.add_settings(row.mistake.settings)

        outcome = self.outcome(repository)
        expected = promises.expected(row)
        require(outcome == expected, f"the outcome is `{outcome}`, but the manual gives `{expected}`")
        return outcome
