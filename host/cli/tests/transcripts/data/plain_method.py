#!/usr/bin/env python3
"""An external encryption method for `tofu` that returns its input.

With the argument `encrypt`, it returns garbage while the file `$TOP/garbage` exists.
"""

import base64
import json
import os
import sys
from pathlib import Path

print('{"magic":"OpenTofu-External-Encryption-Method","version":1}', flush=True)
payload = json.load(sys.stdin)["payload"]

# Like a real method, fail on another method's data.
json.loads(base64.b64decode(payload))

if sys.argv[1:] == ["encrypt"] and Path(os.environ["TOP"], "garbage").exists():
    payload = "AAAA"
json.dump({"payload": payload}, sys.stdout)
