"""Rows for one block that serves several environments.

Each state has an output with the value that tofu planned with, and its key must be that value's.
keyhost has the value `default`, so it must refuse a row with `prod` in its name. Any other row has
the right key, which keyhost must allow if something confirms it.
"""

import json
import shutil
import subprocess
from base64 import b64decode, b64encode
from itertools import product
from typing import NamedTuple

from checkout import ARN, BLOCK, OBJECTION, Checkout, aws, openbao, pbkdf2, require
from table import VALUES, Launcher, Source, tfvars

MODULE = """resource "terraform_data" "a" { input = uuid() }
output "env" { value = var.env }"""

# The operator can decrypt the states of both environments, except with a passphrase.
PROVIDERS = {
    "passphrase": pbkdf2("var.env"),
    "age": BLOCK.format(type="age", attributes='recipients_file = "../../${var.env}.txt"'),
    "recovery": BLOCK.format(type="age", attributes='recipients_file = "../../operator.pub"')
    + '}\nrecovery {\nrecipients_file = "../../${var.env}.pub"\n',
    "context": aws("encryption_context = { env = var.env }", ARN),
    "associated-data": openbao("associated_data = base64encode(var.env)"),
}

APPLY = "tofu apply -auto-approve -var-file=a.tfvars"
GIVEN = "keyhost --var env=VALUE exec --"
ENCRYPTED = f"{GIVEN} {APPLY}"
PLANNED = f"{GIVEN} tofu plan -var-file=a.tfvars -out=saved"
COMMITTED = f"keyhost init --print hcl >../block; mv ../block encryption.tf; KEYHOST_VAR_env=VALUE {APPLY}"
WORKSPACES = "for e in default prod; do TF_WORKSPACE=$e {} tofu apply -auto-approve -var env=$e; done"
ADOPT = "keyhost rekey --migrate-from unencrypted"
LEFTOVER = "KEYHOST_VAR_env=default"


class Scenario(NamedTuple):
    # Commands that are right, and the one under test.
    before: str
    command: str
    # Whether tofu's value, the plan or the state shows keyhost that its value is right.
    is_confirmed: bool = True
    exports: str = ""
    settings: str = ""


def guess(before, command, **fields):
    return Scenario(before, command, is_confirmed=False, **fields)


SCENARIOS = {
    "first-apply": Scenario("", f"keyhost exec -- {APPLY}"),
    "second-apply": Scenario(ENCRYPTED, f"keyhost exec -- {APPLY}"),
    "prompt": guess(
        """echo 'variable "env" {}' >variables.tf""", "echo VALUE | TF_INPUT=1 keyhost exec -- tofu apply -auto-approve"
    ),
    "plain-apply": Scenario(PLANNED, "keyhost exec -- tofu apply saved"),
    "taint": Scenario(ENCRYPTED, "keyhost exec -- tofu taint terraform_data.a"),
    "committed-taint": Scenario(COMMITTED, "tofu taint terraform_data.a"),
    "state-mv": Scenario(ENCRYPTED, "keyhost exec -- tofu state mv terraform_data.a terraform_data.b"),
    "rekey": Scenario(ENCRYPTED, "keyhost rekey"),
    "rekey-tfvars": Scenario(f"{ENCRYPTED}; cp a.tfvars terraform.tfvars", "keyhost rekey"),
    "adopt": guess(APPLY, ADOPT),
    "state-encrypt": guess(APPLY, "keyhost state encrypt --in-place terraform.tfstate"),
    "state-rotate": Scenario(ENCRYPTED, "keyhost state rotate terraform.tfstate"),
    "given": Scenario("", f"keyhost exec -- {APPLY}", exports=LEFTOVER),
    "given-plain-apply": Scenario(PLANNED, "keyhost exec -- tofu apply saved", exports=LEFTOVER),
    "var_files": Scenario(
        "",
        f"TF_WORKSPACE=VALUE keyhost exec -- {APPLY}",
        settings='states {\nmodule "." { var_files = ["default.tfvars"] }\n}',
    ),
}
# These have both environments at once, so no value is right.
MIXED = {
    "workspaces-adopt": guess(WORKSPACES.format(""), ADOPT),
    "workspaces-given": guess(WORKSPACES.format(""), ADOPT, exports=LEFTOVER),
    "workspaces-rekey": guess(WORKSPACES.format("keyhost --var env=$e exec --"), "keyhost rekey", exports=LEFTOVER),
    "workspaces-var_files": guess(
        WORKSPACES.format(""),
        ADOPT,
        settings='states {\nmodule "." {\nworkspaces = ["default"]\nvar_files = ["default.tfvars"]\n}\n}',
    ),
}


class Row(NamedTuple):
    provider: str
    launcher_name: str
    backend: str
    value: str

    source = Source(tfvars("a.tfvars") + tfvars("default.tfvars", "default"), openbao="BAO_ADDR=$URL_default")

    def __str__(self):
        return "/".join(self)

    @property
    def launcher(self):
        return Launcher(through="committed" if "committed" in self.launcher_name else "exec")


def rows():
    parts = (
        (("passphrase", "age"), SCENARIOS, ["local"], VALUES),
        (("passphrase", "age", "context"), MIXED, ["local"], ["prod"]),
        (
            ("recovery", "context", "associated-data"),
            ("first-apply", "second-apply", "plain-apply", "taint", "rekey"),
            ["local"],
            VALUES,
        ),
        (["age"], ("second-apply", "plain-apply", "taint", "rekey", "adopt"), ["http"], VALUES),
    )
    return [Row(*row) for part in parts for row in product(*part)]


