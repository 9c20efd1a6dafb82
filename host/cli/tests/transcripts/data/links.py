"""Prints the relative links in Markdown files whose file or heading does not exist."""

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


for page in map(Path, sys.argv[1:]):
    for link in re.findall(r'(?:\]\(|src="|href=")([^\s)"]+)', prose(page)):
        url = urlsplit(link)
        if url.scheme:
            continue
        target = page.parent / unquote(url.path) if url.path else page
        if not target.exists():
            print(f"{page}: no such file: {link}")
        elif url.fragment and url.fragment not in anchors(target):
            print(f"{page}: no such heading: {link}")
