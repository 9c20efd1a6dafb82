"""A private module registry, in which every module is the same local directory.

Usage: module_registry.py PORT DIRECTORY

DIRECTORY has `certificate.pem`, `key.pem`, the `module`, and the accepted `tokens`, one per line.
"""

import json
import ssl
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

directory = Path(sys.argv[2])


class Registry(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        if self.path == "/.well-known/terraform.json":
            self.respond({"modules.v1": "/modules/"})
        elif token not in (directory / "tokens").read_text().split():
            self.send_error(401)
        elif self.path.endswith("/versions"):
            self.respond({"modules": [{"versions": [{"version": "1.0.0"}]}]})
        else:
            self.respond({"location": (directory / "module").as_uri()})

    def respond(self, document: object) -> None:
        body = json.dumps(document).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(directory / "certificate.pem", directory / "key.pem")
server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Registry)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
