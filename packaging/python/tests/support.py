"""Values for the tests, and a node whose responses a test dictates."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from queue import Empty, Queue
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from ottla.queues import Job

PATIENCE = 20


def message(*, priority: object = 0, **headers: object) -> dict[str, Any]:
    return {"body": "", "headers": headers, "properties": {"delivery_tag": "tag", "priority": priority}}


def job(offset: int, *, receipt: str = "", isolate: bool = False, lock_ms: int = 30_000, value: str = "") -> Job:
    return Job(
        id=f"q:0:{offset}",
        topic_id="topic",
        receipt=receipt or f"r{offset}",
        attempt=1,
        isolate=isolate,
        lock_ms=lock_ms,
        value=value or json.dumps(message(offset=offset)),
    )


@dataclass
class Call:
    """A request that waits for its response."""

    path: str
    query: dict[str, str]
    body: Any
    client_port: int
    response: Queue[tuple[int, object] | None] = field(default_factory=Queue)

    @property
    def verdicts(self) -> list[tuple[str, str]]:
        return [(entry["receipt"], entry["verdict"]) for entry in (self.body or {}).get("acknowledge", ())]

    def respond(self, body: object, status: int = 200) -> None:
        self.response.put((status, body))

    def give(self, *jobs: Job) -> None:
        """Responds to a take, and confirms its verdicts."""
        self.respond({"jobs": jobs, "acknowledged": [{"status": 200} for _ in self.verdicts]})

    def drop(self) -> None:
        self.response.put(None)


@dataclass
class Node:
    port: int
    calls: Queue[Call]

    @property
    def url(self) -> str:
        return f"ottla://127.0.0.1:{self.port}"

    def next(self) -> Call:
        return self.calls.get(timeout=PATIENCE)


@contextmanager
def node() -> Iterator[Node]:
    calls: Queue[Call] = Queue()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            url, body = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
            call = Call(url.path, dict(parse_qsl(url.query)), json.loads(body or "null"), self.client_address[1])
            calls.put(call)
            self.close_connection = True
            with suppress(Empty, OSError):
                if response := call.response.get(timeout=PATIENCE):
                    content = json.dumps(response[1]).encode()
                    self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n" % (response[0], len(content)))
                    self.wfile.write(content)
                    self.close_connection = False

        do_GET = do_PUT = do_POST

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield Node(server.server_port, calls)
        finally:
            server.shutdown()
