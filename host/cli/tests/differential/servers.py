"""The loopback servers that all rows share."""

import hashlib
import json
import os
import re
import socket
import subprocess
import sys
import time
from base64 import b64decode, b64encode
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from urllib.parse import parse_qsl, urlsplit

TOKEN = "root-token-for-tests"
HTTP_BACKEND = Path(__file__).resolve().parents[3] / "test-support/http_backend.py"


def request(port, method, path, body=None, namespace=""):
    connection = HTTPConnection("127.0.0.1", port, timeout=120)
    try:
        connection.request(method, path, body, {"X-Vault-Token": TOKEN, "X-Vault-Namespace": namespace})
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


def start(stack, environment, command, path, status):
    """Starts a server on {port}, and returns that port once `path` has the `status`."""
    # Another process can take the port before the server binds it.
    for _ in range(3):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        words = [str(word).replace("{port}", str(port)) for word in command]
        process = subprocess.Popen(words, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        stack.enter_context(process)
        stack.callback(process.terminate)
        deadline = time.monotonic() + 120
        while process.poll() is None and time.monotonic() < deadline:
            try:
                if request(port, "GET", path)[0] == status:
                    return port
            except OSError:
                pass
            time.sleep(0.1)
    sys.exit(f"error: cannot start {' '.join(words)}")


def start_backend(stack, environment, directory):
    port = start(stack, environment, [sys.executable, HTTP_BACKEND, "{port}", directory], "/absent", 404)
    return {"URL_BACKEND": f"http://127.0.0.1:{port}"}


def serve(respond):
    """Starts a server in this process. `respond` takes a path, headers and a body."""

    class Handler(BaseHTTPRequestHandler):
        def do_PUT(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, answer = respond(self.path, self.headers, body)
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(answer)))
            self.send_header("Connection", "close")
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(answer)

        do_GET = do_HEAD = do_POST = do_PUT

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


def start_proxy(port, namespace):
    """Serves one namespace at an address of its own, as if it were a separate server."""
    return serve(lambda path, _, body: request(port, "PUT", path, body, namespace))


def respond_as_aws(_, headers, body):
    """KMS and STS. An access key starts with its account's name, and each account has one KMS key."""
    if "X-Amz-Target" not in headers:
        form = dict(parse_qsl(body.decode()))
        action, account = form["Action"], form.get("RoleArn", "").rpartition("/")[2]
        result = (
            "<Account>111122223333</Account><Arn>arn:aws:iam::111122223333:user/test</Arn>"
            f"<Credentials><AccessKeyId>{account}_role</AccessKeyId><SecretAccessKey>test</SecretAccessKey>"
            "<SessionToken>test</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration></Credentials>"
        )
        return 200, f"<{action}Response><{action}Result>{result}</{action}Result></{action}Response>".encode()
    account, fields = re.search("Credential=([a-z]+)", headers["Authorization"])[1], json.loads(body)
    binding = json.dumps([account, fields.get("EncryptionContext")]).encode()
    blob = b64decode(fields.get("CiphertextBlob", "")) or os.urandom(32) + binding
    if blob[32:] != binding:
        return 400, b'{"__type": "IncorrectKeyException"}'
    return 200, b'{"Plaintext": "%s", "CiphertextBlob": "%s"}' % (b64encode(blob[:32]), b64encode(blob))


def start_aws():
    # OpenTofu's aws_kms ignores the general variable for STS.
    url = f"http://127.0.0.1:{serve(respond_as_aws)}"
    return {f"AWS_ENDPOINT_URL{service}": url for service in ("", "_IAM", "_KMS", "_STS")} | {"AWS_REGION": "eu-west-1"}


def start_s3(directory):
    """Serves each `bucket` below the directory, as far as tofu needs it to create a workspace."""

    def respond(url, _, body):
        path = directory / urlsplit(url).path.lstrip("/")
        if body:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(body)
            return 200, b""
        if path.name == "bucket":
            keys = (f"<Contents><Key>{state.relative_to(path)}</Key></Contents>" for state in path.rglob("*.tfstate"))
            return 200, f"<ListBucketResult>{''.join(keys)}</ListBucketResult>".encode()
        if path.is_file():
            return 200, path.read_bytes()
        return 404, b"<Error><Code>NoSuchKey</Code></Error>"

    return {"URL_S3": f"http://127.0.0.1:{serve(respond)}"}


def start_key_service():
    """A service whose tickets name their master key.

    /issue and /redeem are for the network component, which may redeem any ticket. /encrypt and /decrypt
    are a KMS in which each user has one key.
    """
    plaintexts = {}

    def new_ticket(master):
        return f"ticket-{master}-{os.urandom(32).hex()}"

    def respond(path, headers, body):
        fields = json.loads(body)
        if path.endswith(("/issue", "/redeem")):
            ticket = fields.get("ticket") or new_ticket(fields["tenant"])
            key = hashlib.sha256(ticket.encode()).digest()
            return 200, json.dumps({"version": 1, "ticket": ticket, "key": list(key)}).encode()

        user = b64decode(headers["Authorization"].removeprefix("Basic ")).decode().partition(":")[0]
        if path == "/encrypt":
            data = new_ticket(user)
            plaintexts[user, data] = fields["data"]
        else:
            data = plaintexts.get((user, fields["data"]))
        return 200 if data else 400, json.dumps({"data": data}).encode()

    return {"KEY_SERVICE": f"127.0.0.1:{serve(respond)}"}


def start_openbao(stack, environment, namespaces):
    """Gives each namespace a transit key `state`, and returns the addresses as environment variables."""
    options = ["-dev", "-dev-no-store-token", f"-dev-root-token-id={TOKEN}", "-dev-listen-address=127.0.0.1:{port}"]
    port = start(stack, environment, ["bao", "server", *options], "/v1/sys/mounts", 200)
    variables = {"BAO_TOKEN": TOKEN, "URL": f"http://127.0.0.1:{port}"}
    for name in namespaces:
        steps = {
            f"sys/namespaces/{name}": {},
            f"{name}/sys/mounts/transit": {"type": "transit"},
            f"{name}/transit/keys/state": {},
        }
        for path, body in steps.items():
            status, answer = request(port, "POST", f"/v1/{path}", json.dumps(body))
            if status >= 300:
                sys.exit(f"error: OpenBao refused {path}: {answer}")
        variables[f"URL_{name}"] = f"http://127.0.0.1:{start_proxy(port, name)}"
    return variables
