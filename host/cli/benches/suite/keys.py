"""One key from `keyhost provide`, beside the reference programs."""

import hashlib
from pathlib import Path

from context import PASSPHRASE, STATIC_KEY, Context, encryption
from measure import Command

PROVIDE = "`keyhost provide`"


def provide(context: Context, provider: str, config: str) -> Command:
    words = ["keyhost", "provide", f"key_provider.{provider}.main"]
    return Command(context.configured(config), words)


def in_guest(context: Context, component: Path) -> Command:
    """Return a command for the component that runs PBKDF2 itself, and fill its compile cache."""
    config = f"""component "in-guest" {{
  path   = "{component}"
  sha256 = "{hashlib.sha256(component.read_bytes()).hexdigest()}"
  limits {{
    fuel     = 1000000000000
    deadline = "60s"
  }}
}}
"""
    attributes = f'{STATIC_KEY}\nhash_function = "sha512"\niterations = "{context.iterations}"'
    command = provide(context, "in-guest", config + encryption("in-guest", attributes))
    Command(command.directory, ["keyhost", "precompile"]).run()
    return command


def pbkdf2(context: Context, peers: Path) -> None:
    program = peers / "release/plain-pbkdf2"
    same_key = {
        "The `pbkdf2` crate": Command(context.home, [program, "sha512", str(context.iterations)]),
        "The crate in a component": in_guest(context, peers / "in-guest.wasm"),
    }
    commands = same_key | {
        "`openssl kdf`": Command(context.home, context.openssl()),
        PROVIDE: provide(context, "pbkdf2", context.pbkdf2()),
    }
    results = context.measure(commands, seconds=20, is_headline=True)
    key = hashlib.pbkdf2_hmac("sha512", PASSPHRASE.encode(), b"s" * 32, context.iterations, 32)
    for name in same_key:
        if key.hex() not in results[name][0].output:
            raise SystemExit(f"error: {name} derived the wrong key")
    caption = (
        f"Each command runs {context.iterations:,} iterations. The first row is a native "
        "program that calls Rust's `pbkdf2` crate, built with `opt-level = 3` and LTO. In the "
        "second row, `keyhost provide` runs the same crate inside a precompiled component, "
        "whose `fuel` and `deadline` limits are raised. In the last row, keyhost computes the "
        "key itself."
    )
    context.report.comparison("One PBKDF2 key", caption, results)


def argon2id(context: Context) -> None:
    memory, passes, lanes = 65536, 3, 4
    config = encryption(
        "argon2id",
        f'passphrase = "{PASSPHRASE}"\n'
        f"memory_kib = {memory}\niterations = {passes}\nparallelism = {lanes}",
    )
    directory = context.directory({"passphrase": PASSPHRASE})
    # Without -r the program derives the key a second time to verify it.
    words = f"argon2 {'s' * 16} -id -k {memory} -t {passes} -p {lanes} -r".split()
    commands = {
        "`argon2`": Command(directory, words, stdin=directory / "passphrase"),
        PROVIDE: provide(context, "argon2id", config),
    }
    caption = f"The derivation uses {memory:,} KiB of memory, {passes} passes and {lanes} lanes."
    context.report.comparison("One Argon2id key", caption, context.measure(commands, seconds=4))


def startup(context: Context) -> None:
    commands = {
        "`true`": Command(context.home, ["true"]),
        "`keyhost --version`": Command(context.home, ["keyhost", "--version"]),
        PROVIDE: provide(context, "static", encryption("static", STATIC_KEY)),
    }
    caption = "`provide` runs the bundled `static` component."
    context.report.comparison("Startup", caption, context.measure(commands, seconds=2))
