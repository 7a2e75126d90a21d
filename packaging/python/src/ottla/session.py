"""The parts that the channels of one connection share."""

import os

from .broadcast import Outbox, Subscription, Topics
from .cluster import Cluster
from .inbox import Inbox
from .queues import Queues
from .settings import Settings


class Session:
    """Raises `UnavailableError` if no node accepts a connection."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._pid = os.getpid()
        self._cluster = Cluster(settings)
        self._cluster.connect()
        self.queues = Queues(self._cluster)
        self.topics = Topics(self._cluster)
        self.inbox = Inbox()
        self.subscriptions: dict[str, dict[str, Subscription]] = {}
        """By queue and by exchange. A queue that is listed here exists only in this process."""
        self._outbox: Outbox | None = None

    @property
    def is_inherited(self) -> bool:
        """True after a fork. The threads are then gone, and the jobs and sockets still belong to the parent."""
        return self._pid != os.getpid()

    @property
    def outbox(self) -> Outbox:
        if self._outbox is None or self._outbox.pid != os.getpid():
            # Nobody waits for the outbox, or repeats its writes.
            self._outbox = Outbox(Topics(self._cluster, waits_for_restart=True))
        return self._outbox

    def close(self) -> None:
        if self._outbox:
            self._outbox.close()
        if not self.is_inherited:
            self.inbox.close()
        self._cluster.close()
