"""Forwards requests to an emulator of AWS KMS, with a brief outage.

Decrypt fails from the time that tofu generates a data key until another client does.

Usage: brief_outage.py PORT EMULATOR_URL
"""

import http.client
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    is_down = False

    def do_POST(self) -> None:
        request = self.rfile.read(int(self.headers["Content-Length"]))
        action = self.headers["X-Amz-Target"]
        if action == "TrentService.GenerateDataKey":
            Handler.is_down = "aws-sdk-go" in self.headers.get("User-Agent", "")

        if action == "TrentService.Decrypt" and Handler.is_down:
            status, body = 503, b'{"__type": "KeyUnavailableException"}'
        else:
            emulator = http.client.HTTPConnection(sys.argv[2].removeprefix("http://"))
            emulator.request("POST", self.path, request, dict(self.headers))
            response = emulator.getresponse()
            status, body = response.status, response.read()

        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
