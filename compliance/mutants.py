"""Measures the compliance suite with mutants of the Rust guests and templates.

Run it with `make mutants`. cargo-mutants only lists the mutants. Each is built as a component in a
copy of the sources, and tested with the guest's own case file and with its main block alone.
"""

import argparse
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import time
import tomllib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parent.parent
SOURCES = ROOT / "guest-providers"
EXPLANATIONS = ROOT / "compliance/mutants.toml"
WORK = ROOT / "target/mutants"
TEMPLATES = ["key-provider", "kms-v2", "credentials-helper", "ephemeral-resource"]
# Only the bundled azure_vault and gcp_kms may use their clouds' credentials.
# The behaviour of http_kms is in its blocks, which the examples of key services test.
EXCLUDED = {"sdk", "faulty", "azure_vault", "gcp_kms", "http_kms"}
# The case files of the OpenBao guests expect this token and entry.
ROOT_TOKEN = "root-token-for-tests"
ENTRY = ["-mount=secret", "terraform/registry.example.com", "token=example-token"]
MAIN_TABLES = {"declared", "keys", "provide", "helper", "ephemeral"}
# From the main block alone, the suite finds no second value for these, and asks for a declaration.
SINGLE_VALUES = {"oci_kms": ["encryption_algorithm", "key_version_id"]}
TIMEOUT_SECONDS = 120
BUILD_ENVIRONMENT = {
    "CARGO_TARGET_DIR": str(WORK / "build"),
    "CARGO_BUILD_BUILD_DIR": str(WORK / "build"),
    "CARGO_PROFILE_RELEASE_INCREMENTAL": "true",
    "CARGO_PROFILE_RELEASE_CODEGEN_UNITS": "64",
    # With the same profile, the guests and templates share one build of their dependencies.
    "CARGO_PROFILE_RELEASE_STRIP": "symbols",
}


class Result(NamedTuple):
    """A mutant, and the checks that it fails with each case file."""

    name: str
    own: list[str]
    one_block: list[str]


class Measurement(NamedTuple):
    results: list[Result]
    not_compiling: int


def run(*command: str | Path, directory: Path = ROOT) -> str:
    process = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    if process.returncode != 0:
        sys.exit(f"error: failed to run {' '.join(map(str, command))}\n{process.stderr}")
    return process.stdout


def copy_sources(keyhost: Path) -> dict[str, Path]:
    """Returns the directory of each guest and template in a new copy."""
    copy = WORK / "sources"
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(SOURCES, copy, ignore=shutil.ignore_patterns("target", "templates", "pbkdf2-*"))
    guests = {path.parent.name: path.parent for path in sorted(copy.glob("*/Cargo.toml"))}
    for kind in TEMPLATES:
        name = f"template-{kind}"
        guests[name] = copy / name
        run(keyhost, "new", name, "--language", "rust", "--kind", kind, "--directory", guests[name])
        shutil.copy(SOURCES / "Cargo.lock", guests[name])
    return {name: directory for name, directory in guests.items() if name not in EXCLUDED}


def one_block(guest: str, cases: str) -> str:
    """Reduces a case file to its main case. The first two exchanges must be that block's."""
    kept, exchanges = [], 0
    for table in re.split(r"^(?=\[)", cases, flags=re.MULTILINE):
        header = re.match(r"\[+(\w+)", table)
        name = header[1] if header else None
        exchanges += name == "exchange"
        if name is None or name in MAIN_TABLES or (name == "exchange" and exchanges <= 2):
            kept.append(table)
        if name == "declared" and guest in SINGLE_VALUES:
            kept.append(f"single_value = {json.dumps(SINGLE_VALUES[guest])}\n\n")
    return "".join(kept)


def mutate(source: str, mutant: dict[str, Any]) -> str:
    lines = source.splitlines(keepends=True)
    start, end = (
        sum(map(len, lines[: position["line"] - 1])) + position["column"] - 1
        for position in (mutant["span"]["start"], mutant["span"]["end"])
    )
    return f"{source[:start]}{mutant['replacement']}{source[end:]}"


