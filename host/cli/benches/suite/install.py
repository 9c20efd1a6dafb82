"""Times the README's commands and the release build at HEAD. Use `make bench-install`."""

import os
import shutil
import time

from context import REPOSITORY
from measure import Command
from report import Report, processor, with_sections

# The other benchmarks measure the programs that stay here.
CLONE = REPOSITORY / "target/bench-install"

# Each command line, and where it installs.
STEPS = {
    "make demo": [],
    "make install PROFILE=dev": [f"PREFIX={CLONE}/installed-dev"],
    "make test": [],
    "make install": [f"PREFIX={CLONE}/installed"],
}


def isolate() -> None:
    """Keep the clone from using this checkout's tools, or the user's compiled dependencies."""
    tools = f"{os.environ.pop('TOOLS')}/bin"
    path = [directory for directory in os.get_exec_path() if directory != tools]
    for name in ["MAKEFLAGS", "CARGO_TARGET_DIR", "CARGO_INCREMENTAL", "CI_FIXED_ADDRESS", "RUSTC_WORKSPACE_WRAPPER"]:
        os.environ.pop(name, None)
    os.environ.update(
        PATH=os.pathsep.join(path),
        CARGO_BUILD_BUILD_DIR=str(CLONE / "target"),
        RUSTC_WRAPPER="",
    )


def measure(line: str, arguments: list[str]) -> list[str]:
    """Run one step in the clone, and return its row."""
    sample = Command(CLONE, line.split() + arguments).run()
    minutes = f"{sample.ms / 60_000:.1f}"
    print(f"`{line}` took {minutes} minutes", flush=True)
    return [f"`{line}`", minutes, f"{sample.cpu_ms / 60_000:.1f}", f"{sample.peak_bytes / 10**9:.1f}"]


def main() -> None:
    page = REPOSITORY / "docs/benchmarks.md"
    # A page without the markers fails now rather than after the run.
    with_sections(page, {"installation": ""})

    isolate()
    shutil.rmtree(CLONE, ignore_errors=True)
    Command(REPOSITORY, ["git", "clone", ".", CLONE]).run()
    Command(CLONE, ["cargo", "fetch", "--locked", "--target", "host-tuple"]).run()
    rows = [measure(line, arguments) for line, arguments in STEPS.items()]

    caption = (
        "The commands run once, in this order, in a fresh clone whose crates are already downloaded. "
        "The first three reuse each other's build, and `make test` includes installing its tools. "
        f"The last row is the release build. {processor()}, {time.strftime('%Y-%m-%d')}."
    )
    header = ["", "Time (minutes)", "CPU time (minutes)", "Largest process (GB)"]
    report = Report()
    report.section("Building", caption, header, rows)
    page.write_text(with_sections(page, {"installation": report.take()}))


if __name__ == "__main__":
    main()
