"""Compares `make install` at HEAD with a release. Use `make bench-install`."""

import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

from context import MB, REPOSITORY
from measure import Command
from report import Report, processor, with_section

RELEASE = "1f902069"
# The clones stay here, so that their programs can be examined.
WORK = REPOSITORY / "target/bench-install"


def installation(revision: str) -> Command:
    """Return the command that installs from a fresh clone, whose crates are downloaded."""
    clone = WORK / revision
    Command(REPOSITORY, ["git", "clone", ".", clone]).run()
    Command(clone, ["git", "checkout", revision]).run()
    Command(clone, ["cargo", "fetch", "--locked", "--target", "host-tuple"]).run()
    # The user's settings could point to compiled dependencies.
    target = str(clone / "target")
    settings = {"CARGO_TARGET_DIR": target, "CARGO_BUILD_BUILD_DIR": target, "RUSTC_WRAPPER": ""}
    return Command(clone, ["make", "install", f"PREFIX={clone}/installed"], settings)


def main() -> None:
    page = REPOSITORY / "docs/benchmarks.md"
    with_section(page, "installation", "")
    shutil.rmtree(WORK, ignore_errors=True)
    os.environ.pop("MAKEFLAGS", None)
    commands = [installation(RELEASE), installation("HEAD")]
    with ThreadPoolExecutor() as threads:
        samples = list(threads.map(Command.run, commands))
    rows = []
    for command, sample in zip(commands, samples, strict=True):
        program = command.directory / "installed/bin/keyhost"
        rows.append(
            [
                Command(WORK, [program, "--version"]).run().output.strip(),
                f"{sample.cpu_ms / 1000:,.0f}",
                f"{sample.cpu_ms / samples[0].cpu_ms:.2f}",
                f"{program.stat().st_size / MB:.1f}",
            ]
        )
    caption = (
        "Each version is built once in a fresh clone, after its crates are downloaded. Both builds "
        f"run at the same time, to share the machine's load. {processor()}, "
        f"{time.strftime('%Y-%m-%d')}."
    )
    report = Report()
    header = ["", "CPU time (s)", "Ratio", "Size of `keyhost` (MB)"]
    report.section("`make install`", caption, header, rows)
    page.write_text(with_section(page, "installation", report.sections[0]))


if __name__ == "__main__":
    main()
