"""Measures `make install` at HEAD. Use `make bench-install`."""

import os
import shutil
import time

from context import REPOSITORY
from measure import Command
from report import Report, processor, with_section

# The other benchmarks measure the programs that stay here.
CLONE = REPOSITORY / "target/bench-install"


def main() -> None:
    page = REPOSITORY / "docs/benchmarks.md"
    with_section(page, "installation", "")
    shutil.rmtree(CLONE, ignore_errors=True)
    os.environ.pop("MAKEFLAGS", None)
    Command(REPOSITORY, ["git", "clone", ".", CLONE]).run()
    Command(CLONE, ["cargo", "fetch", "--locked", "--target", "host-tuple"]).run()
    # The user's settings could point to compiled dependencies.
    target = str(CLONE / "target")
    settings = {"CARGO_TARGET_DIR": target, "CARGO_BUILD_BUILD_DIR": target, "RUSTC_WRAPPER": ""}
    sample = Command(CLONE, ["make", "install", f"PREFIX={CLONE}/installed"], settings).run()
    caption = (
        "Both programs are built once in a fresh clone, after its crates are downloaded. "
        f"{processor()}, {time.strftime('%Y-%m-%d')}."
    )
    row = ["`make install`", f"{sample.cpu_ms / 60_000:.1f}", f"{sample.peak_bytes / 10**9:.1f}"]
    report = Report()
    report.section("Building", caption, ["", "CPU time (minutes)", "Largest process (GB)"], [row])
    page.write_text(with_section(page, "installation", report.sections[0]))


if __name__ == "__main__":
    main()
