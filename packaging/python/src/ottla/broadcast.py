"""Exchanges whose messages reach every listener: remote control, events and fanouts.

Each has a plain topic of one partition, whose format is in `records`.
"""

import atexit
import logging
import os
import threading
from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import chain, groupby

from . import envelope, records
from .cluster import Cluster, Hangup, Request, pause_seconds
from .envelope import Message
from .errors import REQUEST_ERRORS, RejectedError

logger = logging.getLogger(__name__)

_POLL_SECONDS = 10
_HOUR_MS = "3600000"
_BUFFERED_MAX = 10_000
_FLUSH_SECONDS = 5
_REMEMBERED_TAGS = 1000


class Topics:
    """The routes for plain topics. A message is passed as its JSON."""

    def __init__(self, cluster: Cluster, *, waits_for_restart: bool = False) -> None:
        self._cluster = cluster
        self._send = partial(cluster.send, waits_for_restart=waits_for_restart)
        self._known: set[str] = set()

    def exists(self, topic: str) -> bool:
        return topic in self._known or self._end(topic) is not None

    def end(self, topic: str) -> str:
        """Returns the cursor after the last record. Creates a missing topic."""
        cursor = self._end(topic)
        if cursor is not None:
            return cursor
        configs = {"cleanup.policy": "delete", "retention.ms": _HOUR_MS, "segment.ms": _HOUR_MS}
        try:
            self._send(Request("POST", "/topics", body={"topic": topic, "partitions": 1, "configs": configs}))
        except RejectedError as error:
            # Another process has been quicker.
            if error.status != 409:
                raise
        self._known.add(topic)
        return "0:0"

    def write(self, topic: str, messages: list[str]) -> None:
        # A topic that the write created would keep its records for a week.
        if topic not in self._known:
            self.end(topic)
        for record in records.pack(messages):
            self._send(Request("POST", f"/topics/{topic}/records", {"partition": 0}, record))

    def poll(self, topic: str, cursor: str, hangup: Hangup) -> tuple[list[str | None], str]:
        """Waits for records after `cursor`, and returns their values and the next cursor."""
        request = Request("GET", f"/topics/{topic}/records", {"cursor": cursor}, wait=_POLL_SECONDS, hangup=hangup)
        try:
            page = self._cluster.send_once(request)
        except RejectedError as error:
            if error.status != 404:
                raise
            # The topic was deleted, or is too new for this node.
            self.end(topic)
            hangup.wait(pause_seconds(2))
            return [], "0:0"
        return [record.get("value") for record in page["records"]], page["cursor"]

    def _end(self, topic: str) -> str | None:
        try:
            page = self._send(Request("GET", f"/topics/{topic}/records", {"from": "end", "partition": 0}))
        except RejectedError as error:
            if error.status != 404:
                raise
            return None
        self._known.add(topic)
        # A record that has arrived during the request belongs to the listener too.
        return f"0:{page['records'][0]['offset']}" if page["records"] else str(page["cursor"])


class Subscription:
    """Follows a topic from the moment of its construction, which is when a queue is bound."""

    def __init__(self, topics: Topics, topic: str) -> None:
        self._topics = topics
        self._topic = topic
        self._cursor = topics.end(topic)
        self._lock = threading.Lock()
        self._unpacker = records.Unpacker()
        self._seen: dict[object, None] = {}
        self._hangup = Hangup()

    def start(self, on_message: Callable[[Message], None]) -> None:
        """Calls `on_message` in another thread, beginning where the last `stop` has left off."""
        self.stop()
        self._hangup = Hangup()
        arguments = (on_message, self._hangup)
        threading.Thread(target=self._follow, args=arguments, name=f"ottla-{self._topic}", daemon=True).start()

    def stop(self) -> None:
        self._hangup.set()

    def _follow(self, on_message: Callable[[Message], None], hangup: Hangup) -> None:
        failures = 0
        while not hangup.is_set():
            try:
                values, cursor = self._topics.poll(self._topic, self._cursor, hangup)
            except REQUEST_ERRORS as error:
                failures += 1
                if failures.bit_count() == 1 and not hangup.is_set():
                    logger.warning("Cannot read %s, and will retry: %s", self._topic, error)
                hangup.wait(pause_seconds(failures))
                continue
            failures = 0
            with self._lock:
                if not hangup.is_set():
                    self._cursor = cursor
                    for message in filter(self._is_new, chain.from_iterable(map(self._messages, values))):
                        on_message(message)

    def _messages(self, value: str | None) -> list[Message]:
        try:
            return [envelope.from_value(text) for text in self._unpacker.unpack(value)]
        except ValueError as error:
            logger.warning("Skipping a record of %s: %s", self._topic, error)
            return []

    def _is_new(self, message: Message) -> bool:
        """A write that was retried may have stored its record twice."""
        tag = message["properties"]["delivery_tag"] = str(message["properties"].get("delivery_tag"))
        if tag in self._seen:
            return False
        self._seen[tag] = None
        if len(self._seen) > _REMEMBERED_TAGS:
            del self._seen[next(iter(self._seen))]
        return True


class Outbox:
    """Writes events and replies in the background. Celery sends them from its event loop, which must not wait."""

    def __init__(self, topics: Topics) -> None:
        self._topics = topics
        self.pid = os.getpid()
        self._changed = threading.Condition()
        # A long outage drops the oldest.
        self._buffer: deque[tuple[str, str]] = deque(maxlen=_BUFFERED_MAX)
        self._is_closing = False
        self._thread = threading.Thread(target=self._run, name="ottla-outbox", daemon=True)
        self._thread.start()
        atexit.register(self.close)

    def put(self, topic: str, message: str) -> None:
        with self._changed:
            self._buffer.append((topic, message))
            self._changed.notify()

    def close(self) -> None:
        """Waits a few seconds for the remaining messages."""
        atexit.unregister(self.close)
        if self.pid != os.getpid():
            return
        with self._changed:
            self._is_closing = True
            self._changed.notify()
        self._thread.join(_FLUSH_SECONDS)

    def _run(self) -> None:
        while batch := self._next_batch():
            for topic, entries in groupby(batch, key=lambda entry: entry[0]):
                messages = [message for _, message in entries]
                try:
                    self._topics.write(topic, messages)
                except REQUEST_ERRORS as error:
                    logger.warning("Dropping %d messages for %s: %s", len(messages), topic, error)

    def _next_batch(self) -> list[tuple[str, str]]:
        with self._changed:
            self._changed.wait_for(lambda: self._buffer or self._is_closing)
            batch: list[tuple[str, str]] = []
            size = 0
            while self._buffer and (not batch or size + len(self._buffer[0][1]) <= records.TEXT_MAX):
                batch.append(self._buffer.popleft())
                size += len(batch[-1][1])
            return batch
