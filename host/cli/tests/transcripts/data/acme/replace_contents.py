"""Encrypts standard input into an existing envelope of program.sh, and keeps its metadata.

Usage: replace_contents.py FILE
"""

import base64
import hashlib
import json
import os
import re
import sys
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

path = Path(sys.argv[1])
envelope = json.loads(path.read_text())
entry = base64.b64decode(envelope["meta"]["key_provider.external.keyhost_main"])
ticket = re.findall(rb"\w+:\d+", entry)[0]
key = hashlib.sha256(ticket + b"\n").hexdigest()[:32].encode()

nonce = os.urandom(12)
ciphertext = AESGCM(key).encrypt(nonce, sys.stdin.buffer.read(), None)
envelope["encrypted_data"] = base64.b64encode(nonce + ciphertext).decode()
path.write_text(json.dumps(envelope))
