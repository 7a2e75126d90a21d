"""One HTTP/1.1 connection.

`http.client` sends the head and the body of a request apart, and reads headers with the parser for emails. That takes
longer than a node needs to store a task, so it only gets the responses that are long or unusual.
"""

import http.client
import io
import re
import socket
import ssl
from collections.abc import Mapping
from typing import Any, NamedTuple

_RECEIVE_BYTES = 16 << 10
_STATUS = re.compile(rb"HTTP/1\.1 ([2-5]\d\d) ")
_LENGTH = re.compile(rb"\r\ncontent-length: (\d+)\r\n")


class Response(NamedTuple):
    status: int
    body: bytes
    will_close: bool


class Connection:
    def __init__(
        self, node: tuple[str, int], tls: ssl.SSLContext | None, headers: Mapping[str, str], timeout: float
    ) -> None:
        host, port = node
        name = f"[{host}]" if ":" in host else host.encode("idna").decode()
        authority = name if port == (443 if tls else 80) else f"{name}:{port}"
        lines = [f"{key}: {value}" for key, value in {"Host": authority, **headers}.items()]
        if not all(line.isprintable() for line in lines):
            raise ValueError("the broker's address or token has a control character")
        self._headers = "".join(f"{line}\r\n" for line in lines)

        self.socket = socket.create_connection(node, timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)

    def exchange(self, method: str, target: str, body: bytes, timeout: float) -> Response:
        if " " in target or not target.isprintable():
            raise http.client.InvalidURL(target)
        if timeout != self.socket.gettimeout():
            self.socket.settimeout(timeout)
        head = f"{method} {target} HTTP/1.1\r\n{self._headers}Content-Length: {len(body)}\r\n\r\n"
        self.socket.sendall(head.encode() + body)

        received = self.socket.recv(_RECEIVE_BYTES)
        return _plain_response(received) or self._any_response(received)

    def close(self) -> None:
        self.socket.close()

    def _any_response(self, received: bytes) -> Response:
        source: Any = _Resumed(received, self.socket)
        response = http.client.HTTPResponse(source)
        response.begin()
        return Response(response.status, response.read(), response.will_close)


def _plain_response(received: bytes) -> Response | None:
    """Returns None unless `received` is one whole response with a length, after which the connection stays open."""
    body_start = received.find(b"\r\n\r\n") + 4
    head, body = received[:body_start].lower(), received[body_start:]
    status, length = _STATUS.match(received), _LENGTH.search(head)
    if not status or not length or int(length[1]) != len(body) or b"close" in head or b"transfer-encoding" in head:
        return None
    return Response(int(status[1]), body, will_close=False)


class _Resumed(io.RawIOBase):
    """A socket, as `http.client` reads it, from which some bytes have been received already."""

    def __init__(self, received: bytes, sock: socket.socket) -> None:
        self._received = io.BytesIO(received)
        self._socket = sock

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._received.readinto(buffer) or self._socket.recv_into(buffer)
