"""Decrypts a state with a team key, using only the specification in docs/reference/formats.md.

Usage: team_decrypt.py KEY_FILE IDENTITY STATE

IDENTITY is an age or SSH identity file, or the address of a `pbkdf2` member whose passphrase is in
the variable PASSPHRASE. Retired generations are accepted. Metadata aliases are not supported.
"""

import hashlib
import hmac
import json
import os
import subprocess
import sys
from base64 import b64decode
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF


def hkdf(key: bytes, label: str, salt: bytes | None = None) -> bytes:
    return HKDF(SHA256(), 32, salt, f"keyhost team v1 {label}".encode()).derive(key)


def decrypt(key: bytes, encoded: str) -> bytes:
    data = b64decode(encoded)
    return AESGCM(key).decrypt(data[:12], data[12:], None)


def require(condition: bool, message: str) -> None:
    if not condition:
        sys.exit(f"error: {message}")


def is_authentic(key: bytes, message: str, mac: str) -> bool:
    return hmac.compare_digest(hmac.digest(key, message.encode(), "sha256"), b64decode(mac))


def current_secret(lines: list[str], identity: str) -> bytes:
    entry: dict[str, str] = {}
    for kind, _, value in (line.partition(" ") for line in lines):
        entry = {kind: value} if kind in ("member", "provider") else entry | {kind: value}
        if kind == "secret" and entry.get("provider") == identity:
            stored = json.loads(json.loads(entry["metadata"])[identity])
            key = hashlib.pbkdf2_hmac(
                stored["hash_function"],
                os.environ["PASSPHRASE"].encode(),
                b64decode(stored["salt"]),
                stored["iterations"],
                stored["key_length"],
            )
            return decrypt(hkdf(key, "member"), value)
        if kind == "secret" and "member" in entry:
            command = ["age", "--decrypt", "--identity", identity]
            age = subprocess.run(command, input=b64decode(value), capture_output=True, check=False)
            if age.returncode == 0 and age.stdout[:-32] == b"keyhost team v1 secret ":
                return age.stdout[-32:]
    sys.exit("error: the identity is not a member")


def read_key_file(path: str, identity: str) -> dict[tuple[int, str], bytes]:
    """Returns the secrets by their generation's number and ID."""
    text = Path(path).read_bytes().decode("utf-8-sig")
    *lines, last = filter(None, (line.strip(" \t\r") for line in text.split("\n")))
    require(lines[0] == "keyhost team key v1" and last.startswith("mac "), "not a team key file")
    current = current_secret(lines, identity)
    signed = "".join(f"{line}\n" for line in lines)
    require(is_authentic(hkdf(current, "file"), signed, last[4:]), "the key file's MAC is wrong")
    joined = decrypt(hkdf(current, "history"), lines[-1].removeprefix("history ")) + current
    secrets = [joined[start : start + 32] for start in range(0, len(joined), 32)]
    listed = [line.split(" ") for line in lines if line.startswith("generation ")]
    ids = [hkdf(secret, "id")[:16].hex() for secret in secrets]
    require(ids == [fields[2] for fields in listed], "a secret does not have its generation's ID")
    return {(int(fields[1]), fields[2]): secret for fields, secret in zip(listed, secrets)}


key_file, identity_name, state_file = sys.argv[1:]
generations = read_key_file(key_file, identity_name)
state = json.loads(Path(state_file).read_bytes())
meta = {name: b64decode(value).decode() for name, value in state["meta"].items()}
if not any(name.startswith("key_provider.team.") for name in meta):
    external = next(meta[name] for name in meta if name.startswith("key_provider.external.keyhost"))
    meta = json.loads(external)["external_data"]["metadata"]
team = json.loads(next(meta[name] for name in meta if name.startswith("key_provider.team.")))
generation = (team["generation"], team["generation_id"])
require(generation in generations, "the state's generation is not in the key file")
secret = generations[generation]
message = f"{generation[0]}\n{generation[1]}\n{team['salt']}\n{meta.get('keyhost.recovery', '')}"
require(is_authentic(hkdf(secret, "metadata"), message, team["mac"]), "the metadata's MAC is wrong")
data_key = hkdf(secret, "data key", b64decode(team["salt"]))
sys.stdout.buffer.write(decrypt(data_key, state["encrypted_data"]))