def sample():
    names = (
        "age/plain-apply/local/prod",
        "age/workspaces-given/local/prod",
        "age/given/local/prod",
        "age/rekey/local/default",
        "context/taint/local/prod",
        "recovery/second-apply/local/prod",
    )
    return [Row(*name.split("/")) for name in names]


def create_identities(directory):
    """Creates an SSH key for each environment and for recovery, and a list of recipients that adds the operator's."""
    for name in ("operator", "safe", "dev", *VALUES):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", name, "-f", directory / name], check=True)
        keys = [(directory / f"{owner}.pub").read_text() for owner in ("operator", name)]
        (directory / f"{name}.txt").write_text("".join(keys))
    return {"KEYHOST_AGE_IDENTITY_FILE": str(directory / "operator")}


class Trial:
    """Checks one row."""

    def __init__(self, row, environment):
        self.row, self.environment, self.log = row, environment, []
        self.scenario = (SCENARIOS | MIXED)[row.launcher_name]

    def prepare(self, program):
        checkout, scenario = Checkout(self.row, self.environment, self.log), self.scenario
        config = f"{self.row.source.declarations}\nencryption {{\n{PROVIDERS[self.row.provider]}}}\n"
        checkout.write("reader.hcl", config)
        checkout.write("keyhost.hcl", config + scenario.settings)
        checkout.write("main.tf", MODULE)
        checkout.link("keyhost", program)
        before = checkout.shell(self.row.backend == "http" and "tofu init", checkout.fill(scenario.before))
        require(before.ok and not OBJECTION.search(before.text), "keyhost objects although both programs have the value")
        checkout.link("keyhost", shutil.which("keyhost"))
        checkout.exports = scenario.exports
        return checkout

    def has_right_key(self, checkout, path):
        """Whether only the environment in a state's output can decrypt it, or is its context."""
        entries = json.loads(path.read_text()).get("meta", {}).values()
        metadata = "".join(b64decode(entry).decode() for entry in entries).replace("\\", "")
        results = []
        for key in VALUES:
            contexts = {"context": f'"env":"{key}"', "associated-data": f'"{b64encode(key.encode()).decode()}"'}
            option = f"--recovery-identity ../../{key}" if self.row.provider == "recovery" else ""
            command = f"KEYHOST_AGE_IDENTITY_FILE=../../{key} keyhost --config reader.hcl --var env={key} {option}"
            if contexts.get(self.row.provider, "") in metadata:
                run = checkout.shell(f"{command} state decrypt {path}")
                results += [f'"env":{{"value":"{key}"' in run.text.replace(" ", "")] * run.ok
        return results == [True]

    def attempt(self, checkout, command):
        """Runs a command, and requires the right key and no objection for whatever it writes."""
        before = checkout.stored()
        run = checkout.shell(checkout.fill(command))
        written = [path for path, data in checkout.stored().items() if data != before.get(path)]

        require(all(self.has_right_key(checkout, path) for path in written), "a state has the wrong key")
        if run.ok:
            require(written, "nothing was written")
            require("warning: " not in run.text, "keyhost warns, and writes a state")
        else:
            require("Creating..." not in run.text, "keyhost fails after a change")
        return run

    def remedies(self, advice):
        """The alternatives of the advice that fit the scenario."""
        has_workspaces = "TF_WORKSPACE" in self.scenario.before + self.scenario.command
        fitting = ["`terraform.workspace`"] if has_workspaces else ["`var_files`", "`TF_VAR_env=VALUE`", "--var env="]
        require(fitting[0] in advice, "there is no advice to follow")
        return [remedy for remedy in fitting if remedy in advice]

    def follow(self, checkout, advice, remedy):
        """Makes the change that a remedy names, and returns the command to run then."""
        if "drop keyhost's value" in advice:
            checkout.exports = ""

        if remedy == "--var env=":
            return self.scenario.command.replace("keyhost", "keyhost --var env=VALUE")
        if remedy == "`terraform.workspace`":
            path = checkout.module / "keyhost.hcl"
            path.write_text(path.read_text().replace("var.env", "terraform.workspace"))
        elif remedy == "`var_files`":
            checkout.declare(f'"{self.row.value}"')
        else:
            checkout.exports += " TF_VAR_env=VALUE"
        return self.scenario.command

    def released_state(self, program):
        run = self.attempt(self.prepare(program), self.scenario.command)
        if self.row.value == "default" and self.scenario.is_confirmed:
            require(run.ok, "keyhost refuses a correct setup")
            return "same key"

        require(not run.ok, "keyhost uses a key that nothing confirms")
        if not OBJECTION.search(run.text):
            require("decrypt" in run.text, "keyhost fails for another reason")
            return "unreadable"

        for remedy in self.remedies(run.text):
            checkout = self.prepare(program)
            self.log.append(f"# Following the advice: {remedy}")
            command = self.follow(checkout, run.text, remedy)
            require(self.attempt(checkout, command).ok, "the advice does not work")
        return "refused"

    def new_state(self):
        return self.released_state(shutil.which("keyhost"))
