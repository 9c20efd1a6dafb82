"""Rows for one block that serves several environments.

Each state has an output with the value that tofu planned with, and its key must be that value's.
Without `prod` in its name, a row is a correct setup, which keyhost must not refuse.
"""

import json
import re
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
    # Whether keyhost has the evidence to refuse a wrong key, and to accept the right one silently.
    refuses: bool = True
    is_quiet: bool = True
    exports: str = ""
    settings: str = ""
    encrypts_plans: bool = True


def guess(before, command, **fields):
    return Scenario(before, command, refuses=False, is_quiet=False, **fields)


SCENARIOS = {
    "first-apply": Scenario("", f"keyhost exec -- {APPLY}"),
    "second-apply": Scenario(ENCRYPTED, f"keyhost exec -- {APPLY}"),
    "prompt": guess(
        """echo 'variable "env" {}' >variables.tf""", "echo VALUE | TF_INPUT=1 keyhost exec -- tofu apply -auto-approve"
    ),
    "plain-apply": Scenario(PLANNED, "keyhost exec -- tofu apply saved"),
    "unencrypted-plan": guess(PLANNED, "keyhost exec -- tofu apply saved", encrypts_plans=False),
    "taint": Scenario(ENCRYPTED, "keyhost exec -- tofu taint terraform_data.a"),
    "committed-taint": Scenario(COMMITTED, "tofu taint terraform_data.a"),
    "state-mv": Scenario(ENCRYPTED, "keyhost exec -- tofu state mv terraform_data.a terraform_data.b"),
    "rekey": Scenario(ENCRYPTED, "keyhost rekey", refuses=False),
    "rekey-tfvars": Scenario(f"{ENCRYPTED}; cp a.tfvars terraform.tfvars", "keyhost rekey"),
    "adopt": guess(APPLY, ADOPT),
    "state-encrypt": guess(APPLY, "keyhost state encrypt --in-place terraform.tfstate"),
    "state-rotate": Scenario(ENCRYPTED, "keyhost state rotate terraform.tfstate", refuses=False),
    "given": Scenario("", f"keyhost exec -- {APPLY}", refuses=False, exports=LEFTOVER),
    "given-plain-apply": Scenario(PLANNED, "keyhost exec -- tofu apply saved", refuses=False, exports=LEFTOVER),
    "var_files": Scenario(
        "",
        f"TF_WORKSPACE=VALUE keyhost exec -- {APPLY}",
        refuses=False,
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
        block = PROVIDERS[self.row.provider]
        block = block if scenario.encrypts_plans else re.sub(r"plan \{.*", "", block)
        config = f"{self.row.source.declarations}\nencryption {{\n{block}}}\n"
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

    def attempt(self, checkout):
        """Runs the command, and returns whether every state then has the right key."""
        before = checkout.stored()
        run = checkout.shell(checkout.fill(self.scenario.command))
        is_right = all(self.has_right_key(checkout, path) for path in checkout.stored())
        require(not run.ok or checkout.stored() != before, "nothing was written")
        require(run.ok or is_right and "Creating..." not in run.text, "keyhost fails after a change")
        return run, is_right

    def remedies(self, advice):
        """The alternatives of the advice that fit the scenario."""
        has_workspaces = "TF_WORKSPACE" in self.scenario.before + self.scenario.command
        fitting = ["`terraform.workspace`"] if has_workspaces else ["`var_files`", "`TF_VAR_env=VALUE`"]
        require(fitting[0] in advice, "there is no advice to follow")
        return [remedy for remedy in fitting if remedy in advice]

    def follow(self, checkout, advice, remedy):
        path = checkout.module / "keyhost.hcl"
        # The advice must also be a way forward under `strict`.
        path.write_text("strict = true\n" + path.read_text())
        if "drop keyhost's value" in advice:
            checkout.exports = ""
        if remedy == "`terraform.workspace`":
            path.write_text(path.read_text().replace("var.env", "terraform.workspace"))
        elif remedy == "`var_files`":
            checkout.declare(f'"{self.row.value}"')
            if not self.scenario.encrypts_plans:
                self.encrypt_plan(checkout)
        else:
            checkout.exports += " TF_VAR_env=VALUE"

    def encrypt_plan(self, checkout):
        """Follows the next advice, because `var_files` need an encrypted plan."""
        refused = checkout.shell(self.scenario.command)
        require(not refused.ok and "add one, and plan again" in refused.text, "there is no advice for the plan")
        path = checkout.module / "keyhost.hcl"
        path.write_text(path.read_text().replace("state {", "plan { method = method.aes_gcm.main }\nstate {"))
        require(checkout.shell(checkout.fill(self.scenario.before)).ok, "the new plan fails")

    def released_state(self, program):
        run, is_right = self.attempt(self.prepare(program))
        objects = OBJECTION.search(run.text)
        require(is_right or objects, "a state silently has the wrong key")
        require(is_right or not self.scenario.refuses, "a state has the wrong key, despite the evidence")
        if self.row.value == "default":
            require(run.ok, "keyhost refuses a correct setup")
            require(not (objects and self.scenario.is_quiet), "keyhost warns, despite the evidence")
        if not objects:
            require(run.ok or "decrypt" in run.text, "keyhost fails for another reason")
            return "same key" if run.ok else "unreadable"
        for remedy in self.remedies(run.text):
            checkout = self.prepare(program)
            self.log.append(f"# Following the advice: {remedy}")
            self.follow(checkout, run.text, remedy)
            again, is_right = self.attempt(checkout)
            require(again.ok and is_right and not OBJECTION.search(again.text), "the advice does not work")
        return "warned" if run.ok else "refused"

    def new_state(self):
        return self.released_state(shutil.which("keyhost"))
