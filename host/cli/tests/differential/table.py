"""The rows of the test: sources of a value, crossed with ways to start tofu.

No row states an expected key. A source contains VALUE, which is `default` in one row and `prod` in
another, and possibly OTHER, which is the opposite. Without a source, every setup selects `default`.
"""

from itertools import cycle, product
from typing import NamedTuple

VALUES = ("prod", "default")
AWS_PROFILE = "[{}]\naws_access_key_id = {}\naws_secret_access_key = test\n"


class Source(NamedTuple):
    files: tuple[tuple[str, str], ...] = ()
    # Shell words. $URL_default and $URL_prod are OpenBao addresses with different keys.
    environment: str = ""
    arguments: str = ""
    # A tofu command that runs first.
    first: str = ""
    # The part of the pbkdf2 passphrase that varies.
    expression: str = "var.env"
    # What both the module and keyhost.hcl declare.
    declarations: str = 'variable "env" { default = "default" }'
    # How an operator writes the value of `env`.
    spelling: str = "VALUE"
    # If set, the provider is openbao, and this is the environment before the source changes it.
    openbao: str = ""
    # Whether the provider is aws_kms with an alias. Each value is the name of an account and its profile.
    aws: bool = False
    # keyhost cannot read this source, so it may refuse any value.
    unreadable: bool = False


def tfvars(name, value="VALUE"):
    return ((name, f'{{"env": "{value}"}}' if name.endswith(".json") else f'env = "{value}"'),)


def module_default(name):
    return ((name, 'variable "env" { default = "VALUE" }'),)


def workspace(**fields):
    return Source(expression="terraform.workspace", **fields)


def map_variable(**fields):
    declarations = 'variable "env" {\n type = map(string)\n default = { name = "default" }\n}'
    return Source(declarations=declarations, expression="var.env.name", spelling='{name="VALUE"}', **fields)


# Each of these is crossed with every launcher.
SOURCES = {
    "module-default": Source(module_default("variables.tf")),
    "TF_VAR": Source(environment="TF_VAR_env=VALUE"),
    "tfvars": Source(tfvars("terraform.tfvars")),
    "auto": Source(tfvars("a.auto.tfvars")),
    "var": Source(arguments="-var env=VALUE"),
    "var-file": Source(tfvars("a.tfvars"), arguments="-var-file=a.tfvars"),
    "pipe": Source(arguments="""-var-file=<(echo 'env = "VALUE"')""", unreadable=True),
    "TF_CLI_ARGS": Source(environment="TF_CLI_ARGS=-var=env=VALUE"),
    "TF_CLI_ARGS_cmd": Source(tfvars("a.tfvars"), "TF_CLI_ARGS_{init,plan,apply}=-var-file=a.tfvars"),
    "workspace-select": workspace(first="workspace select -or-create VALUE"),
    "TF_WORKSPACE": workspace(environment="TF_WORKSPACE=VALUE"),
    "TF_DATA_DIR": workspace(files=(("data/environment", "VALUE"),), environment="TF_DATA_DIR=data"),
    "BAO_ADDR": Source(environment="BAO_ADDR=$URL_VALUE", openbao="BAO_ADDR=$URL_default"),
    "BAO_NAMESPACE": Source(environment="BAO_NAMESPACE=VALUE", openbao="BAO_ADDR=$URL BAO_NAMESPACE=default"),
    "AWS-role": Source(environment="AWS_ACCESS_KEY_ID=VALUE_role AWS_SECRET_ACCESS_KEY=test", aws=True),
    "AWS_DEFAULT_PROFILE": Source(environment="AWS_DEFAULT_PROFILE=VALUE", aws=True),
}
VAULT_NAMESPACE = Source(environment="VAULT_NAMESPACE=VALUE", openbao="BAO_ADDR=$URL VAULT_NAMESPACE=default")

