"""The loopback servers that all rows share."""

import json
import socket
import subprocess
import sys
import time
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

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


def start_proxy(port, namespace):
    """Serves one namespace at an address of its own, as if it were a separate server."""

    class Proxy(BaseHTTPRequestHandler):
        def do_PUT(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, answer = request(port, "PUT", self.path, body, namespace)
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(answer)))
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(answer)

        do_POST = do_PUT

    server = ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
    Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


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
