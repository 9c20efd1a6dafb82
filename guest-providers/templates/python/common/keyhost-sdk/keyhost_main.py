"""The component's entry point: src/app.py, with its output and exceptions sent to keyhost's log."""

import importlib
import io
import os
import sys
import traceback
from collections.abc import Callable
from typing import Any, TextIO

from componentize_py_types import Err
from wit_world.imports import log

MAXIMUM_FRAMES = 20
# A message that exceeded the log's limit would hide the exception.
MAXIMUM_MESSAGE = 16384


def write(level: log.Level, message: str) -> None:
    log.write(level, message.encode(errors="replace")[:MAXIMUM_MESSAGE].decode(errors="ignore"))


class Output(io.TextIOBase):
    """Logs each line. The build runs top-level code without keyhost, and shows its output itself."""

    def __init__(self, level: log.Level, during_build: TextIO) -> None:
        self.level = level
        self.during_build: TextIO | None = during_build
        self.pending = ""

    def write(self, text: str) -> int:
        if self.during_build:
            return self.during_build.write(text)
        *lines, self.pending = (self.pending + text).split("\n")
        for line in filter(None, lines):
            write(self.level, line)
        return len(text)


def log_exception(error: BaseException) -> None:
    """Formatting it with `traceback` would read the source files, which the component lacks."""
    write(log.Level.ERROR, f"{type(error).__name__}: {error}")
    # The first frame is that of `call`.
    for frame, line in reversed(list(traceback.walk_tb(error.__traceback__))[1:][-MAXIMUM_FRAMES:]):
        path = frame.f_code.co_filename
        if path.startswith(SOURCES):
            path = "src/" + path.removeprefix(SOURCES)
        write(log.Level.ERROR, f"  at {frame.f_code.co_qualname} ({path}:{line})")


def call(function: Callable[..., Any], *arguments: Any) -> Any:
    for output in OUTPUTS:
        output.during_build = None
    try:
        return function(*arguments)
    except Err:
        raise
    except BaseException as error:  # noqa: BLE001 - every exception is logged, and then traps
        log_exception(error)
    finally:
        for output in OUTPUTS:
            output.write("\n")
    # Raising it would make the runtime print it again, or crash while trying to.
    os.abort()


class Interface:
    """Stands in for an instance of one of the classes in app.py."""

    def __init__(self, instance: object) -> None:
        self.instance = instance

    def __getattr__(self, name: str) -> Callable[..., Any]:
        method = getattr(self.instance, name)
        return lambda *arguments: call(method, *arguments)


class KeyProviderInterface(Interface):
    """Lets `provide` raise `Err` with a message, as `fetch` and every other method do."""

    def provide(self, *arguments: Any) -> Any:
        try:
            return super().__getattr__("provide")(*arguments)
        except Err as error:
            if not isinstance(error.value, str):
                raise
            # Only a key provider has these bindings.
            bindings = importlib.import_module("wit_world.exports.key_provider")
            raise Err(bindings.Error_KeyProviderFailure(error.value)) from None


def __getattr__(name: str) -> Callable[[], Interface]:
    """componentize-py looks up each exported interface's class in this module."""
    implementation = getattr(app, name)
    interface = KeyProviderInterface if name == "KeyProvider" else Interface
    return lambda: interface(implementation())


OUTPUTS = Output(log.Level.DEBUG, sys.stdout), Output(log.Level.INFO, sys.stderr)
sys.stdout, sys.stderr = OUTPUTS
app = importlib.import_module("app")
SOURCES = os.path.dirname(app.__file__ or "") + "/"
