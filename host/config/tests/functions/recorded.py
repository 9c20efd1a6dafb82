#!/usr/bin/env python3
"""Rewrites the results in recorded.txt with those of `tofu console`. Add a case without a result."""

import base64
import pathlib
import shutil
import subprocess
import tempfile

here = pathlib.Path(__file__).parent
lines = [line.rsplit("  => ", 1)[0] for line in (here / "recorded.txt").read_text().splitlines()]
cases = [line for line in lines if line and not line.startswith("#")]
calls = "".join(f'try(jsonencode({case.removeprefix("refused ")}), "error"),\n' for case in cases)
with tempfile.TemporaryDirectory() as module:
    shutil.copy(here / "data.bin", module)
    pathlib.Path(module, "main.tf").write_text(f"locals {{\nall = [\n{calls}]\n}}\n")
    printed = subprocess.check_output(
        ["tofu", "console"], cwd=module, input=b'base64encode(join("\\n", local.all))\n'
    )
results = dict(zip(cases, base64.b64decode(printed.split(b'"')[-2]).decode().split("\n"), strict=True))
(here / "recorded.txt").write_text(
    "".join(f"{line}  => {results[line]}\n" if line in results else f"{line}\n" for line in lines)
)
