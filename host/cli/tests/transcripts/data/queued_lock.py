"""An `http` backend that lets other commands run while a client waits for its lock.

Usage: queued_lock.py PORT SCRIPT
If SCRIPT exists when a client requests a lock, the server first removes and runs it.
"""

import subprocess
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

SCRIPT = Path(sys.argv[2])
states = {}


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        name = self.path.partition("?")[0]
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status = 200
        if self.command == "POST":
            states[name] = body
        if self.command == "LOCK" and SCRIPT.exists():
            commands = SCRIPT.read_text()
            SCRIPT.unlink()
            if subprocess.run(["sh", "-ec", commands], check=False).returncode:
                status = 403

        self.send_response(status)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(states.get(name, b""))

    do_GET = do_POST = do_LOCK = do_UNLOCK = respond


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
