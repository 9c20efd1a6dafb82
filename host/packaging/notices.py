"""Prints the licenses of all that is compiled into keyhost, as they ask for."""

import json
import subprocess
from collections import defaultdict
from pathlib import Path

PROGRAMS = ("keyhost-cli",)

metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--locked", "--format-version", "1"]))
packages = {package["id"]: package for package in metadata["packages"]}
nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
linked, waiting = set(), [id for id, package in packages.items() if package["name"] in PROGRAMS]
while waiting:
    id = waiting.pop()
    if id not in linked:
        linked.add(id)
        normal = (of["pkg"] for of in nodes[id]["deps"] if any(kind["kind"] is None for kind in of["dep_kinds"]))
        waiting += normal

texts, names = {}, defaultdict(list)
for package in sorted((packages[id] for id in linked), key=lambda package: package["name"]):
    if package["source"]:
        # A crate that bundles a C library keeps that library's license in a subdirectory.
        root, kinds = Path(package["manifest_path"]).parent, ("COPYING", "COPYRIGHT", "LICENSE", "NOTICE", "UNLICENSE")
        files = [file for file in sorted([*root.glob("*"), *root.glob("*/*")]) if file.is_file() and file.name.upper().startswith(kinds)]
        found = [file.read_text(errors="replace").strip() for file in files if file.suffix != ".rs"]
        for text in found or [f"License: {package['license']}. The crate includes no license text."]:
            words = " ".join(text.split())
            texts.setdefault(words, text)
            names[words].append(f"{package['name']} {package['version']}")
for words, text in texts.items():
    print("=" * 80, *names[words], "", text, "", sep="\n")
