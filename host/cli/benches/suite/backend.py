"""A server for OpenTofu's http backend, on loopback."""

import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from context import REPOSITORY, Context


@dataclass(frozen=True)
class Backend:
    """The state NAME is the file `states / NAME`."""

    url: str
    states: Path

    def block(self, name: str) -> str:
        settings = ["address", "lock_address", "unlock_address"]
        lines = "".join(f'{setting} = "{self.url}/{name}"\n' for setting in settings)
        return f'terraform {{\nbackend "http" {{\n{lines}}}\n}}\n'


@contextmanager
def serve(context: Context, latency_ms: int = 0) -> Iterator[Backend]:
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    script, states = REPOSITORY / "host/test-support/http_backend.py", context.directory({})
    words = [sys.executable, str(script), str(port), str(states), str(latency_ms / 1000)]
    with subprocess.Popen(words, stderr=subprocess.DEVNULL) as server:
        try:
            while server.poll() is None:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.05)
            else:
                raise SystemExit("error: the http backend failed to start")
            yield Backend(f"http://127.0.0.1:{port}", states)
        finally:
            server.kill()
