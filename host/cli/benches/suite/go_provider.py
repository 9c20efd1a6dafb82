"""One Go key provider, as a component and as a native `external` program."""

import json
import shutil
import sys
from pathlib import Path

import backend
from context import REPOSITORY, Context, encryption
from measure import Command
from plans import applied
from setups import PLAIN, Setup

EXAMPLE = REPOSITORY / "host/cli/tests/transcripts/data/porting"
SECRET = "an-example-client-secret"


def build(context: Context) -> Path:
    """Return a directory with `acme.wasm` and the program `external`."""
    cache = Command(context.home, ["go", "env", "GOCACHE"], context.user_environment).run().output
    go_environment = {
        "GOCACHE": cache.strip(),
        "GOMODCACHE": f"{context.user_environment['TOOLS']}/go-modules",
        "GOPROXY": "off",
        "GOTOOLCHAIN": "local",
    }

    Command(context.home, ["keyhost", "new", "acme", "--language", "go"]).run()
    project = context.home / "acme"
    for name in ["main.go", "client.go"]:
        shutil.copy(EXAMPLE / name, project)

    pins = REPOSITORY / "host/test-support"
    shutil.copy(pins / "go.sum", project)
    _, _, requirement = (pins / "go.mod").read_text().partition("\nrequire")
    with (project / "go.mod").open("a") as module:
        module.write(f"require{requirement}")
    for line in ["go mod tidy", "make"]:
        Command(project, line.split(), go_environment).run()

    shutil.copy(REPOSITORY / "host/cli/benches/external-go/main.go", project)
    Command(project, ["go", "build", "-o", "external"], go_environment).run()
    return project


def component_setup(context: Context, project: Path, url: str) -> Setup:
    config = (EXAMPLE / "keyhost.hcl").read_text()
    config = config.replace("127.0.0.1:8080", url.removeprefix("http://"))
    directory = context.configured(config.replace("acme.wasm", str(project / "acme.wasm")))

    environment = {"KEYHOST_VAR_client_secret": SECRET}
    Command(directory, ["keyhost", "pin"], environment).run()
    return Setup({"keyhost.hcl": (directory / "keyhost.hcl").read_text()}, environment)


def compare(context: Context, project: Path) -> None:
    with backend.listening([sys.executable, str(EXAMPLE / "service.py"), "{port}"]) as url:
        external = encryption("external", f"command = {json.dumps([str(project / 'external'), url])}")
        setups = {
            "Native `external` program": Setup({"encryption.tf": external}, {"CLIENT_SECRET": SECRET}),
            "Cached component": component_setup(context, project, url),
            PLAIN: Setup(),
        }
        commands = {name: applied(context, setup) for name, setup in setups.items()}
        results = context.measure(commands, seconds=20, is_headline=True)

    size = (project / "acme.wasm").stat().st_size / 1024
    caption = (
        "Both providers have the client code of "
        "[Porting a Go key provider](guide/porting-a-go-provider.md), and log in to one service on "
        f"loopback, without TLS. The state is local. With `net/http`, the component has {size:,.0f} KiB."
    )
    context.report.comparison("`tofu plan` with a Go provider", caption, results)
