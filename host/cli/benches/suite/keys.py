"""One key from `keyhost provide`, beside the reference programs."""

from context import PASSPHRASE, STATIC_KEY, Context, encryption
from measure import Command

PROVIDE = "`keyhost provide`"


def provide(context: Context, provider: str, config: str) -> Command:
    words = ["keyhost", "provide", f"key_provider.{provider}.main"]
    return Command(context.configured(config), words)


def pbkdf2(context: Context) -> None:
    for function, seconds in [("sha512", 11), ("sha256", 3)]:
        commands = {
            "`openssl kdf`": Command(context.home, context.openssl(function)),
            PROVIDE: provide(context, "pbkdf2", context.pbkdf2(function)),
        }
        results = context.measure(commands, seconds)
        title = f"One PBKDF2-{function.upper()} key"
        context.report.comparison(title, f"{context.iterations:,} iterations.", results)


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
    caption = f"{memory:,} KiB, t={passes}, p={lanes}."
    context.report.comparison("One Argon2id key", caption, context.measure(commands, seconds=4))


def startup(context: Context) -> None:
    commands = {
        "`true`": Command(context.home, ["true"]),
        "`keyhost --version`": Command(context.home, ["keyhost", "--version"]),
        PROVIDE: provide(context, "static", encryption("static", STATIC_KEY)),
    }
    caption = "`provide` runs the bundled `static` component."
    context.report.comparison("Startup", caption, context.measure(commands, seconds=2))
