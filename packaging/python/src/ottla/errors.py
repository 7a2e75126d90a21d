"""The two ways in which a request fails. Both are the `OperationalError` that Celery's callers already catch."""

from collections.abc import Callable
from typing import Any

from kombu.exceptions import OperationalError


class UnavailableError(OperationalError):
    """No node has served the request. It may or may not have taken effect, and a repeat can succeed."""


class UnreachableError(UnavailableError):
    """`node` has accepted no connection."""

    def __init__(self, message: str, node: str = "") -> None:
        super().__init__(message)
        self.node = node


class RejectedError(OperationalError):
    """The request is wrong or not allowed, or the queue is full. `status` is that of HTTP, if a node has responded."""

    def __init__(self, message: str, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status


REQUEST_ERRORS = (UnavailableError, RejectedError)


def unless(status: int, send: Callable[[], Any]) -> Any:
    """Returns None in place of a rejection with `status`."""
    try:
        return send()
    except RejectedError as error:
        if error.status != status:
            raise
        return None
