"""Prints what standard input lacks of a recorded JSON or XML document.

Usage: compare.py RECORDED
"""

import json
import sys
from xml.etree import ElementTree

MAY_CHANGE = {"detail", "demand", "milliseconds", "uri"}
STABLE_ATTRIBUTES = {"name", "classname", "value", "failures", "errors"}

# Releases up to 0.10.0 gave correct components this note, for a garbled form of the mock's URL.
WITHDRAWN_NOTE = 'a block with address = "https://mock.invalid'


def normalize(fields):
    if any(note.startswith(WITHDRAWN_NOTE) for note in fields.get("notes", [])):
        del fields["notes"]
    if "checks" in fields:
        fields["checks"] = {check["id"]: check for check in fields["checks"]}
    return {name: dict.fromkeys(value) if name.endswith("Tests") else value for name, value in fields.items()}


def element(node):
    fields = {name: node.get(name) if name in STABLE_ATTRIBUTES else None for name in node.attrib}
    if node.tag == "testcase":
        fields["outcome"] = [child.tag for child in node if child.tag in ("skipped", "failure", "error")]
    return fields | {f"{child.tag} {child.get('name', '')}".strip(): element(child) for child in node}


def load(file):
    is_xml = sys.argv[1].endswith(".xml")
    return element(ElementTree.parse(file).getroot()) if is_xml else json.load(file, object_hook=normalize)


def compare(old, new, path):
    if type(old) is type(new) is dict:
        for name in old:
            if name not in new:
                print(f"{path}.{name} is missing")
            elif name not in MAY_CHANGE or type(old[name]) is not type(new[name]):
                compare(old[name], new[name], f"{path}.{name}")
    elif type(old) is type(new) is list and len(old) == len(new):
        for index, pair in enumerate(zip(old, new)):
            compare(*pair, f"{path}[{index}]")
    elif type(old) is not type(new) or old != new:
        print(f"{path} was {json.dumps(old)}, and is {json.dumps(new)}")


with open(sys.argv[1]) as recorded:
    compare(load(recorded), load(sys.stdin), "")
