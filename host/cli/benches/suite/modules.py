"""`keyhost status` and `keyhost rekey` on many modules with a slow backend."""

from dataclasses import replace
from pathlib import Path
from statistics import median

import backend
from backend import Backend
from context import MB, Context
from measure import Command
from setups import MODULE, Setup, encrypt, plain_state

LATENCY_MS = 100
# keyhost's default for `--jobs`.
JOBS = 8


def repository(context: Context, server: Backend, setup: Setup, count: int) -> Path:
    """Create modules that are not initialized, and put their states into the backend."""
    root, state, states = context.directory(setup.files), plain_state(context), []
    for number in range(count):
        name = f"{root.name}-{number}"
        (root / name).mkdir()
        (root / name / "main.tf").write_text(MODULE + server.block(name))
        states.append(server.states / name)
        states[-1].write_text(state)
    if setup.files:
        encrypt(root, setup, states)
    return root


def in_each_module(root: Path, arguments: str) -> Command:
    return Command(root, ["sh", "-c", f"ls | xargs -P {JOBS} -I DIR tofu -chdir=DIR {arguments}"])


def commands(root: Path, setup: Setup) -> dict[str, Command]:
    status = Command(root, ["keyhost", "status", "--check"], setup.environment, watch_memory=True)
    return {
        "`keyhost status`": status,
        "`keyhost rekey`": replace(status, words=["keyhost", "rekey"]),
    }


def compare(context: Context, setup: Setup) -> None:
    few, many = (2, 4) if context.smoke else (50, 500)
    with backend.serve(context, LATENCY_MS) as server:
        plain = repository(context, server, Setup(), few)
        in_each_module(plain, "init").run()
        baseline = {f"`tofu state pull`, {JOBS} at a time": in_each_module(plain, "state pull")}
        small = commands(repository(context, server, setup, few), setup)
        results = context.measure(baseline | small, seconds=80)
        large = commands(repository(context, server, setup, many), setup)
        large_results = {name: [command.run()] for name, command in large.items()}
    caption = (
        f"The http backend delays each request by {LATENCY_MS} ms. In the `tofu` row, the modules "
        "are initialized and the states are unencrypted. In the keyhost rows, the modules are not "
        "initialized, and the states are encrypted with a team key that an SSH key unlocks."
    )
    context.report.comparison(f"{few} modules", caption, results)
    rows = [
        [
            f"{name}, {count} modules",
            f"{median(sample.ms for sample in samples[name]) / count:.0f}",
            f"{max(sample.peak_bytes for sample in samples[name]) / MB:.0f}",
        ]
        for name in small
        for count, samples in [(few, results), (many, large_results)]
    ]
    caption = (
        f"The setup is the same as above, but the commands on {many} modules run only once. "
        "The memory column does not include `tofu`."
    )
    header = ["", "Time per module (ms)", "Peak memory (MB)"]
    context.report.section(f"{many} modules", caption, header, rows)
