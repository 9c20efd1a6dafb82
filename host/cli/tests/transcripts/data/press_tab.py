"""Types `keyhost TEXT` into new interactive shells, and prints the arguments that result.

Usage: press_tab.py SHELL... TEXT

TEXT can contain <Tab> and <Left>. If the shells agree, the result is printed once.
"""

import os
import pty
import shlex
import signal
import sys
import tempfile
from pathlib import Path

# How each shell starts, and the line that enables completion. $SCRATCH is an empty directory.
ZSH = "zsh --no-rcs --emacs -i"
SHELLS = {
    "bash": ("bash --norc -i", 'eval "$(keyhost completions bash)"'),
    "zsh": (ZSH, "source <(keyhost completions zsh)"),
    "zsh-fpath": (
        ZSH,
        "keyhost completions zsh > $SCRATCH/_keyhost; fpath=($SCRATCH $fpath); autoload -U compinit; compinit -u -d ~/fpath-dump",
    ),
    "fish": ("fish --no-config --private -i", "keyhost completions fish | source"),
}
# The quotes keep the echo of these lines from looking like the prompt.
SET_PROMPT = "PS1=rea'dy> '"
SET_FISH_PROMPT = "function fish_prompt; echo rea'dy> '; end"
LINE_START = "\x01"
LINE_END = "\x05"
LEFT = "\x02"


def wait_for(terminal: int, text: bytes) -> None:
    screen = b""
    while text not in screen:
        screen += os.read(terminal, 4096)


def arguments(shell: str, text: str, scratch: str) -> str:
    command, enable = SHELLS[shell]
    pid, terminal = pty.fork()
    if pid == 0:
        os.environ.update(TERM="dumb", INPUTRC=os.devnull, HISTFILE="", ZDOTDIR=str(Path.home()), SCRATCH=scratch)
        os.execvp(command.split()[0], command.split())

    set_prompt = SET_FISH_PROMPT if shell == "fish" else SET_PROMPT
    os.write(terminal, f"{enable}; {set_prompt}\n".encode())
    wait_for(terminal, b"ready> ")

    keys = text.replace("<Tab>", "\t").replace("<Left>", LEFT)
    record = f"{LINE_START}printf '%s\\n' {LINE_END} > $SCRATCH/words; echo recor'ded'"
    os.write(terminal, f"keyhost {keys}{record}\n".encode())
    wait_for(terminal, b"recorded")
    os.kill(pid, signal.SIGKILL)
    os.close(terminal)
    os.waitpid(pid, 0)

    words = Path(scratch, "words").read_text().replace(str(Path.home()), "HOME").splitlines()
    return shlex.join(words[1:])


def main() -> None:
    # After an unclosed quote, a shell would wait forever.
    signal.alarm(120)
    *shells, text = sys.argv[1:]
    results = {}
    for shell in shells:
        with tempfile.TemporaryDirectory() as scratch:
            results[shell] = arguments(shell, text, scratch)

    if len(set(results.values())) == 1:
        print(results[shells[0]])
        return
    for shell, result in results.items():
        print(f"{shell}: {result}")


if __name__ == "__main__":
    main()
