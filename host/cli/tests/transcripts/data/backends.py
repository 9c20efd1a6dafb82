"""Loopback stand-ins for the servers of OpenTofu's backends.

Usage: backends.py PORT KIND ARGUMENT

  gcs DIRECTORY     Google Cloud Storage. Each object is a file in DIRECTORY.
  kubernetes NAME   A Kubernetes cluster of any name, which keeps its secrets in memory.
  unlisted-s3 PORT  Forwards requests to the S3 server at PORT, but denies listing a bucket.
  hang-up FILE      Closes every connection, and creates FILE if the client sent anything.
"""

import json
import sys
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import BaseRequestHandler
from typing import ClassVar
from urllib.parse import parse_qs, unquote, urlsplit

PORT, KIND, ARGUMENT = sys.argv[1:]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def query(self):
        return parse_qs(urlsplit(self.path).query)

    def body(self):
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def respond(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Gcs(Handler):
    """Has one bucket, and ignores the prefix of an object's name."""

    def file(self, name=None):
        return Path(ARGUMENT, Path(name or unquote(urlsplit(self.path).path)).name)

    def describe(self, file):
        return {"name": file.name, "generation": "1"}

    def do_GET(self):
        if urlsplit(self.path).path.endswith("/o"):
            items = [self.describe(file) for file in Path(ARGUMENT).iterdir()]
            self.respond(200, json.dumps({"items": items}).encode())
        elif not self.file().exists():
            self.respond(404)
        elif self.query().get("alt") == ["json"]:
            self.respond(200, json.dumps(self.describe(self.file())).encode())
        else:
            self.respond(200, self.file().read_bytes())

    def body(self):
        if self.headers["Transfer-Encoding"] != "chunked":
            return super().body()
        chunks = []
        while size := int(self.rfile.readline(), 16):
            chunks.append(self.rfile.read(size))
            self.rfile.readline()
        self.rfile.readline()
        return b"".join(chunks)

    def do_POST(self):
        # The parts of an upload are the object's metadata and its contents.
        parts = self.body().split(b"\r\n--" + self.headers.get_boundary().encode())
        file = self.file(self.query()["name"][0])
        if file.exists() and self.query().get("ifGenerationMatch") == ["0"]:
            self.respond(412)
        else:
            file.write_bytes(parts[1].split(b"\r\n\r\n", 1)[1])
            self.respond(200, json.dumps(self.describe(file)).encode())

    def do_DELETE(self):
        self.file().unlink()
        self.respond(204)


class Kubernetes(Handler):
    """Has one namespace, in which every lease exists already."""

    secrets: ClassVar[dict] = {}
    # A client may send a lease as Protocol Buffers, so each is kept with its content type.
    leases: ClassVar[dict] = {}

    def reply(self, status, body, content_type="application/json"):
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def reply_object(self, status, kind, fields):
        self.reply(status, json.dumps({"apiVersion": "v1", "kind": kind} | fields).encode())

    def handle_request(self):
        body = self.body()
        path = urlsplit(self.path).path
        name = path.rpartition("/")[2]
        if "/leases/" in path:
            if body:
                self.leases[name] = (body, self.headers["Content-Type"])
            free = json.dumps({"metadata": {"name": name}}).encode()
            self.reply(200, *self.leases.get(name, (free,)))
        elif body:
            secret = json.loads(body)
            self.secrets[secret["metadata"]["name"]] = secret
            self.reply_object(200, "Secret", secret)
        elif name == "secrets":
            self.reply_object(200, "SecretList", {"items": list(self.secrets.values())})
        elif name in self.secrets:
            self.reply_object(200, "Secret", self.secrets[name])
        else:
            self.reply_object(404, "Status", {"status": "Failure", "reason": "NotFound", "code": 404})

    do_GET = do_POST = do_PUT = handle_request


class UnlistedS3(Handler):
    def forward(self):
        if "list-type" in self.query():
            self.respond(403, b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>")
            return
        server = HTTPConnection("127.0.0.1", int(ARGUMENT))
        server.request(self.command, self.path, self.body(), dict(self.headers))
        response = server.getresponse()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(response.read())
        server.close()

    do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = forward


class HangUp(BaseRequestHandler):
    def handle(self):
        if self.request.recv(1):
            Path(ARGUMENT).touch()


handler = {"gcs": Gcs, "kubernetes": Kubernetes, "unlisted-s3": UnlistedS3, "hang-up": HangUp}[KIND]
ThreadingHTTPServer(("127.0.0.1", int(PORT)), handler).serve_forever()
