"""Draws a transcript as a terminal: its commands, and what they print.

Usage: picture.py TRANSCRIPT OUTPUT

Only the blocks below a line `<!-- picture: CAPTION -->` are drawn, each under its caption. Nothing is
run here: the tests check that the transcript is what keyhost prints.
"""

import re
import sys
from collections.abc import Iterator
from html import escape
from pathlib import Path

CHARACTER_WIDTH, LINE_HEIGHT, FONT_SIZE, MARGIN = 7.9, 19, 13, 18
MARKED_BLOCK = re.compile(r"^<!-- picture: (.*) -->\n+((?: {4}.*\n)+)", re.MULTILINE)
EXIT_STATUS = re.compile(r"\[\d+\]")
STYLE = """
  text { font: 13px ui-monospace, SFMono-Regular, Menlo, "DejaVu Sans Mono", monospace; white-space: pre; fill: #aab4c0 }
  .caption { fill: #79c0ff }
  .typed { fill: #f0f6fc; font-weight: 600 }
  .prompt { fill: #56d364 }
  .error { fill: #ff7b72; font-weight: 600 }
"""


def screen(transcript: str) -> Iterator[str]:
    """The lines of the terminal, with an empty one between the blocks."""
    for number, (caption, block) in enumerate(MARKED_BLOCK.findall(transcript)):
        if number > 0:
            yield ""
        yield f"# {caption}"
        for indented in block.splitlines():
            line = indented.removeprefix("    ")
            if line.endswith((" (glob)", " (re)")):
                raise SystemExit(f"error: the picture shows real output, but this line is a pattern: {line}")
            if not EXIT_STATUS.fullmatch(line):
                yield line


def span(style: str, text: str) -> str:
    return f'<tspan class="{style}">{escape(text, quote=False)}</tspan>'


def coloured(line: str) -> str:
    if line.startswith("# "):
        return span("caption", line)
    if line.startswith("$ "):
        return span("prompt", "$") + span("typed", line.removeprefix("$"))
    if line.startswith("error:"):
        return span("error", line)
    return escape(line, quote=False)


def picture(transcript: str) -> str:
    lines = list(screen(transcript))
    width = round(2 * MARGIN + CHARACTER_WIDTH * max(map(len, lines)))
    height = 2 * MARGIN + LINE_HEIGHT * len(lines)
    # Without `xml:space`, a viewer collapses the spaces that align a table's columns.
    rows = [
        f'  <text x="{MARGIN}" y="{MARGIN + row * LINE_HEIGHT + FONT_SIZE}" xml:space="preserve">{coloured(line)}</text>'
        for row, line in enumerate(lines)
        if line
    ]
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}">',
        f"  <style>{STYLE}  </style>",
        f'  <rect x=".5" y=".5" width="{width - 1}" height="{height - 1}" rx="8" fill="#161b22" stroke="#3d444d"/>',
        *rows,
        "</svg>\n",
    ])


if __name__ == "__main__":
    source, output = map(Path, sys.argv[1:])
    output.write_text(picture(source.read_text(encoding="utf-8")), encoding="utf-8")
