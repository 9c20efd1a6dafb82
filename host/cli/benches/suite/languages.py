"""The cost of the pbkdf2 provider in each guest language."""

import json
import shutil
import sys
from dataclasses import replace
from functools import partial
from importlib.metadata import version
from pathlib import Path

from context import Context
from measure import Command, ratios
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


def first_start(context: Context, language: str, cold: Command) -> list[str]:
    """Return a row that compares a start on an empty cache with Wasmtime's own compiler."""
    script = Path(__file__).with_name("peer_compile.py")
    peer = Command(context.home, [sys.executable, script, cold.words[-1]])
    # Single compilations vary by a third, so the ratio needs many rounds.
    seconds = {"JavaScript": 45, "Go": 25}.get(language, 5)
    results = context.measure({"own": cold, "peer": peer}, seconds, is_headline=True)
    compiled = [replace(sample, ms=float(sample.output)) for sample in results["peer"]]
    return [
        language,
        spread([sample.ms for sample in results["own"]], 0),
        spread([sample.ms for sample in compiled], 0),
        spread(ratios(results["own"], compiled), 2),
        str(len(compiled)),
    ]


def compare(context: Context, guests: Path) -> None:
    warm, rows = {}, []
    # A debug build needs minutes to compile the larger components.
    for language in ["Rust", "C"] if context.smoke else list(COMPONENTS):
        cache = context.directory({})
        words = ["keyhost", "inspect", str(guests / COMPONENTS[language])]
        warm[language] = Command(context.home, words, {"KEYHOST_CACHE_DIR": str(cache)})
        clear = partial(shutil.rmtree, cache, ignore_errors=True)
        rows.append(first_start(context, language, replace(warm[language], prepare=clear)))
    caption = (
        "The keyhost column times `keyhost inspect` on a PBKDF2 provider in each language, with an "
        f"empty compile cache. The Wasmtime column times PyPI's `wasmtime` {version('wasmtime')} "
        "as it compiles the same file with the same settings."
    )
    header = ["", "keyhost (ms)", "Wasmtime (ms)", "Ratio", "Rounds"]
    context.report.section("First start", caption, header, rows)

    later = context.measure(warm, seconds=3)
    rows = [
        [
            language,
            f"{(guests / COMPONENTS[language]).stat().st_size / 1024:,.0f}",
            spread([sample.ms for sample in later[language]], 1),
            f"{needs(command, 'memory') / 1024:,.0f}",
            f"{needs(command, 'fuel'):,}",
        ]
        for language, command in warm.items()
    ]
    caption = (
        "This times `keyhost inspect` when the component is already in the cache. The last two "
        "columns show what the component needs, as measured by `keyhost compliance --suite limits`. "
        f"Fuel is Wasmtime's count of instructions. Rounds: {len(later['Rust'])}."
    )
    header = ["", "Size (KiB)", "Time (ms)", "Memory (KiB)", "Fuel"]
    context.report.section("Later starts", caption, header, rows)
