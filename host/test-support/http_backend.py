"""A server for OpenTofu's http backend, with locking.

Usage: http_backend.py PORT DIRECTORY [LATENCY_SECONDS]

The state at /NAME is the file DIRECTORY/NAME and its lock is NAME.lock, so tests can inspect
both. Writes fail while NAME.readonly exists, and unlocking while NAME.stuck does. While
NAME.pause exists, a write creates NAME.paused and waits. While NAME.private exists, a read finds
no state unless its Authorization header ends with the contents of that file.
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Lock
from urllib.parse import parse_qs, urlsplit

# Requests are served one at a time, which makes locking atomic.
turn = Lock()


class Backend(BaseHTTPRequestHandler):
    def handle(self):
        time.sleep(float(sys.argv[3]) if len(sys.argv) > 3 else 0)
        with turn:
            super().handle()

    def file(self, suffix=""):
        return Path(sys.argv[2], Path(urlsplit(self.path).path).name + suffix)

    def body(self):
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def respond(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        private = self.file(".private")
        login = self.headers.get("Authorization")
        is_hidden = private.exists() and not (login and login.endswith(private.read_text().strip()))
        if self.file().exists() and not is_hidden:
            self.respond(200, self.file().read_bytes())
        else:
            self.respond(404)

    def do_POST(self):
        state, lock = self.body(), self.file(".lock")
        lock_id = parse_qs(urlsplit(self.path).query).get("ID")
        while self.file(".pause").exists():
            self.file(".paused").touch()
            turn.release()
            time.sleep(0.02)
            turn.acquire()
        if self.file(".readonly").exists():
            self.respond(403)
        elif lock.exists() and lock_id != [json.loads(lock.read_bytes())["ID"]]:
            self.respond(409, lock.read_bytes())
        else:
            self.file().write_bytes(state)
            self.respond(200)

    def do_LOCK(self):
        holder, lock = self.body(), self.file(".lock")
        if lock.exists():
            self.respond(423, lock.read_bytes())
        else:
            lock.write_bytes(holder)
            self.respond(200)

    def do_UNLOCK(self):
        self.body()
        if self.file(".stuck").exists():
            self.respond(403)
        else:
            self.file(".lock").unlink(missing_ok=True)
            self.respond(200)


ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Backend).serve_forever()