def build(keyhost: Path, directory: Path, component: Path) -> str | None:
    """Returns the compiler's errors, if there are any."""
    # The templates' script selects the toolchain, and builds the package in the current directory.
    command = ["sh", str(SOURCES / "templates/rust/common/keyhost-sdk/build.sh")]
    environment = os.environ | BUILD_ENVIRONMENT
    process = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    if process.returncode != 0:
        # Another failure, such as a full disk, must not count as a mutant that does not compile.
        if not re.search(r"could not compile .* due to \d+ previous error", process.stderr):
            sys.exit(f"error: failed to build {directory.name}\n{process.stderr}")
        return process.stderr
    library = tomllib.loads((directory / "Cargo.toml").read_text())["lib"]["name"]
    module = WORK / f"build/wasm32-unknown-unknown/release/{library}.wasm"
    run(keyhost, "componentize", "--output", component, module)
    return None


@contextmanager
def service(guest: str) -> Iterator[list[str]]:
    """Runs the server that a guest needs, if any. Yields the options that connect the suite to it."""
    if not guest.startswith("openbao-"):
        yield []
        return
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    environment = {"PATH": os.environ["PATH"], "BAO_ADDR": f"http://{address}", "BAO_TOKEN": ROOT_TOKEN}
    options = ["-dev", "-dev-no-store-token", f"-dev-root-token-id={ROOT_TOKEN}", f"-dev-listen-address={address}"]
    put, deadline = ["bao", "kv", "put", *ENTRY], time.monotonic() + TIMEOUT_SECONDS
    with (
        (WORK / "openbao.log").open("w") as log,
        subprocess.Popen(["bao", "server", *options], env=environment, stdout=log, stderr=log) as server,
    ):
        try:
            while subprocess.run(put, env=environment, capture_output=True, check=False).returncode != 0:
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"error: OpenBao did not start\nhelp: see {log.name}")
                time.sleep(0.2)
            yield ["--grant=secrets", f"--mock={address}"]
        finally:
            server.terminate()


def test(keyhost: Path, component: Path, cases: str, options: list[str]) -> tuple[list[str], list[str]]:
    """Returns the checks that failed and the suites that ran."""
    command = [str(keyhost), "compliance", str(component), "--strict", "--format", "json"]
    command += ["--cases", str(component.with_name(f"{cases}.toml")), "--cache-dir", str(WORK / "cache")]
    command += options
    try:
        process = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        return ["timeout"], []
    if not process.stdout:
        sys.exit(f"error: failed to test {component}\n{process.stderr}")
    component.with_suffix(f".{cases}.json").write_text(process.stdout)
    report = json.loads(process.stdout)["components"][0]
    checks = report.get("checks", [])
    failed = [check["id"] for check in checks if check["outcome"] in ("failed", "warning")]
    # A component also fails if the host does not load it, or if a whole suite has to be skipped.
    failed = [] if report["passed"] else failed or ["not tested"]
    return failed, sorted({check["suite"] for check in checks})


def measure(keyhost: Path, directory: Path, jobs: int, options: list[str]) -> Measurement:
    guest = directory.name
    output = WORK / "components" / guest
    shutil.rmtree(output, ignore_errors=True)
    output.mkdir(parents=True)
    cases = (directory / f"{guest}.compliance.toml").read_text()
    (output / "own.toml").write_text(cases)
    (output / "one-block.toml").write_text(one_block(guest, cases))

    # Cargo would otherwise reuse the last mutant of an earlier run, because the copy is older.
    (directory / "src/lib.rs").touch()
    original = output / "original.wasm"
    if errors := build(keyhost, directory, original):
        sys.exit(f"error: failed to build {guest}\n{errors}")
    failed, suites = test(keyhost, original, "own", options)
    fewer = options + [f"--suite={suite}" for suite in suites if suite != "completeness"]
    if failed := failed or test(keyhost, original, "one-block", fewer)[0]:
        sys.exit(f"error: {guest} fails {', '.join(failed)} without a mutation\nhelp: see the reports in {output}")

    def result(name: str, component: Path) -> Result:
        own = test(keyhost, component, "own", options)[0]
        return Result(name, own, test(keyhost, component, "one-block", fewer)[0])

    mutants = json.loads(run("cargo", "mutants", "--list", "--json", "--no-shuffle", directory=directory))
    print(f"{guest}: {len(mutants)} mutants", file=sys.stderr)
    pending = []
    with ThreadPoolExecutor(jobs) as pool:
        for number, mutant in enumerate(mutants):
            # The path is relative to the workspace, of which the guest may be a member.
            name = mutant["name"].removeprefix(f"{guest}/")
            file = directory / mutant["file"].removeprefix(f"{guest}/")
            component = output / f"{number:03}.wasm"
            source = file.read_text()
            file.write_text(mutate(source, mutant))
            errors = build(keyhost, directory, component)
            file.write_text(source)
            if not errors:
                component.with_suffix(".diff").write_text(f"{name}\n{mutant['diff']}")
                pending.append(pool.submit(result, name, component))
    return Measurement([future.result() for future in pending], len(mutants) - len(pending))


