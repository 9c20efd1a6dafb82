"""A key service that accepts a key's name in the JSON field `name` or `key`.

Usage: named_key_service.py PORT. The key is the SHA-256 digest of the name. An empty name
means `default`.
"""

import hashlib
import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        name = request["key"] if "key" in request else request["name"]
        key = hashlib.sha256((name or "default").encode()).digest()
        self.send_response(200)
        self.send_header("content-length", str(len(key)))
        self.end_headers()
        self.wfile.write(key)


HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
