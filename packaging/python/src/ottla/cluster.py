"""Requests to the nodes, over connections that are kept alive. One node is used until it fails, and then the next."""

import contextlib
import http.client
import json
import os
import random
import socket
import ssl
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode

from .celery_state import is_in_task
from .connection import Connection, Response
from .errors import RejectedError, UnavailableError, UnreachableError
from .settings import Settings

# A node closes idle connections after 75 s.
_IDLE_SECONDS_MAX = 60
# A node may take 15 s to respond during a failover, so timeouts in a row grow up to this factor.
_PATIENCE_MAX = 4
BODY_BYTES_MAX = 8 << 20
_RETRIABLE = (408, 500, 502, 503, 504)
_to_json = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
_from_json = json.JSONDecoder().decode
_UNWATCHED = contextlib.nullcontext()


def pause_seconds(failures: int) -> float:
    """The pause after so many failures in a row. Its random part spreads the clients of a failed node."""
    return min(0.025 * 2.0 ** min(failures, 10), 2) * random.uniform(0.5, 1)


class Hangup:
    """Lets one thread end the long polls of another."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._event = threading.Event()
        self._socket: socket.socket | None = None

    def set(self) -> None:
        with self._lock, contextlib.suppress(OSError):
            self._event.set()
            if self._socket:
                # A TLS socket's own method would drop its state under the reader, and eventlet has no base method.
                with socket.fromfd(self._socket.fileno(), self._socket.family, socket.SOCK_STREAM) as twin:
                    twin.shutdown(socket.SHUT_RDWR)

    def is_set(self) -> bool:
        return self._event.is_set()

    def wait(self, seconds: float) -> None:
        self._event.wait(seconds)

    @contextlib.contextmanager
    def watching(self, sock: socket.socket) -> Iterator[None]:
        with self._lock:
            if self.is_set():
                raise ConnectionAbortedError("hung up")
            self._socket = sock
        try:
            yield
        finally:
            with self._lock:
                self._socket = None


@dataclass(slots=True)
class Request:
    method: str
    path: str
    """The part after `/api/v1`."""
    query: Mapping[str, object] = field(default_factory=dict)
    body: object = None
    wait: float = 0
    """The seconds of a long poll."""
    timeout_max: float = float("inf")
    hangup: Hangup | None = None


class Cluster:
    """Safe to share among threads, and to inherit through a fork."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._headers = {"Content-Type": "application/json"}
        if settings.authorization:
            self._headers["Authorization"] = settings.authorization
        self._names = [f"{host}:{port}" for host, port in settings.nodes]
        self._turn = 0
        self._patience = 1
        self._is_closed = False
        self._pid = os.getpid()
        self._idle: list[tuple[int, float, Connection]] = []

    def connect(self) -> None:
        """Opens a connection to the first node that accepts one. Tries each once, because kombu retries by itself."""
        for left in reversed(range(len(self._settings.nodes))):
            turn = self._turn
            try:
                self._idle.append((turn, time.monotonic(), self._connect(turn, self._settings.request_timeout)))
                return
            except UnreachableError:
                self._leave(turn)
                if not left:
                    raise

    def send(self, request: Request, *, waits_for_restart: bool = False) -> Any:
        """Sends `request` to one node after the other, each at least once, until one serves or rejects it.

        That outlasts a failover. If no node even accepts a connection, it fails at once, so that the caller's retry
        policy decides. A task waits all the same: Celery would give up its retry, or the rest of its chain.
        """
        deadline = time.monotonic() + self._settings.retry_timeout
        failures = 0
        down: set[str] = set()
        while True:
            try:
                return self.send_once(request)
            except UnavailableError as error:
                down = down | {error.node} if isinstance(error, UnreachableError) else set()
                if len(down) == len(self._names) and not (waits_for_restart or is_in_task()):
                    raise
                failures += 1
                if failures >= len(self._settings.nodes) and time.monotonic() >= deadline:
                    raise
            time.sleep(pause_seconds(failures))

    def send_once(self, request: Request) -> Any:
        """Returns the response's JSON. After an `UnavailableError`, the next request goes to the next node."""
        turn = self._turn
        try:
            return _parse(self._exchange(turn, request), self._names[turn])
        except UnavailableError:
            self._leave(turn)
            raise
        except (OSError, http.client.HTTPException) as error:
            raise self._on_network_error(turn, error, request.hangup) from error

    def close(self) -> None:
        self._is_closed = True
        self._close_idle()

    def _close_idle(self) -> None:
        idle, self._idle = self._idle, []
        for _, _, connection in idle:
            connection.close()

    def _on_network_error(self, turn: int, error: Exception, hangup: Hangup | None) -> UnavailableError:
        """Leaves a node that has failed, and returns the error for the caller."""
        if not (hangup and hangup.is_set()):
            self._leave(turn)

        if isinstance(error, TimeoutError):
            self._patience = min(self._patience * 2, _PATIENCE_MAX)
        return UnavailableError(f"no HTTP response from {self._names[turn]}: {error!r}")

    def _leave(self, turn: int) -> None:
        # Another failed request may have turned already.
        if self._turn == turn:
            self._turn = (turn + 1) % len(self._settings.nodes)

    def _exchange(self, turn: int, request: Request) -> Response:
        query = {**request.query, "wait": request.wait} if request.wait else request.query
        url = f"{self._settings.path_prefix}/api/v1{request.path}" + (f"?{urlencode(query)}" if query else "")
        body = b"" if request.body is None else _to_json(request.body).encode()
        if len(body) > BODY_BYTES_MAX:
            # A node would hang up in the middle of the request, which looks like a failure that may pass.
            raise RejectedError(f"a request may have at most {BODY_BYTES_MAX >> 20} MiB", 413)

        timeout = min(self._settings.request_timeout * self._patience, request.timeout_max)
        connection = self._idle_connection(turn) or self._connect(turn, timeout)
        try:
            with request.hangup.watching(connection.socket) if request.hangup else _UNWATCHED:
                response = connection.exchange(request.method, url, body, timeout + request.wait)
        except BaseException:
            # This includes a task's time limit, which would leave its response to the next request.
            connection.close()
            raise
        self._patience = 1
        if response.will_close or self._is_closed or (request.hangup and request.hangup.is_set()):
            connection.close()
        else:
            self._idle.append((turn, time.monotonic(), connection))
        return response

    def _idle_connection(self, turn: int) -> Connection | None:
        if self._pid != os.getpid():
            self._pid = os.getpid()
            self._close_idle()
        while True:
            try:
                its_turn, since, connection = self._idle.pop()
            except IndexError:
                return None
            if its_turn == turn and time.monotonic() - since < _IDLE_SECONDS_MAX:
                return connection
            connection.close()

    def _connect(self, turn: int, timeout: float) -> Connection:
        name = self._names[turn]
        try:
            return Connection(self._settings.nodes[turn], self._settings.tls, self._headers, timeout)
        except ssl.SSLCertVerificationError as error:
            message = f"{name}: {error}; ca_certs in broker_use_ssl names the authority"
            # Other nodes may have a valid certificate.
            raise (UnreachableError(message, name) if len(self._names) > 1 else RejectedError(message)) from error
        except OSError as error:
            raise UnreachableError(f"cannot connect to {name}: {error!r}", name) from error


def error_of(status: int, message: str) -> UnavailableError | RejectedError:
    return UnavailableError(message) if status in _RETRIABLE else RejectedError(message, status)


def _parse(response: Response, node: str) -> Any:
    status, body, _ = response
    try:
        content = _from_json(body.decode())
    except ValueError:
        content = None
    if not isinstance(content, dict):
        raise error_of(status, f"{node} responded with status {status}: {body[:200]!r}")
    if status >= 300:
        message = str(content.get("message"))
        hint = "; the broker's URL must begin with ottlas://" if "needs TLS" in message else ""
        raise error_of(status, f"{node} responded with status {status}: {message}{hint}")
    return content
