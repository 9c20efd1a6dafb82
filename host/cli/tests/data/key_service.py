"""A key service that, like one with signed requests, rejects old timestamps and reused nonces.

Usage: key_service.py PORT. The key is the SHA-256 digest of the request body.
"""

import hashlib
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

TOKEN = "Zq81vLmW0pXe47TbKd92"
nonces = set()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = self.rfile.read(int(self.headers["content-length"]))
        status, body = 200, hashlib.sha256(request).digest()
        if self.headers["x-token"] != TOKEN:
            status, body = 403, b""
        elif abs(time.time() - int(self.headers["x-time"])) > 900:
            status, body = 412, b""
        elif self.headers["x-nonce"] in nonces:
            status, body = 409, b""
        nonces.add(self.headers["x-nonce"])
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer.request_queue_size = 128
HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
