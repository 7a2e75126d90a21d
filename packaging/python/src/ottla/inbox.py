"""Carries deliveries from the package's threads to the one that drains the connection, or runs Celery's event loop."""

import socket
import threading
import time
from collections import deque
from collections.abc import Callable

Delivery = Callable[[], bool]
"""Passes a message to its consumer. Returns False if that no longer wants it."""


class Inbox:
    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._broadcasts: deque[Delivery] = deque()
        self._jobs: deque[Delivery] = deque()
        self._bell: tuple[socket.socket, socket.socket] | None = None

    def put(self, delivery: Delivery, *, is_broadcast: bool) -> None:
        with self._changed:
            if self._bell and not self._has_deliveries():
                self._bell[1].send(b".")
            (self._broadcasts if is_broadcast else self._jobs).append(delivery)
            self._changed.notify()

    def deliver(self, timeout: float | None) -> bool:
        """Delivers one message, or returns False after `timeout`. Broadcasts go first: one may revoke a job."""
        deadline = None if timeout is None else time.monotonic() + timeout
        while True:
            with self._changed:
                left = None if deadline is None else deadline - time.monotonic()
                if not self._changed.wait_for(self._has_deliveries, left):
                    return False
                delivery = (self._broadcasts or self._jobs).popleft()
                if self._bell and not self._has_deliveries():
                    self._bell[0].recv(1)
            if delivery():
                return True

    def bell(self) -> socket.socket:
        """Returns a socket that is readable while there are deliveries."""
        with self._changed:
            if self._bell is None:
                self._bell = socket.socketpair()
                if self._has_deliveries():
                    self._bell[1].send(b".")
            return self._bell[0]

    def close(self) -> None:
        with self._changed:
            for end in self._bell or ():
                end.close()
            self._bell = None

    def _has_deliveries(self) -> bool:
        return bool(self._broadcasts or self._jobs)
