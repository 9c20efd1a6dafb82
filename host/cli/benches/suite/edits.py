"""What an author waits for between an edit of the key-service template and its test result."""

import itertools
from pathlib import Path

import rust_provider
from context import REPOSITORY, Context
from go_provider import go_environment
from measure import Command
from report import spread

# Each language's option of `keyhost new`, and the source file that has the component's version.
SOURCES = {
    "Go": ("go", "main.go"),
    "JavaScript": ("javascript", "src/app.js"),
    "Python": ("python", "src/app.py"),
}

# A project uses the tools that `make guests` has installed, instead of downloading its own.
TOOLCHAIN = REPOSITORY / "guest-providers/pbkdf2-javascript"
VENV = REPOSITORY / "guest-providers/pbkdf2-python/.venv"
INSTALLED_TOOLS = [
    f"TOOLCHAIN={TOOLCHAIN}",
    f"--old-file={TOOLCHAIN}/node_modules/.installed",
    f"VENV={VENV}",
    f"--old-file={VENV}/.installed",
]


def after_edit(context: Context, file: Path, project: Path) -> Command:
    """Return `make test`, with a change of `file` before each run."""
    original = file.read_text()
    numbers = itertools.count(1)

    def edit() -> None:
        number = next(numbers)
        if file.suffix == ".toml":
            file.write_text(f"{original}# Edit {number}\n")
        else:
            file.write_text(original.replace('"0.1.0"', f'"0.1.{number}"'))

    return Command(project, ["make", "test", *INSTALLED_TOOLS], go_environment(context), prepare=edit)


def suite(component: Path) -> Command:
    """Return the whole compliance suite, once it has put the component into the cache."""
    grants = [f"--grant={grant}" for grant in ["secrets", "choose_keys", "network"]]
    command = Command(component.parent, ["keyhost", "compliance", component.name, *grants])
    command.run()
    return command


def commands_for(context: Context, language: str) -> dict[str, Command]:
    option, source = SOURCES[language]
    name = f"edited-{option}"
    Command(context.home, ["keyhost", "new", name, "--language", option, "--kind", "key-service"]).run()
    project = context.home / name

    code = after_edit(context, project / source, project)
    # The first build also compiles the language's standard library.
    code.run()
    return {
        f"{language}, after an edit of the code": code,
        f"{language}, after an edit of the cases": after_edit(context, project / f"{name}.compliance.toml", project),
        f"{language}, only `keyhost compliance`": suite(project / f"{name}.wasm"),
    }


def measure(context: Context) -> None:
    rust = rust_provider.build(context, "edited-rust", "key-service")
    groups = [{"Rust, only `keyhost compliance`": suite(rust)}]
    # A debug build needs a minute to compile a Python component.
    groups += [commands_for(context, language) for language in (["Go", "JavaScript"] if context.smoke else SOURCES)]

    rows = []
    for commands in groups:
        for name, samples in context.measure(commands, seconds=10).items():
            seconds = spread([sample.ms / 1000 for sample in samples], 1)
            cpu_seconds = spread([sample.cpu_ms / 1000 for sample in samples], 1)
            rows.append([name, seconds, cpu_seconds, str(len(samples))])

    caption = (
        "This times `make test` in a new project of the kind `key-service`. An edit of the code changes "
        "the component's version, so keyhost compiles it again, apart from Python's interpreter. "
        "In the other rows, it is in the cache."
    )
    context.report.section("An edit and its test", caption, ["", "Time (s)", "CPU time (s)", "Rounds"], rows)
