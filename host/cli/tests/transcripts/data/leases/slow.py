"""Issues OpenBao leases. While the file `hold` exists, it answers no renewal or revocation.

It denies both if the file `deny` exists. It records them in `calls`, and reads the lifetime of a
new lease from `duration`.
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

LEASE = {"lease_id": "database/creds/app/1", "lease_duration": 4, "renewable": True}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        duration = int(Path("duration").read_text())
        self.respond(200, LEASE | {"lease_duration": duration, "data": {"password": "swordfish"}})

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with Path("calls").open("a") as calls:
            print(self.path.split("/")[4], file=calls)
        while Path("hold").exists():
            time.sleep(0.1)
        self.respond(403 if Path("deny").exists() else 200, LEASE)

    do_PUT = do_POST

    def respond(self, status, content):
        body = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
