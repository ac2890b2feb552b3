"""The fenced store of exercise 1.

Your work goes into store.py; this file handles HTTP, and you do not need to change it.

    python3 main.py 127.0.0.1:9000 /tmp/store
"""

from __future__ import annotations

import re
import socketserver
import sys
from http.server import BaseHTTPRequestHandler

from disk import Disk
from store import StaleToken, Store

MAX_VALUE = 1 << 20
PATH = re.compile(r"/files/([a-z0-9-]{1,64})")
NUMBER = re.compile(r"[0-9]{1,20}")


class Server(socketserver.ThreadingTCPServer):
    """Handles requests concurrently, each on its own thread."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 64
    store: Store


class Handler(BaseHTTPRequestHandler):
    server: Server
    disable_nagle_algorithm = True

    def do_PUT(self) -> None:
        length = self.headers.get("Content-Length", "0")
        if not NUMBER.fullmatch(length) or int(length) > MAX_VALUE:
            return self.respond(400, b"invalid Content-Length\n")
        value = self.rfile.read(int(length))
        path = PATH.fullmatch(self.path)
        token = self.headers.get("Fencing-Token", "")
        if not path or len(value) < int(length) or not NUMBER.fullmatch(token):
            return self.respond(400, b"invalid name, body or Fencing-Token\n")
        try:
            self.server.store.put(path[1], int(token), value)
        except StaleToken:
            return self.respond(412, b"the token is stale\n")
        return self.respond(204, b"")

    def do_GET(self) -> None:
        path = PATH.fullmatch(self.path)
        if not path:
            return self.respond(400, b"invalid name\n")
        value = self.server.store.get(path[1])
        if value is None:
            return self.respond(404, b"no such file\n")
        return self.respond(200, value)

    def respond(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Logs nothing, so that your own output is easy to find."""


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: main.py ADDRESS DIRECTORY")
    host, _, port = sys.argv[1].rpartition(":")
    disk = Disk(sys.argv[2])
    disk.remove_unfinished()
    store = Store(disk)
    with Server((host, int(port)), Handler) as server:
        server.store = store
        server.serve_forever()


if __name__ == "__main__":
    main()
