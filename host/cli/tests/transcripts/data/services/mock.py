"""A scriptable service on loopback, for failures that real servers cannot produce on demand.

Usage: mock.py PORT DIRECTORY

It speaks HTTP and HTTPS on PORT, and HTTP on DIRECTORY/socket. Each request is logged as one
line of DIRECTORY/requests and consumes the first matching line of DIRECTORY/script. Without a
match it acts as a KMS whose ciphertexts are handles. As a proxy it forwards nothing.
"""

import base64
import json
import os
import socket
import socketserver
import ssl
import sys
import threading
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from urllib.parse import unquote

DIRECTORY = Path(sys.argv[2])
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
TLS.load_cert_chain(DIRECTORY / "ca/cert.pem", DIRECTORY / "key.pem")
KEYS = {}


def scripted(request):
    script = DIRECTORY / "script"
    lines = script.read_text().splitlines(keepends=True)
    for line in lines:
        pattern, status, body, header = line.rstrip("\n").split("\t")
        if pattern in request:
            lines.remove(line)
            script.write_text("".join(lines))
            return int(status), body.replace("@ECHO@", json.dumps(request)), header
    return None


def kms(operation, body):
    if "decrypt" in operation:
        key = next(KEYS[value] for value in json.loads(body).values() if str(value) in KEYS)
        fields = dict.fromkeys(["plaintext", "Plaintext", "value"], key)
    elif "encrypt" in operation or "datakey" in operation:
        request, handle = json.loads(body), os.urandom(16).hex()
        fields = dict.fromkeys(["ciphertext", "CiphertextBlob", "value"], handle)
        fields["kid"] = "https://localhost/keys/tofu/1"
        key = request.get("plaintext") or request.get("value")
        if not key:
            key = base64.b64encode(os.urandom(32)).decode()
            fields.update(plaintext=key, Plaintext=key)
        KEYS[handle] = key
    else:
        return 400, "unexpected request", ""
    return 200, json.dumps({**fields, "data": fields}), ""


class Handler(BaseHTTPRequestHandler):
    def setup(self):
        if self.request.recv(1, socket.MSG_PEEK) == b"\x16":
            self.request = TLS.wrap_socket(self.request, server_side=True)
        super().setup()

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        headers = " ".join(f"{name.lower()}={value}" for name, value in self.headers.items())
        request = f"{self.command} {unquote(self.path)} | {headers} | {unquote(body)}"
        with (DIRECTORY / "requests").open("a") as log:
            print(request, file=log)
        operation = self.headers.get("x-amz-target", self.path).lower()
        status, body, header = scripted(request) or kms(operation, body)
        if status == 0:
            threading.Event().wait()
        self.send_response_only(status)
        if header:
            self.send_header(*header.split(": "))
        self.send_header("Content-Length", len(body.encode()))
        self.end_headers()
        self.wfile.write(body.encode())

    do_GET = do_CONNECT = do_POST


tcp = socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Handler)
unix = socketserver.ThreadingUnixStreamServer(str(DIRECTORY / "socket"), Handler)
threading.Thread(target=unix.serve_forever, daemon=True).start()
tcp.serve_forever()
