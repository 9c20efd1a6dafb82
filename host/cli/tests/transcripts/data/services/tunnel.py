"""A CONNECT proxy that demands the login ci:hunter22, and leads every host name to one loopback port.

Usage: tunnel.py PORT TARGET_PORT LOG

Each request adds its method and target to LOG, before the login is checked.
"""

import base64
import select
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

LOGIN = "Basic " + base64.b64encode(b"ci:hunter22").decode()


def relay(one, other):
    peers = {one: other, other: one}
    while True:
        for source in select.select(list(peers), [], [])[0]:
            data = source.recv(65536)
            if not data:
                return
            peers[source].sendall(data)


class Handler(BaseHTTPRequestHandler):
    def parse_request(self):
        is_valid = super().parse_request()
        with Path(sys.argv[3]).open("a") as log:
            print(self.requestline.rpartition(" ")[0], file=log)
        return is_valid

    def do_CONNECT(self):
        if self.headers.get("proxy-authorization") != LOGIN:
            self.send_error(407)
            return

        with socket.create_connection(("127.0.0.1", int(sys.argv[2]))) as server:
            self.send_response(200)
            self.end_headers()
            relay(self.connection, server)


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
