import http.client
import socket
import unittest

from ottla.connection import Connection, Response
from support import PATIENCE

LONG = b"x" * 40_000


def exchange(response: bytes, target: str = "/jobs") -> tuple[bytes, Response]:
    """Returns the request, and the result of a server that sends `response` and nothing more."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        connection = Connection(listener.getsockname(), None, {"Authorization": "Basic abc"}, PATIENCE)
        with listener.accept()[0] as server, connection.socket:
            server.sendall(response)
            server.shutdown(socket.SHUT_WR)
            result = connection.exchange("POST", target, b"{}", PATIENCE)
            return server.recv(1000), result


class ConnectionTest(unittest.TestCase):
    def test_a_request_is_sent_in_one_piece(self) -> None:
        request, response = exchange(b"HTTP/1.1 404 Not Found\r\ncontent-length: 2\r\n\r\nno")
        self.assertRegex(request, rb"^POST /jobs HTTP/1.1\r\nHost: 127.0.0.1:\d+\r\n")
        self.assertTrue(request.endswith(b"Authorization: Basic abc\r\nContent-Length: 2\r\n\r\n{}"))
        self.assertEqual(response, (404, b"no", False))

    def test_the_responses_of_proxies_are_read(self) -> None:
        for rest, body, will_close in [
            (b"1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n", b"ok", False),
            (b"1.1 200 OK\r\nContent-Length: 2\r\nConnection: Close\r\n\r\nok", b"ok", True),
            (b"1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", b"ok", False),
            (b"1.1 200 OK\r\nContent-Length: 40000\r\n\r\n" + LONG, LONG, False),
            (b"1.0 200 OK\r\n\r\nok", b"ok", True),
        ]:
            self.assertEqual(exchange(b"HTTP/" + rest)[1], (200, body, will_close))

    def test_an_incomplete_response_is_an_error(self) -> None:
        for response in [b"", b"-ERR\r\n", b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok"]:
            self.assertRaises(http.client.HTTPException, exchange, response)

    def test_a_path_cannot_add_a_header(self) -> None:
        self.assertRaises(http.client.InvalidURL, exchange, b"", "/jobs\r\nX:y")
