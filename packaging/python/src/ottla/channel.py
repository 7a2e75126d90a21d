"""kombu's channel: decides whether a message is a job or a broadcast, and turns acknowledgements into verdicts."""

import logging
import os
import re
import time
from collections.abc import Callable
from functools import partial
from queue import Empty
from typing import Any

from amqp.exceptions import NotFound
from amqp.protocol import queue_declare_ok_t
from kombu.transport import virtual
from kombu.utils import json
from kombu.utils.uuid import uuid

from . import envelope
from .broadcast import Subscription
from .cluster import BODY_BYTES_MAX
from .envelope import Message
from .errors import RejectedError, UnavailableError
from .names import broadcast_topic, queue_topic
from .queues import Verdict
from .worker import Worker
lazy from .transport import Transport

logger = logging.getLogger(__name__)

_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


class _RetriedTag(str):
    """The delivery tag of a message whose publication has failed, and may have been stored nevertheless."""


class Channel(virtual.Channel):
    """Its `Worker` tracks the unacknowledged messages, in place of kombu's `QoS`."""

    def __init__(self, connection: Transport, **kwargs: Any) -> None:
        super().__init__(connection, **kwargs)
        self._session = connection.session
        self._settings = self._session.settings
        self._worker: Worker | None = None
        self._prefetch_count = 0
        self._callbacks: dict[str, Callable[..., Any] | None] = {}

    def queue_declare(self, queue: str | None = None, passive: bool = False, **kwargs: Any) -> queue_declare_ok_t:
        """Creates nothing: only a later binding tells whether the queue needs a topic. Counts only if `passive`."""
        queue = queue or f"amq.gen-{uuid()}"
        if kwargs.get("auto_delete") and _UUID.fullmatch(queue):
            raise RejectedError("the result backend rpc:// would leave a topic behind for each client: use another one")
        if not passive or queue in self._session.subscriptions:
            return queue_declare_ok_t(queue, 0, 0)
        size = self._session.queues.size(self._topic(queue))
        if size is None:
            raise NotFound(f"NOT_FOUND - no queue {queue!r}")
        return queue_declare_ok_t(queue, size, 0)

    def queue_bind(
        self,
        queue: str,
        exchange: str | None = None,
        routing_key: str = "",
        arguments: dict[str, Any] | None = None,
        **kwargs: Any,
    ) -> None:
        subscriptions = self._session.subscriptions
        if exchange and self._is_broadcast(exchange) and exchange not in subscriptions.get(queue, ()):
            subscription = Subscription(self._session.topics, self._broadcast_topic(exchange))
            subscriptions.setdefault(queue, {})[exchange] = subscription
        super().queue_bind(queue, exchange, routing_key, arguments, **kwargs)

    def queue_delete(self, queue: str, if_unused: bool = False, if_empty: bool = False, **kwargs: Any) -> None:
        """Empties a job queue. Its topic stays, for `ottla queue delete`."""
        if queue not in self._session.subscriptions:
            if not if_empty:
                self._purge(queue)
            return
        for subscription in self._session.subscriptions.pop(queue).values():
            subscription.stop()
        for exchange, routing_key, arguments in list(self.state.queue_bindings(queue)):
            self.queue_unbind(queue, exchange, routing_key, arguments)
        self.state.queue_bindings_delete(queue)

    def basic_publish(self, message: Any, exchange: str, routing_key: str, **kwargs: Any) -> None:
        """kombu's retries share their properties. They keep the tag, by which a repeat is recognised."""
        properties = message["properties"]
        earlier = properties.get("delivery_tag")
        self._inplace_augment_message(message, exchange, routing_key)
        if isinstance(earlier, _RetriedTag):
            properties["delivery_tag"] = str(earlier)

        try:
            self._route(message, exchange, routing_key)
        except UnavailableError:
            properties["delivery_tag"] = _RetriedTag(properties["delivery_tag"])
            raise

    def basic_consume(
        self, queue: str, no_ack: bool, callback: Callable[..., Any] | None, consumer_tag: str | None, **kwargs: Any
    ) -> str:
        super().basic_consume(queue, True, callback, consumer_tag, **kwargs)
        self._callbacks[queue] = callback
        inbox = self._session.inbox
        if queue in self._session.subscriptions:
            for subscription in self._session.subscriptions[queue].values():
                subscription.start(lambda it: inbox.put(partial(self._deliver_broadcast, queue, it), is_broadcast=True))
        else:
            deliver = partial(self._deliver_job, queue, no_ack)
            self._jobs().consume(self._topic(queue), lambda it: inbox.put(partial(deliver, it), is_broadcast=False))
        return consumer_tag or ""

    def basic_cancel(self, consumer_tag: str) -> None:
        queue = self._tag_to_queue.get(consumer_tag)
        super().basic_cancel(consumer_tag)
        if queue is None or self._session.is_inherited:
            return
        self._callbacks.pop(queue, None)
        for subscription in self._session.subscriptions.get(queue, {}).values():
            subscription.stop()
        if self._worker:
            self._worker.cancel(self._topic(queue))

    def basic_get(self, queue: str, no_ack: bool = False, **kwargs: Any) -> virtual.Message | None:
        try:
            message = self.Message(self._get(queue), channel=self)
        except Empty:
            return None
        if no_ack:
            self.basic_ack(str(message.delivery_tag))
        return message

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        self._prefetch_count = prefetch_count
        if self._worker:
            self._worker.set_prefetch_count(prefetch_count)

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        self._settle(delivery_tag, Verdict(verdict="accept"))

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        # A requeue uses an attempt. That marks the task as redelivered, and ends one that kills each of its processes.
        self._settle(delivery_tag, Verdict(verdict="release" if requeue else "reject", reason="rejected by its worker"))

    def basic_recover(self, requeue: bool = False) -> None:
        if not requeue:
            raise NotImplementedError("recover needs requeue=True")
        if self._worker:
            self._worker.settle_all(Verdict(verdict="defer"))

    def close(self) -> None:
        super().close()
        if self._worker:
            self._worker.close()

    def _next_delivery_tag(self) -> str:
        """As unique as kombu's UUID, in a fraction of the time."""
        return os.urandom(16).hex()

    def _route(self, message: Message, exchange: str, routing_key: str) -> None:
        if exchange and self._is_broadcast(exchange):
            self._broadcast(exchange, message)
        elif queues := self._lookup(exchange, routing_key):
            for queue in queues:
                self._put(queue, message)
        elif self._session.topics.exists(self._broadcast_topic(exchange)):
            # Celery does not declare the exchange of a `Broadcast` queue before it sends a task there.
            self._broadcast(exchange, message)
        else:
            raise RejectedError(
                f"no queue is bound to the exchange {exchange!r} with the routing key {routing_key!r}: bindings are "
                "not stored in the broker, so name the queue in the route"
            )

    def _put(self, queue: str, message: Any, **kwargs: Any) -> None:
        topic, job = self._topic(queue), envelope.to_job(message, self._settings, time.time())
        try:
            self._session.queues.add(topic, job)
        except RejectedError as error:
            if error.status != 413:
                raise
            raise RejectedError(
                f"task {message['headers'].get('task')} has {len(job['value']):,} bytes with its arguments, which is "
                f"too large ({error}). Pass less data to it, or raise the limit to at most {BODY_BYTES_MAX >> 20} MiB: "
                f"`ottla config alter --topic {topic} --set max.message.bytes={BODY_BYTES_MAX}`",
                error.status,
            ) from error

    def _get(self, queue: str, timeout: float | None = None) -> Message:
        if queue in self._session.subscriptions:
            raise NotImplementedError("a queue of a fanout exchange can only be consumed")
        message = self._jobs().get(self._topic(queue))
        if message is None:
            raise Empty
        return message

    def _size(self, queue: str) -> int:
        return self._session.queues.size(self._topic(queue)) or 0

    def _purge(self, queue: str) -> int:
        try:
            return self._session.queues.purge(self._topic(queue))
        except RejectedError as error:
            # `celery purge` drops the error, and reports an empty queue.
            logger.error("Cannot purge %s: %s", queue, error)
            raise

    def _jobs(self) -> Worker:
        """Starts the threads at the first use, so that a producer has none."""
        if self._worker is None:
            self._worker = Worker(self._session.queues, self._settings)
            self._worker.set_prefetch_count(self._prefetch_count)
        return self._worker

    def _settle(self, delivery_tag: str, verdict: Verdict) -> None:
        if self._worker:
            self._worker.settle(delivery_tag, verdict)

    def _deliver_job(self, queue: str, no_ack: bool, message: Message) -> bool:
        tag = message["properties"]["delivery_tag"]
        if not self._jobs().claim(tag):
            return False
        parsed = self._parse(message)
        if parsed is None:
            self._settle(tag, Verdict(verdict="reject", reason="the message's body is malformed"))
            return False
        if no_ack:
            self.basic_ack(tag)
        if self._deliver(queue, parsed):
            return True
        self._settle(tag, Verdict(verdict="defer"))
        return False

    def _deliver_broadcast(self, queue: str, message: Message) -> bool:
        if queue not in self._callbacks:
            return False
        route = message["properties"]["delivery_info"]
        if queue not in self._lookup(route.get("exchange"), route.get("routing_key") or ""):
            return False
        parsed = self._parse(message)
        return parsed is not None and self._deliver(queue, parsed)

    def _parse(self, message: Message) -> virtual.Message | None:
        try:
            return self.Message(message, channel=self)
        except (ValueError, TypeError, AttributeError) as error:
            # Raising would end the worker, and then each one that gets the message.
            logger.error("Cannot decode a message: %r", error)
            return None

    def _deliver(self, queue: str, message: virtual.Message) -> bool:
        callback = self._callbacks.get(queue)
        if callback:
            callback(message)
        return callback is not None

    def _broadcast(self, exchange: str, message: Message) -> None:
        topic, text = self._broadcast_topic(exchange), json.dumps(message)
        is_reply = exchange.startswith("reply.") and exchange.endswith(".pidbox")
        if is_reply or exchange == self._settings.event_exchange:
            self._session.outbox.put(topic, text)
        else:
            self._session.topics.write(topic, [text])

    def _is_broadcast(self, exchange: str) -> bool:
        is_celerys = exchange.endswith(".pidbox") or exchange == self._settings.event_exchange
        return is_celerys or self.typeof(exchange).type == "fanout"

    def _topic(self, queue: str) -> str:
        return queue_topic(self._settings.topic_prefix, queue)

    def _broadcast_topic(self, exchange: str) -> str:
        return broadcast_topic(self._settings.topic_prefix, exchange)
