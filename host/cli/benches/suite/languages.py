"""The cost of the pbkdf2 provider in each guest language."""

import hashlib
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


def needs(context: Context, component: Path, limit: str) -> int:
    """Return what the compliance check of a limit measures for a component."""
    options = ["--suite", f"limits/{limit}", "--format", "json"]
    check = Command(context.home, ["keyhost", "compliance", component, *options])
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


def selected(context: Context) -> list[str]:
    """A debug build needs minutes to compile the larger components."""
    return ["Rust", "C"] if context.smoke else list(COMPONENTS)


def first_starts(context: Context, guests: Path, go_client: Path) -> None:
    components = {language: guests / COMPONENTS[language] for language in selected(context)}
    if not context.smoke:
        components["Go with `net/http`"] = go_client

    rows = []
    for language, component in components.items():
        cache = context.directory({})
        words = ["keyhost", "inspect", str(component)]
        inspect = Command(context.home, words, {"KEYHOST_CACHE_DIR": str(cache)})
        clear = partial(shutil.rmtree, cache, ignore_errors=True)
        rows.append(first_start(context, language, replace(inspect, prepare=clear)))
    caption = (
        "The keyhost column times `keyhost inspect` on a PBKDF2 provider in each language, and on the "
        f"Go provider above, with an empty compile cache. The Wasmtime column times PyPI's `wasmtime` {version('wasmtime')} "
        "as it compiles the same file with the same settings."
    )
    header = ["", "keyhost (ms)", "Wasmtime (ms)", "Ratio", "Rounds"]
    context.report.section("First start", caption, header, rows)


def later_start(context: Context, language: str, component: Path) -> list[str]:
    """Return a row that compares a cached start with the least that checking a pin can cost."""
    pin = hashlib.sha256(component.read_bytes()).hexdigest()
    directory = context.configured(f'component "pbkdf2" {{\npath = "{component}"\nsha256 = "{pin}"\n}}\n')
    inspect = Command(directory, ["keyhost", "inspect", "pbkdf2"])
    # This also fills the cache.
    if pin not in inspect.run().output:
        raise SystemExit(f"error: keyhost did not load {component.name}")

    peer = Command(directory, ["openssl", "dgst", "-sha256", component])
    results = context.measure({"own": inspect, "peer": peer}, seconds=5)
    return [
        language,
        f"{component.stat().st_size / 1024:,.0f}",
        spread([sample.ms for sample in results["own"]], 1),
        spread([sample.ms for sample in results["peer"]], 1),
        spread(ratios(results["own"], results["peer"]), 2),
        str(len(results["own"])),
        f"{needs(context, component, 'memory') / 1024:,.0f}",
        f"{needs(context, component, 'fuel'):,}",
    ]


def later_starts(context: Context, guests: Path) -> None:
    rows = [later_start(context, language, guests / COMPONENTS[language]) for language in selected(context)]
    caption = (
        "This times `keyhost inspect` on a pinned PBKDF2 provider that is already in the cache, and "
        "`openssl dgst -sha256` on the same file. The last two columns show what the component needs, "
        "as measured by `keyhost compliance --suite limits`. Fuel is Wasmtime's count of instructions."
    )
    header = ["", "Size (KiB)", "keyhost (ms)", "OpenSSL (ms)", "Ratio", "Rounds", "Memory (KiB)", "Fuel"]
    context.report.section("Later starts", caption, header, rows)
