"""kombu's transport: the life of a connection, and its place in Celery's event loop."""

import sys
from collections.abc import Callable
from functools import partial
from importlib.metadata import version
from typing import Any, Self

from kombu import Connection
from kombu.transport import virtual

from .channel import Channel
from .errors import RejectedError, UnavailableError
from .session import Session
from .settings import HTTP_PORT, read_settings


class Transport(virtual.Transport):
    """The broker `ottla://`."""

    Channel = Channel
    default_port = HTTP_PORT
    driver_type = "ottla"
    driver_name = "ottla"
    implements = virtual.Transport.implements.extend(
        asynchronous=True, exchange_type=frozenset(["direct", "topic", "fanout"])
    )
    connection_errors = (*virtual.Transport.connection_errors, UnavailableError)
    channel_errors = (*virtual.Transport.channel_errors, RejectedError)
    recoverable_connection_errors = (UnavailableError,)
    recoverable_channel_errors = ()

    needs_tls = False
    session: Session

    def __init__(self, client: Connection, **kwargs: Any) -> None:
        super().__init__(client, **kwargs)
        self._unregister: Callable[[], None] | None = None
        # A starting worker learns of revoked tasks from the others, but only on the brokers that Celery lists.
        if mingle := sys.modules.get("celery.worker.consumer.mingle"):
            mingle.Mingle.compatible_transports.add(self.driver_type)

    def driver_version(self) -> str:
        return version("ottla")

    def establish_connection(self) -> Self:
        assert self.client is not None
        self.session = Session(read_settings(self.client, needs_tls=self.needs_tls))
        return super().establish_connection()

    def close_connection(self, connection: Connection) -> None:
        super().close_connection(connection)
        if self._unregister and not self.session.is_inherited:
            self._unregister()
        self._unregister = None
        self.session.close()

    def drain_events(self, connection: Connection, timeout: float | None = None) -> None:  # type: ignore[override]
        if not self.session.inbox.deliver(timeout):
            raise TimeoutError

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:
        # One message for each turn of the loop, so that a shutdown or an acknowledgement waits for no backlog.
        bell = self.session.inbox.bell().fileno()
        loop.add_reader(bell, self.session.inbox.deliver, 0)
        self._unregister = partial(loop.remove, bell)


class TlsTransport(Transport):
    """The broker `ottlas://`."""

    needs_tls = True
