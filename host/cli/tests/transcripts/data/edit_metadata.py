"""Prints a state that `tofu` wrote, after tampering with keyhost's metadata entries.

Usage:
    edit_metadata.py STATE keep
    edit_metadata.py STATE drop ENTRY
    edit_metadata.py STATE set ENTRY FILE SOURCE

`set` takes the value of the entry SOURCE from FILE, which holds the output of `keyhost provide`.
"""

import base64
import json
import sys
from pathlib import Path

path, action, *arguments = sys.argv[1:]
state = json.loads(Path(path).read_text())

for name, text in state["meta"].items():
    wrapped = json.loads(base64.b64decode(text))
    entries = wrapped["external_data"]["metadata"]

    if action == "drop":
        del entries[arguments[0]]
    elif action == "set":
        entry, file, source = arguments
        provided = json.loads(Path(file).read_text())
        entries[entry] = json.dumps(provided["metadata"][source])
    elif action != "keep":
        sys.exit(f"unknown action: {action}")

    state["meta"][name] = base64.b64encode(json.dumps(wrapped).encode()).decode()

json.dump(state, sys.stdout)