# Several sources at once, and less common forms. These run directly and from a script.
VARIANTS = {
    "tfvars-json": Source(tfvars("terraform.tfvars.json")),
    "auto-json": Source(tfvars("a.auto.tfvars.json")),
    "var-file-json": Source(tfvars("a.json"), arguments="-var-file a.json"),
    "VAULT_ADDR": Source(environment="VAULT_ADDR=$URL_VALUE", openbao="VAULT_ADDR=$URL_default"),
    "VAULT_NAMESPACE": VAULT_NAMESPACE,
    "AWS_PROFILE": Source(environment="AWS_PROFILE=VALUE", aws=True),
    "AWS_ACCESS_KEY": Source(environment="AWS_ACCESS_KEY=VALUE AWS_SECRET_KEY=test", aws=True),
    "AWS-empty": Source(environment="AWS_PROFILE= AWS_REGION= AWS_DEFAULT_REGION=eu-west-1", aws=True),
    "AWS-web-identity": Source(
        (("jwt", "test"),), "AWS_WEB_IDENTITY_TOKEN_FILE=jwt AWS_ROLE_ARN=arn:aws:iam::111122223333:role/VALUE", aws=True
    ),
    "AWS-home": Source(
        (("home/.aws/credentials", AWS_PROFILE.format("default", "VALUE")),), "HOME=$PWD/home", aws=True
    ),
    "module-default+TF_VAR": Source(module_default("variables.tf"), "TF_VAR_env=OTHER"),
    "TF_VAR+tfvars": Source(tfvars("terraform.tfvars"), "TF_VAR_env=OTHER"),
    "tfvars+tfvars-json": Source(tfvars("terraform.tfvars", "OTHER") + tfvars("terraform.tfvars.json")),
    "tfvars-json+auto": Source(tfvars("terraform.tfvars.json", "OTHER") + tfvars("a.auto.tfvars")),
    "auto-json+auto": Source(tfvars("B.auto.tfvars.json", "OTHER") + tfvars("a.auto.tfvars")),
    "auto+var": Source(tfvars("a.auto.tfvars", "OTHER"), arguments="--var=env=VALUE"),
    "var+var-file": Source(tfvars("a.tfvars"), arguments="-var env=OTHER -var-file=a.tfvars"),
    "var-file+var": Source(tfvars("a.tfvars", "OTHER"), arguments="-var-file=a.tfvars -var env=VALUE"),
    "TF_CLI_ARGS+var": Source(environment="TF_CLI_ARGS=-var=env=OTHER", arguments="-var env=VALUE"),
    "TF_CLI_ARGS+cmd": Source(environment="""TF_CLI_ARGS="-var 'env=VALUE'" TF_CLI_ARGS_apply=-var=env=OTHER"""),
    "TF_WORKSPACE+selected": workspace(files=((".terraform/environment", "OTHER"),), environment="TF_WORKSPACE=VALUE"),
    "BAO_ADDR+VAULT": Source(
        environment="BAO_ADDR=$URL_VALUE VAULT_ADDR=$URL_OTHER", openbao="VAULT_ADDR=$URL_default"
    ),
    "BAO_NAMESPACE+VAULT": VAULT_NAMESPACE._replace(environment="BAO_NAMESPACE=VALUE VAULT_NAMESPACE=OTHER"),
    "BAO_AGENT_ADDR": Source(environment="BAO_AGENT_ADDR=$URL_VALUE", openbao="BAO_ADDR=$URL_default"),
    "override-file": Source(module_default("variables_override.tf")),
    "tofu-file": Source(module_default("variables.tofu")),
    "standard-input": Source(tfvars("a.tfvars"), arguments="-var-file=/dev/stdin <a.tfvars", unreadable=True),
    "map-TF_VAR": map_variable(environment="""TF_VAR_env='{"name": "VALUE"}'"""),
    "map-tfvars": map_variable(files=(("terraform.tfvars", 'env = { name = "VALUE" }'),)),
    "local": SOURCES["var"]._replace(
        declarations=Source().declarations + "\nlocals { name = lower(var.env) }", expression="local.name"
    ),
    "sensitive": SOURCES["TF_VAR"]._replace(
        declarations='variable "env" {\n default = "default"\n sensitive = true\n}'
    ),
    "unused-variable": SOURCES["var"]._replace(expression='"default"'),
    "unused-sources": Source(
        tfvars("a.tfvars"), "TF_CLI_ARGS_plan=-var=env=VALUE TF_VAR_ENV=VALUE BAO_NAMESPACE=VALUE"
    ),
}


def terragrunt(text):
    return Source((("terragrunt.hcl", text),))


def extra_arguments(text):
    return terragrunt(f'terraform {{\n extra_arguments "a" {{\n commands = ["apply"]\n {text}\n}}\n}}')


