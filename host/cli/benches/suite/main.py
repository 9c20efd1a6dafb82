"""Runs the main benchmarks, and writes benchmarks.md and benchmark.svg. Use `make bench`."""

import argparse
import platform
import re
import shutil
import tempfile
import time
from pathlib import Path

import chart
import keys
import languages
import modules
import plans
import setups
import states
from context import MB, REPOSITORY, Context
from measure import Command
from report import machine, processor, with_section

PROGRAMS = ["keyhost", "terraform-provider-keyhost"]
TOOLS = ["age", "age-keygen", "argon2", "bao", "openssl", "ssh-keygen", "terragrunt", "tofu"]


def check_inputs(programs: Path, dist: Path, guests: Path, peers: Path) -> None:
    """Fail now rather than minutes into the run."""
    if platform.system() != "Linux":
        raise SystemExit("error: the benchmarks run only on Linux")
    files = [directory / name for directory in (programs, dist) for name in PROGRAMS]
    files += [guests / name for name in languages.COMPONENTS.values()]
    files += [peers / "in-guest.wasm", peers / "release/plain-pbkdf2"]
    missing = [str(file) for file in files if not file.exists()]
    missing += [tool for tool in [*TOOLS, plans.RANDOM] if not shutil.which(tool)]
    if missing:
        raise SystemExit(f"error: missing {', '.join(missing)}\nhelp: run `make bench`")


def describe(context: Context) -> str:
    versions = context.versions(["keyhost --version", "tofu version", "bao version", "openssl version"])
    # conda-forge's Terragrunt calls its version "latest", but `make tools` names its directory.
    terragrunt = Command(context.home, ["terragrunt", "--version"]).run().output
    path = Path(shutil.which("terragrunt") or "").resolve()
    found = re.search(r"terragrunt(?: version v|-)([\d.]+)", f"{terragrunt} {path}")
    versions.append(f"Terragrunt {found[1] if found else 'of an unknown version'}")
    versions.append(f"age {Command(context.home, ['age', '--version']).run().output.strip()}")
    return (
        f"{machine()}"
        f"- Programs: {', '.join(versions)}\n"
        f"- PBKDF2: SHA-512 with {context.iterations:,} iterations, unless stated\n"
    )


def run(context: Context, guests: Path, peers: Path) -> tuple[str, str]:
    """Return the figures and the chart."""
    start, report, setting = time.monotonic(), context.report, describe(context)
    ways = setups.create(context)
    groups = {"Local state": plans.local(context, ways), "HTTP backend": plans.remote(context, ways)}
    plans.with_plugin(context, ways)
    plans.with_openbao(context)
    plans.many_plans(context, ways)
    plans.terragrunt(context, ways)
    modules.compare(context, ways[setups.TEAM_SSH])
    keys.pbkdf2(context, peers)
    keys.argon2id(context)
    states.many(context)
    states.beside_age(context)
    states.large(context)
    keys.startup(context)
    languages.first_starts(context, guests)
    builds = context.programs, context.dist
    rows = [
        [f"`{name}`", *(f"{(build / name).stat().st_size / MB:.1f}" for build in builds)]
        for name in PROGRAMS
    ]
    caption = "The programs have the default Cargo features."
    report.section("Installed size", caption, ["", "Size (MB)", "From `make dist` (MB)"], rows)

    build = "debug, for a smoke test that measures nothing" if context.smoke else "`make install`, unless stated"
    setting += (
        f"- Build: {build}\n"
        f"- Date: {time.strftime('%Y-%m-%d')}\n"
        f"- Duration of the whole run: {time.monotonic() - start:.0f} s\n"
    )
    subtitle = f"Median and range. PBKDF2-SHA512, {context.iterations:,} iterations. {processor()}."
    image = chart.draw("Time for tofu plan", subtitle, groups)
    link = "![Time for tofu plan, with and without encryption](benchmark.svg)\n"
    return "\n".join([setting, link, *report.sections]), image


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the programs of `make install`")
    parser.add_argument("dist", type=Path, help="the programs of `make dist`")
    parser.add_argument("guests", type=Path, help="the directory that `make guests` fills")
    parser.add_argument("peers", type=Path, help="the output of plain-pbkdf2/build.sh")
    parser.add_argument(
        "--smoke",
        action="store_true",
        help="run one small round of each benchmark, and write to target/bench-smoke",
    )
    arguments = parser.parse_args()
    programs, guests = arguments.programs.resolve(), arguments.guests.resolve()
    dist, peers = arguments.dist.resolve(), arguments.peers.resolve()
    check_inputs(programs, dist, guests, peers)
    page = REPOSITORY / "docs/benchmarks.md"
    # A page without the markers fails now rather than after the run.
    with_section(page, "figures", "")
    with tempfile.TemporaryDirectory(prefix="keyhost-bench-") as home:
        figures, image = run(Context(Path(home), programs, dist, arguments.smoke), guests, peers)
    output = REPOSITORY / ("target/bench-smoke" if arguments.smoke else "docs")
    output.mkdir(parents=True, exist_ok=True)
    (output / "benchmarks.md").write_text(with_section(page, "figures", figures))
    (output / "benchmark.svg").write_text(image)
    print(f"wrote benchmarks.md and benchmark.svg in {output}")


if __name__ == "__main__":
    main()