def row(title: str, measurements: list[Measurement]) -> str:
    results = [result for measurement in measurements for result in measurement.results]
    caught = [sum(bool(result.own) for result in results), sum(bool(result.one_block) for result in results)]
    shares = " | ".join(f"{count} ({count / max(len(results), 1):.0%})" for count in caught)
    not_compiling = sum(measurement.not_compiling for measurement in measurements)
    return f"| {title} | {len(results)} | {shares} | {not_compiling} |"


def print_report(measurements: dict[str, Measurement]) -> None:
    print("| Guest | Mutants built | Caught with own cases | Caught with one block | Did not compile |")
    print("|---|--:|--:|--:|--:|")
    for guest, measurement in measurements.items():
        print(row(f"`{guest}`", [measurement]))
    print(row("Total", list(measurements.values())))
    results = [(guest, result) for guest, measurement in measurements.items() for result in measurement.results]
    for title, selected in {
        "Survivors with own cases": [not result.own for _, result in results],
        "Other survivors with one block": [bool(result.own) and not result.one_block for _, result in results],
        "Counted as caught after a timeout": ["timeout" in result.own + result.one_block for _, result in results],
    }.items():
        if any(selected):
            print(f"\n{title}:\n")
        for (guest, result), is_selected in zip(results, selected, strict=True):
            if is_selected:
                print(f"- {guest}: `{result.name}`")


def compare_explanations(measurements: dict[str, Measurement], guests: list[str]) -> list[str]:
    """Returns the unexplained survivors and stale explanations of the guests in mutants.toml."""
    problems = []
    for guest, explained in tomllib.loads(EXPLANATIONS.read_text()).items():
        if guest not in guests:
            problems.append(f"{guest}: no such guest")
        elif guest in measurements:
            survivors = {result.name for result in measurements[guest].results if not result.own}
            problems += [f"{guest}: unexplained survivor: {name}" for name in sorted(survivors - explained.keys())]
            problems += [f"{guest}: stale explanation: {name}" for name in sorted(explained.keys() - survivors)]
    return problems


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("guests", nargs="*", help="such as hkdf or template-kms-v2 (default: all)")
    parser.add_argument("--keyhost", default=str(ROOT / "target/debug/keyhost"), help="the program to measure")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="mutants to test in parallel")
    arguments = parser.parse_args()
    program = shutil.which(arguments.keyhost) or sys.exit(f"error: {arguments.keyhost} is not a program")
    keyhost = Path(program).absolute()

    guests = copy_sources(keyhost)
    if unknown := [name for name in arguments.guests if name not in guests]:
        sys.exit(f"error: unknown guest {', '.join(unknown)}\nhelp: choose from {', '.join(guests)}")
    # The cache only saves compiling each mutant twice.
    shutil.rmtree(WORK / "cache", ignore_errors=True)
    measurements = {}
    for name in arguments.guests or guests:
        with service(name) as options:
            measurements[name] = measure(keyhost, guests[name], arguments.jobs, options)
    print_report(measurements)
    if problems := compare_explanations(measurements, list(guests)):
        causes = "".join(f"  {problem}\n" for problem in problems)
        sys.exit(
            f"error: the survivors differ from {EXPLANATIONS.relative_to(ROOT)}\n{causes}"
            "help: add a case that catches each new survivor or explain it, and remove stale explanations"
        )


if __name__ == "__main__":
    main()