TERRAGRUNT = {
    "inputs": terragrunt('inputs = { env = "VALUE" }'),
    "inputs+TF_VAR": terragrunt('inputs = { env = "OTHER" }')._replace(environment="TF_VAR_env=VALUE"),
    "extra-arguments": extra_arguments('arguments = ["-var", "env=VALUE"]'),
    "env-vars": extra_arguments('env_vars = { BAO_NAMESPACE = "VALUE" }')._replace(
        openbao=SOURCES["BAO_NAMESPACE"].openbao
    ),
}


class Launcher(NamedTuple):
    # Starts tofu. For the reference run, {exec} and {inner} are empty.
    tofu: str = "{exec} tofu"
    # If set, it starts a script that has the tofu commands.
    wrapper: str = ""
    commands: tuple[str, ...] = ("apply -auto-approve {arguments}",)
    # Where the source's environment is set: in the `shell`, the `script`, or a version `manager`'s shim.
    exports: str = "shell"
    directory: str = "."
    # How tofu reaches keyhost: `exec`, keyhost's `shim`, or a `committed` block.
    through: str = "exec"
    migrate_from: str = ""
    # Only `rekey` has this option.
    migrate_to: str = ""
    rekey: bool = False


SCRIPT = Launcher("tofu", wrapper="{exec}", exports="script")
METHOD = "method.aes_gcm.main"
LAUNCHERS = {
    "direct": Launcher(),
    "script": SCRIPT,
    "manager": Launcher(exports="manager"),
    "inner-exec": SCRIPT._replace(tofu="{inner} tofu"),
    "terragrunt": Launcher("{exec} terragrunt run --"),
    "chdir": Launcher("{exec} tofu -chdir=module", directory=".."),
    "shim": Launcher("tofu", through="shim"),
    "saved-plan": Launcher(commands=("plan -out=saved.tfplan {arguments}", "apply {arguments} saved.tfplan")),
    "committed": Launcher("tofu", through="committed"),
    "from-unencrypted": SCRIPT._replace(migrate_from="unencrypted"),
    "from-method": SCRIPT._replace(migrate_from=METHOD),
    "from-opentofu": SCRIPT._replace(migrate_from="opentofu"),
}
REKEY = {
    "rekey-from-unencrypted": Launcher(migrate_from="unencrypted", rekey=True),
    "rekey-from-method": Launcher(migrate_from=METHOD, rekey=True),
    "rekey-to-method": Launcher(migrate_to=METHOD, rekey=True),
}


class Row(NamedTuple):
    source_name: str
    launcher_name: str
    backend: str
    value: str

    def __str__(self):
        return "/".join(self)

    @property
    def source(self):
        return (SOURCES | VARIANTS | TERRAGRUNT)[self.source_name]

    @property
    def launcher(self):
        return (LAUNCHERS | REKEY)[self.launcher_name]


# Each part of the table is a product of sources, launchers and a backend.
PARTS = (
    (SOURCES, LAUNCHERS, "local"),
    (VARIANTS, ("direct", "script"), "local"),
    (TERRAGRUNT, ("terragrunt",), "local"),
    (("module-default", "tfvars", "var-file", "var", "TF_VAR", "TF_WORKSPACE", "BAO_NAMESPACE"), REKEY, "local"),
    (("AWS_DEFAULT_PROFILE",), REKEY, "local"),
    (("var-file", "BAO_NAMESPACE"), LAUNCHERS | REKEY, "http"),
)


def rows():
    return [
        Row(source, launcher, backend, value)
        for sources, launchers, backend in PARTS
        for source, launcher, value in product(sources, launchers, VALUES)
    ]


def sample():
    """Has each of the main sources with a conflicting value, every launcher, and some values that agree."""
    others = (
        "inputs/terragrunt/local/prod",
        "tfvars/rekey-from-method/local/default",
        "var-file/rekey-to-method/local/prod",
        "BAO_NAMESPACE/script/http/prod",
        "var-file/committed/http/default",
        "AWS-role/script/local/default",
        "TF_CLI_ARGS+cmd/direct/local/default",
        "map-TF_VAR/script/local/default",
        "sensitive/direct/local/prod",
        "unused-variable/direct/local/prod",
    )
    main = [Row(source, launcher, "local", "prod") for source, launcher in zip(SOURCES, cycle(LAUNCHERS))]
    return main + [Row(*name.split("/")) for name in others]
