"""The `keyhost state` commands, on many files and on large ones."""

import json
from pathlib import Path
from statistics import median

from context import STATIC_KEY, Context, encryption
from measure import Command, ratios
from report import spread

MB = 10**6
STATE = ["keyhost", "state"]


def write_state(path: Path, size: int) -> None:
    """Write in pieces, because Linux counts a parent's peak memory toward its children's."""
    attributes = {f"attribute_{number}": f"value of {number}" for number in range(30)}
    resource = {"mode": "managed", "type": "example", "instances": [{"attributes": attributes}]}
    with path.open("w") as file:
        written = file.write('{"version":4,"terraform_version":"1.11.5","serial":1,')
        written += file.write('"lineage":"benchmark","outputs":{},"resources":[')
        while written < size:
            written += file.write(json.dumps(resource | {"name": f"r{written}"}) + ",")
        file.write(json.dumps(resource | {"name": "last"}) + "]}\n")


def many(context: Context) -> None:
    count = 6 if context.smoke else 16
    directory = context.configured(context.pbkdf2())
    files = [f"{number}.tfstate" for number in range(count)]
    for name in files:
        write_state(directory / name, 10_000)
    Command(directory, [*STATE, "encrypt", "--in-place", *files]).run()
    baseline, verify = f"{count} OpenSSL derivations in sequence", "`state verify`"
    script = " && ".join([" ".join(context.openssl())] * count)
    commands = {
        baseline: Command(directory, ["sh", "-c", script]),
        verify: Command(directory, [*STATE, "verify", *files]),
        "`state rotate` (two keys per file)": Command(directory, [*STATE, "rotate", *files]),
    }
    results = context.measure(commands, seconds=35)
    context.report.comparison(f"{count} state files", "Each has its own salt.", results)
    name = f"{verify} of {count} files ÷ {count} OpenSSL derivations"
    context.report.target(name, ratios(results[verify], results[baseline]), 0.22)


def large(context: Context) -> None:
    small, big = (1, 10) if context.smoke else (10, 100)
    operations = {
        "encrypt": ["plain", "--output", "encrypted.out"],
        "decrypt": ["encrypted", "--output", "plain.out"],
        "verify": ["encrypted"],
        "rotate": ["encrypted"],
    }
    commands, limits = {}, {}
    for size in (small, big):
        directory = context.configured(encryption("static", STATIC_KEY))
        write_state(directory / "plain", size * MB)
        Command(directory, [*STATE, "encrypt", "plain", "--output", "encrypted"]).run()
        for operation, arguments in operations.items():
            name = f"`{operation}`, {size} MB"
            commands[name] = Command(directory, [*STATE, operation, *arguments])
            limits[name] = 2 * (directory / arguments[0]).stat().st_size + 32 * MB
    results = context.measure(commands, seconds=15)
    peaks = {name: max(sample.peak_bytes for sample in results[name]) for name in results}
    rows = [
        [
            name,
            spread([sample.ms for sample in samples], 0),
            f"{peaks[name] / MB:.0f}",
            f"{limits[name] / MB:.0f}",
        ]
        for name, samples in results.items()
    ]
    growth = [
        ratios(results[f"`{operation}`, {big} MB"], results[f"`{operation}`, {small} MB"])
        for operation in operations
    ]
    caption = (
        "`keyhost state` with a fixed key. Sizes are those of the plaintext, and the memory limit "
        f"is twice the input file plus 32 MB. Rounds: {len(growth[0])}."
    )
    report = context.report
    report.section(
        "Large states", caption, ["", "Time (ms)", "Peak memory (MB)", "Limit (MB)"], rows
    )
    # Linear growth, with a fifth to spare for processor caches and noise.
    name = f"Time for {big} MB ÷ {small} MB, worst command"
    report.target(name, max(growth, key=median), 1.2 * big / small, digits=1)
    share = max(peaks[name] / limits[name] for name in peaks)
    report.target("Peak memory ÷ its limit, worst command", [share], 1, digits=2)
