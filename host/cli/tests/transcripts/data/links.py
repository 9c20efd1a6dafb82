"""Prints the relative links in Markdown files whose file or heading does not exist.

With `--source`, it checks the paths such as docs/PAGE.md#HEADING in any files instead.
"""

import re
import sys
from collections import Counter
from pathlib import Path
from urllib.parse import unquote, urlsplit


def prose(page):
    return re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text(encoding="utf-8"))


def anchors(page):
    """The IDs that GitHub gives to a page's headings."""
    seen = Counter()
    for heading in re.findall(r"(?m)^#+ +(.*)", prose(page)):
        slug = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
        yield f"{slug}-{seen[slug]}" if seen[slug] else slug
        seen[slug] += 1


is_source = sys.argv[1] == "--source"
for page in map(Path, sys.argv[1 + is_source :]):
    if is_source:
        base, links = Path(), re.findall(r"(?<![\w/])docs/[a-z/-]+\.md(?:#[\w-]+)?", page.read_text(encoding="utf-8"))
    else:
        base, links = page.parent, re.findall(r'(?:\]\(|src="|href=")([^\s)"]+)', prose(page))
    for link in links:
        url = urlsplit(link)
        if url.scheme:
            continue
        target = base / unquote(url.path) if url.path else page
        if not target.exists():
            print(f"{page}: no such file: {link}")
        elif url.fragment and url.fragment not in anchors(target):
            print(f"{page}: no such heading: {link}")
