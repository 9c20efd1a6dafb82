"""Splits a page into the steps of its examples, and checks their results. See manual-support.sh."""

import re
import shlex
import sys
from pathlib import Path


def steps(page, heading):
    """Yields each command of a section, with the lines that the page shows below it."""
    level = None if heading else 0
    prose, block, language = "", None, None
    for line in page.splitlines():
        if block is None and line.startswith("```"):
            block, language = [], line[3:]
        elif block is None:
            title = re.fullmatch(r"(#+) (.*)", line)
            if title and level is not None and len(title[1]) <= level:
                return
            if title and title[2] == heading:
                level = len(title[1])
            prose += " " + line
        elif line != "```":
            block.append(line)
        else:
            if level is not None:
                yield from steps_of_block(prose, language, block)
            prose, block = "", None


def steps_of_block(prose, language, block):
    if files := re.findall(r"[Ss]ave this as `([^`]+)`", prose):
        path, text = shlex.quote(files[-1]), shlex.quote("\n".join(block))
        yield f"mkdir -p \"$(dirname {path})\" && printf '%s\\n' {text} > {path}", []
    elif language == "console":
        for step in re.split(r"^\$ ", "\n".join(block), flags=re.MULTILINE)[1:]:
            command, *shown = re.split(r"(?<!\\)\n", step)
            yield command, [line for line in shown if line.strip()]


def split(directory, heading):
    found = list(steps(sys.stdin.read(), heading))
    if not found:
        sys.exit(f"no examples in the section {heading!r}")
    for number, (command, shown) in enumerate(found):
        Path(directory, f"{number:03}.sh").write_text(command + "\n")
        Path(directory, f"{number:03}.shown").write_text("\n".join(shown))


def check(step, status):
    step = Path(step)
    shown = step.with_suffix(".shown").read_text().splitlines()
    output = step.with_suffix(".output").read_text(errors="replace")
    shows_difference = step.read_text().startswith("diff ") and bool(shown)
    must_fail = shows_difference or any(line.startswith("error:") for line in shown)
    if (status != "0") != must_fail:
        sys.exit(f"exit code {status}: {step.read_text()}{output}")
    remaining = iter(output.splitlines())
    for line in shown:
        pattern = ".*".join(map(re.escape, line.rstrip().split("…")))
        if line.strip() != "…" and not any(re.fullmatch(pattern, it.rstrip()) for it in remaining):
            sys.exit(f"missing: {line}\nfrom: {step.read_text()}{output}")


if __name__ == "__main__":
    {"split": split, "check": check}[sys.argv[1]](*sys.argv[2:])
