"""Serves tokens and leases at /ACTION/ID/NAMESPACE.

With a file `exclusive`, it lends one at a time. With a file `next_id`, it issues the ID in that file.
"""

import json
import secrets
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

leases = set()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        _, action, name, namespace = self.path.split("/")
        new_id = Path("next_id").read_text().strip() if Path("next_id").exists() else secrets.token_hex(16)
        lease, status = (name if action in ("renew", "close") else new_id, namespace), 200
        if namespace == "missing" or (action == "renew" and lease not in leases):
            status = 404
        elif action == "renew" and namespace == "unrenewable":
            status = 403
        elif action == "open" and leases and Path("exclusive").exists():
            status = 409
        elif action in ("open", "login"):
            leases.add(lease)
        elif action == "close":
            leases.discard(lease)
        elif action == "logout":
            leases.pop()
        elif action == "clear":
            leases.clear()
        Path("leases").write_text(f"{len(leases)} leases are open\n")
        body = json.dumps({"id": lease[0], "ttl_ms": 600_000}).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
