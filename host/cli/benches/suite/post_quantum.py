"""Compares a plan with a post-quantum team member and one with an SSH key.

`make bench` includes this table. Run this file to print only the table, and write nothing.
"""

import argparse
import tempfile
from pathlib import Path

import plans
import setups
from context import REPOSITORY, Context
from measure import Command


def compare(context: Context, with_ssh_key: setups.Setup) -> None:
    tools = Path(context.user_environment.get("TOOLS", REPOSITORY / "target/tools"))
    keygen = tools / "current-age/age-keygen"
    identity = context.home / "post-quantum.key"
    Command(context.home, [keygen, "-pq", "-o", identity]).run()
    public_key = Command(context.home, [keygen, "-y", identity]).run().output.strip()

    member = setups.Setup(environment={"KEYHOST_AGE_IDENTITY_FILE": str(identity)})
    commands = {
        setups.TEAM_SSH: plans.applied(context, with_ssh_key),
        "keyhost team key, post-quantum key": plans.applied(context, setups.team(context, member, public_key)),
    }
    results = context.measure(commands, seconds=20, is_headline=True)
    caption = "The team has one member, and the state is local."
    context.report.comparison("`tofu plan`, post-quantum key", caption, results)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the directory that has keyhost")
    programs = parser.parse_args().programs.resolve()
    if not (programs / "keyhost").is_file():
        parser.error(f"{programs} has no keyhost")

    with tempfile.TemporaryDirectory(prefix="keyhost-bench-") as home:
        context = Context(Path(home), programs, programs, smoke=False)
        compare(context, setups.create(context)[setups.TEAM_SSH])


if __name__ == "__main__":
    main()
