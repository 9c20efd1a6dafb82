"""Prints well-formed SSH public keys that have no private key, which is fast.

Usage: ssh_public_keys.py fido | RSA_BITS COUNT
"""

import base64
import random
import sys


def line(kind, *fields):
    fields = (kind.encode(), *fields)
    blob = b"".join(len(field).to_bytes(4, "big") + field for field in fields)
    print(kind, base64.b64encode(blob).decode(), "x" * 80)


if sys.argv[1] == "fido":
    line("sk-ssh-ed25519@openssh.com", bytes(32), b"ssh:")
else:
    for seed in range(int(sys.argv[2])):
        modulus = random.Random(seed).randbytes(int(sys.argv[1]) // 8 - 2)
        line("ssh-rsa", b"\1\0\1", b"\0\xff" + modulus + b"\1")
