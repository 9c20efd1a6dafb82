"""The cost of the pbkdf2 provider in each guest language."""

import json
import shutil
from dataclasses import replace
from functools import partial
from pathlib import Path

from context import Context
from measure import Command
from report import spread

COMPONENTS = {
    "Rust": "pbkdf2.wasm",
    "C": "pbkdf2-c.wasm",
    "Go": "pbkdf2-go.wasm",
    "JavaScript": "pbkdf2-javascript.wasm",
    "Python": "pbkdf2-python.wasm",
}


def needs(inspect: Command, limit: str) -> int:
    """Return what the compliance check of a limit measures for the same component."""
    options = ["--suite", f"limits/{limit}", "--format", "json"]
    check = replace(inspect, words=["keyhost", "compliance", inspect.words[-1], *options])
    report = json.loads(check.run().output)
    return int(report["components"][0]["checks"][0]["detail"].split()[0])


def compare(context: Context, guests: Path) -> None:
    warm, cold = {}, {}
    # A debug build needs minutes to compile the larger components.
    for language in ["Rust", "C"] if context.smoke else list(COMPONENTS):
        cache = context.directory({})
        words = ["keyhost", "inspect", str(guests / COMPONENTS[language])]
        warm[language] = Command(context.home, words, {"KEYHOST_CACHE_DIR": str(cache)})
        clear = partial(shutil.rmtree, cache, ignore_errors=True)
        cold[language] = replace(warm[language], prepare=clear)
    first, later = context.measure(cold, seconds=30), context.measure(warm, seconds=3)
    rows = [
        [
            language,
            f"{(guests / COMPONENTS[language]).stat().st_size / 1024:,.0f}",
            spread([sample.ms for sample in first[language]], 0),
            spread([sample.ms for sample in later[language]], 1),
            f"{needs(command, 'memory') / 1024:,.0f}",
            f"{needs(command, 'fuel'):,}",
        ]
        for language, command in warm.items()
    ]
    caption = (
        "`keyhost inspect` of the pbkdf2 provider, with an empty and a filled compile cache. "
        "Memory and fuel are from the `limits` compliance suite. "
        f"Rounds: {len(first['Rust'])} and {len(later['Rust'])}."
    )
    header = ["", "Size (KiB)", "First start (ms)", "Later start (ms)", "Memory (KiB)", "Fuel"]
    context.report.section("Guest languages", caption, header, rows)
