"""A KMS with the key version in its URLs. The file `disabled-N` disables version N.

Usage: versioned.py PORT DIRECTORY
"""

import json
import secrets
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

wrapped = {}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        key, version, verb = self.path.rsplit("/", 2)
        data = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]

        if Path(sys.argv[2], f"disabled-{version}").exists():
            self.reply(409, {})
        elif verb == "encrypt":
            ciphertext = secrets.token_hex(30)
            wrapped[key, version, ciphertext] = data
            self.reply(200, {"data": ciphertext})
        elif (key, version, data) in wrapped:
            self.reply(200, {"data": wrapped[key, version, data]})
        else:
            self.reply(400, {})

    def reply(self, status, body):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
