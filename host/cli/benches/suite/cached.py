"""Writes the section of benchmarks.md on cached components. Use `make bench-cached`."""

import argparse
import os
import subprocess
import tempfile
import time
from pathlib import Path

import go_provider
import languages
import rust_provider
from context import REPOSITORY, Context
from report import machine, with_section


def run(context: Context, guests: Path, go_environment: dict[str, str], own_environment: dict[str, str]) -> str:
    versions = context.versions(["keyhost --version", "tofu version", "go env GOVERSION", "openssl version"])
    setting = f"{machine()}- Programs: {', '.join(versions)}\n- Date: {time.strftime('%Y-%m-%d')}\n"

    project = go_provider.build(context, go_environment)
    component = rust_provider.build(context, own_environment)
    languages.later_starts(context, guests)
    rust_provider.compare(context, component)
    go_provider.compare(context, project)
    return "\n".join([setting, *context.report.sections])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="a directory with a release build of keyhost")
    parser.add_argument("guests", type=Path, help="the directory that `make guests` fills")
    parser.add_argument("--smoke", action="store_true", help="run one round, and write nothing")
    arguments = parser.parse_args()

    programs = arguments.programs.resolve()
    if not (programs / "keyhost").exists():
        raise SystemExit(f"error: missing {programs}/keyhost\nhelp: run `make bench-install`, or set BENCH_PROGRAMS")

    # `Context` replaces the environment.
    own_environment = dict(os.environ)
    go_environment = {
        "GOCACHE": subprocess.check_output(["go", "env", "GOCACHE"], text=True).strip(),
        "GOMODCACHE": f"{os.environ['TOOLS']}/go-modules",
        "GOPROXY": "off",
        "GOTOOLCHAIN": "local",
    }
    with tempfile.TemporaryDirectory(prefix="keyhost-bench-") as home:
        context = Context(Path(home), programs, programs, arguments.smoke)
        figures = run(context, arguments.guests.resolve(), go_environment, own_environment)

    if not arguments.smoke:
        page = REPOSITORY / "docs/benchmarks.md"
        page.write_text(with_section(page, "cached components", figures))


if __name__ == "__main__":
    main()
