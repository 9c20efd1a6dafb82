"""A key service with an OAuth 2.0 login. It accepts any client secret that contains "example".

Usage: service.py PORT [URL]. With a URL, it redirects every request there.
"""

import json
import secrets
import sys
import time
from email.utils import parsedate_to_datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

TOKEN = secrets.token_hex(16)
MAXIMUM_SKEW_SECONDS = 3600
KEYS = {b"known": bytes(range(32))}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if len(sys.argv) > 2:
            self.reply(307, headers={"Location": sys.argv[2] + self.path})
        elif self.path == "/token":
            self.log_in(parse_qs(body.decode()))
        elif not self.is_authorized():
            self.reply(401)
        elif self.path == "/wrap":
            ciphertext = secrets.token_hex(16).encode()
            KEYS[ciphertext] = body
            self.reply(200, ciphertext)
        elif body in KEYS:
            self.reply(200, KEYS[body])
        else:
            self.reply(422)

    def log_in(self, form: dict[str, list[str]]) -> None:
        headers = {"Content-Type": "application/json"}
        if "example" in form["client_secret"][0]:
            token = {"access_token": TOKEN, "token_type": "Bearer", "expires_in": 3600}
            self.reply(200, json.dumps(token).encode(), headers)
        else:
            self.reply(401, b'{"error": "invalid_client"}', headers)

    def is_authorized(self) -> bool:
        """Like a service that takes signed requests, it requires the real time."""
        skew = abs(parsedate_to_datetime(self.headers["Date"]).timestamp() - time.time())
        return self.headers["Authorization"] == f"Bearer {TOKEN}" and skew < MAXIMUM_SKEW_SECONDS

    def reply(self, status: int, body: bytes = b"", headers: dict[str, str] | None = None) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
