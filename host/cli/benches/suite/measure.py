"""Times whole processes in interleaved rounds."""

import os
import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

MINIMUM_ROUNDS = 3
# For the chart, and the other figures that readers compare first.
HEADLINE_ROUNDS = 5
MAXIMUM_ROUNDS = 51


@dataclass(frozen=True)
class Sample:
    """One run. CPU time includes child processes."""

    ms: float
    cpu_ms: float
    peak_bytes: int
    output: str


Results = dict[str, list[Sample]]


@dataclass(frozen=True)
class Command:
    """A command line. `prepare` runs before each sample and is not timed.

    The peak memory is that of the largest process. With `watch_memory`, it is that of the first.
    """

    directory: Path
    words: Sequence[str | Path]
    environment: dict[str, str] = field(default_factory=dict)
    stdin: str | Path = os.devnull
    prepare: Callable[[], object] = lambda: None
    stdout: str | None = None
    watch_memory: bool = False

    def run(self) -> Sample:
        """Run once. A failure ends the benchmark, because its time would mean nothing."""
        self.prepare()
        environment = os.environ | self.environment
        with (
            open(self.stdin) as stdin,
            open(self.stdout, "w+") if self.stdout else tempfile.TemporaryFile("w+") as stdout,
            tempfile.TemporaryFile("w+") as stderr,
        ):
            start = time.perf_counter()
            process = subprocess.Popen(
                self.words,
                cwd=self.directory,
                env=environment,
                stdin=stdin,
                stdout=stdout,
                stderr=stderr,
            )
            own_peak = watch_peak(process.pid) if self.watch_memory else None
            _, status, usage = os.wait4(process.pid, 0)
            elapsed = time.perf_counter() - start
            process.returncode = os.waitstatus_to_exitcode(status)
            stdout.seek(0)
            stderr.seek(0)
            if process.returncode != 0:
                line = " ".join(map(str, self.words))
                raise SystemExit(
                    f"{stdout.read()}{stderr.read()}"
                    f"error: `{line}` exited with {process.returncode} in {self.directory.name}"
                )
            cpu = usage.ru_utime + usage.ru_stime
            peak = 1024 * (own_peak or usage.ru_maxrss)
            return Sample(1000 * elapsed, 1000 * cpu, peak, stdout.read())


def watch_peak(pid: int) -> int:
    """Wait until a child exits, and return its peak memory in KiB at the last reading."""
    peak = 0
    while found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()):
        peak = int(found[1])
        time.sleep(0.02)
    return peak


def interleave(commands: dict[str, Command], seconds: float, minimum: int) -> Results:
    """Run every command once per round, for about `seconds`. Zero seconds is a single round."""
    results: Results = {name: [] for name in commands}
    names, start = list(commands), time.monotonic()
    for rounds in range(1, MAXIMUM_ROUNDS + 1):
        for name in names:
            results[name].append(commands[name].run())
        # No command always follows the same one.
        names.reverse()
        with_next_round = (time.monotonic() - start) * (rounds + 1) / rounds
        if seconds == 0 or (rounds >= minimum and with_next_round > seconds):
            break
    return results


def ratios(samples: list[Sample], baseline: list[Sample]) -> list[float]:
    """Compare each sample with the baseline of the same round."""
    return [one.ms / base.ms for one, base in zip(samples, baseline, strict=True)]
