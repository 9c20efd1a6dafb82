"""A key service that derives each master key from its name, so that fixtures stay readable.

Usage: service.py PORT DIRECTORY [CERTIFICATE KEY]

/issue and /redeem find the master key from the ticket, whatever the client's block names. The KMS
operations, .../encrypt and .../decrypt, use the key that the request names. A key is disabled while
DIRECTORY/NAME.disabled exists.

The token "reader" may only decrypt, and "writer" may only encrypt. One that starts with "phrase" is
an input of the key. Any other token may do both.
"""

import base64
import hashlib
import json
import os
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

DIRECTORY = Path(sys.argv[2])
FORBIDDEN = {"reader": ["issue", "encrypt"], "writer": ["redeem", "decrypt"]}


def derive(ticket):
    master = ticket.split(":")[0]
    if (DIRECTORY / f"{master}.disabled").exists():
        raise PermissionError
    return hashlib.sha256(ticket.encode()).digest()


def masked(data, master):
    return bytes(a ^ b for a, b in zip(data, derive(master)))


def respond(operation, request, token):
    if operation in FORBIDDEN.get(token, []):
        raise PermissionError

    if operation in ("issue", "redeem"):
        ticket = request.get("ticket") or f"{request['tenant']}:{os.urandom(8).hex()}"
        key = derive(ticket + token if token.startswith("phrase") else ticket)
        return {"version": 1, "ticket": ticket, "key": list(key)}

    master = request["id"]
    if operation == "encrypt":
        wrapped = masked(base64.b64decode(request["plaintext"]), master)
        return {"id": master, "ciphertext": f"{master}:{wrapped.hex()}"}

    name, wrapped = request["ciphertext"].split(":")
    if name != master:
        raise PermissionError
    return {"id": master, "plaintext": base64.b64encode(masked(bytes.fromhex(wrapped), master)).decode()}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        token = self.headers.get("authorization", "").removeprefix("Bearer ")
        try:
            body = json.dumps(respond(self.path.split("/")[-1], request, token)).encode()
            self.send_response(200)
        except PermissionError:
            body = b""
            self.send_response(401)

        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
if sys.argv[3:]:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*sys.argv[3:])
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
