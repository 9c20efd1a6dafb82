"""Emulates 22 key services, and relays OpenBao's requests to the real server at $BAO_ADDR.

Usage: server.py PORT DIRECTORY

One loopback port serves HTTP and TLS. docs/reference/key-services.md names the source for each service.
Files in DIRECTORY:

  server.pem, server.key, ca.pem   TLS
  client.pem   the only certificate that KES and NHN accept
  version      the latest version of every key; 1 by default
  single-use   while it exists, a token expires after one request
  exchanges    written: one line of JSON for each request and its response
"""

import importlib
import json
import os
import re
import socket
import ssl
import sys
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from protocol import ROUTES, Refusal, Request, Response, route

DIRECTORY = Path(sys.argv[2])
LOCK = threading.Lock()

for module in ("logins", "key_in_path", "key_in_body"):
    importlib.import_module(module)


@route("openbao", "login", "/v1/auth/approle/login")
@route("openbao", "wrap", "/v1/transit/encrypt/.+")
@route("openbao", "unwrap", "/v1/transit/decrypt/.+")
def openbao(request):
    connection = HTTPConnection(os.environ["BAO_ADDR"].removeprefix("http://"))
    connection.request("POST", request.path, request.body, {**request.headers, "Accept-Encoding": "identity"})
    with connection.getresponse() as response:
        return Response(json.load(response), response.status)


def respond(request):
    for service, step, pattern, handler in ROUTES:
        if match := re.fullmatch(pattern, request.path):
            request.service, request.step = service, step
            try:
                response = handler(request, *match.groups())
            except Refusal as refusal:
                return Response({"message": str(refusal)}, refusal.status)
            except ValueError:
                return Response({"message": "malformed request"}, 400)
            return response if isinstance(response, Response) else Response(response)
    return Response({"message": "no such path"}, 404)


def record(request, response):
    exchange = {
        "service": request.service,
        "step": request.step,
        "path": request.path,
        "headers": {name.lower(): value for name, value in request.headers.items()},
        "body": request.body.decode(errors="replace"),
        "response": vars(response),
    }
    with LOCK, (DIRECTORY / "exchanges").open("a") as file:
        print(json.dumps(exchange), file=file)


class Handler(BaseHTTPRequestHandler):
    """Every method but POST gets HTTP 501, including a proxy's CONNECT."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    certificate = None

    def setup(self):
        if self.request.recv(1, socket.MSG_PEEK) == b"\x16":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(DIRECTORY / "server.pem", DIRECTORY / "server.key")
            context.load_verify_locations(DIRECTORY / "ca.pem")
            context.verify_mode = ssl.CERT_OPTIONAL
            self.request = context.wrap_socket(self.request, server_side=True)
            self.certificate = self.request.getpeercert(binary_form=True)
        super().setup()

    def do_POST(self):
        length = self.headers["Content-Length"]
        request = Request(self.path, self.headers, self.rfile.read(int(length or 0)), self.certificate, DIRECTORY)
        response = respond(request) if length else Response({"message": "no Content-Length"}, 411)
        record(request, response)
        body = json.dumps(response.body).encode()
        self.send_response(response.status)
        for name, value in {"Content-Type": "application/json", "Content-Length": len(body), **response.headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
