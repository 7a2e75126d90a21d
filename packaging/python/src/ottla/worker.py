"""The threads that take, renew and acknowledge the jobs of one channel.

They are threads because Celery's event loop stands still while the solo pool runs a task, and during a warm shutdown.
They retry for ever: an error would make Celery reconnect, and give up the tasks that it is running.

- The *exchange* trades verdicts for new jobs in one request, at the queues that have a backlog, by turns.
- Each queue has a *watcher*, which waits for a job while there is no backlog, and repeats the takes that have failed.
- The *keeper* renews locks, and repeats the verdicts that have failed.
"""

import atexit
import logging
import os
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from . import envelope
from .celery_state import is_cold_shutdown
from .cluster import Hangup, pause_seconds
from .envelope import Message
from .errors import REQUEST_ERRORS, RejectedError
from .ledger import Entry, Hold, Ledger
from .queues import JOBS_MAX, Job, Queues, Take, Taken, Verdict, new_take_id
from .settings import Settings

logger = logging.getLogger(__name__)

_POLL_SECONDS = 10
_KEEPER_SECONDS = 0.25
# Celery itself waits for an `eta` that is this near, as it is when clocks differ.
_EARLY_SECONDS_MAX = 5


@dataclass(eq=False)
class _Source:
    """A queue that is consumed. The exchange takes from it while it has a backlog, and otherwise its watcher."""

    topic: str
    on_message: Callable[[Message], None]
    changed: threading.Condition
    has_backlog: bool = False
    is_in_exchange: bool = False
    failures: int = 0
    """The failed takes in a row. They may hold jobs, so they share their id with the next one."""
    take_id: str = field(default_factory=new_take_id)
    cancelled: Hangup = field(default_factory=Hangup)


class Worker:
    """Any thread may call its methods. Only `get` and `close` wait for the broker."""

    def __init__(self, queues: Queues, settings: Settings) -> None:
        self._queues = queues
        self._settings = settings
        self._pid = os.getpid()
        # Reentrant, because Celery cancels its consumers in a signal handler.
        self._lock = threading.RLock()
        self._has_work = threading.Condition(self._lock)
        self._progressed = threading.Condition(self._lock)
        self._ledger = Ledger()
        self._sources: list[_Source] = []
        self._stopped = threading.Event()
        _spawn("exchange", self._exchange)
        _spawn("keeper", self._keep)
        atexit.register(self.close)

    def set_prefetch_count(self, count: int) -> None:
        with self._lock:
            self._ledger.prefetch_count = count
            self._wake()

    def consume(self, topic: str, on_message: Callable[[Message], None]) -> None:
        """Calls `on_message` in another thread. Its receiver must `claim` the message before it uses it."""
        source = _Source(topic, on_message, threading.Condition(self._lock))
        with self._lock:
            self._sources.append(source)
        _spawn(f"watcher-{topic}", lambda: self._watch(source))

    def cancel(self, topic: str) -> None:
        """Stops taking, and gives back the jobs that were not claimed. The others keep their locks."""
        with self._lock:
            for source in self._sources:
                if source.topic == topic:
                    source.cancelled.set()
                    source.changed.notify()
            for hold in self._ledger.open_holds():
                if hold.topic == topic and not hold.is_delivered:
                    self.settle(hold.tag, Verdict(verdict="defer"))

    def claim(self, tag: str) -> bool:
        """Returns False if the job was given back meanwhile."""
        with self._lock:
            hold = self._ledger.get(tag)
            if hold:
                hold.is_delivered = True
            return hold is not None

    def get(self, topic: str) -> Message | None:
        """Takes and claims one message, whatever the prefetch count."""
        while jobs := self._queues.take_now(topic, 1):
            with self._lock:
                hold = self._ledger.admit(topic, jobs[0], time.monotonic())
                if hold and (message := self._unpack(hold)):
                    hold.is_delivered = True
                    return message
        return None

    def settle(self, tag: str, verdict: Verdict) -> None:
        with self._lock:
            self._ledger.settle(tag, verdict)
            self._wake()

    def settle_all(self, verdict: Verdict) -> None:
        with self._lock:
            for hold in self._ledger.open_holds():
                self.settle(hold.tag, verdict)

    def close(self) -> None:
        """Gives back all jobs, and waits until every verdict is on disk. Only a cold shutdown uses their attempts."""
        atexit.unregister(self.close)
        if self._pid != os.getpid() or self._stopped.is_set():
            return
        with self._lock:
            for source in list(self._sources):
                self.cancel(source.topic)
            # Any task that Celery holds may have been interrupted, and only a used attempt marks it as redelivered.
            interrupted = Verdict(verdict="release", reason="cold shutdown of its worker", delay_ms=0)
            self.settle_all(interrupted if is_cold_shutdown() else Verdict(verdict="defer"))
            # The jobs of a failed take risk only an attempt, but a lost verdict makes its task run again.
            self._progressed.wait_for(lambda: not self._sources, 2 * self._settings.request_timeout)
            self._progressed.wait_for(lambda: not self._ledger.unconfirmed, self._settings.retry_timeout)
            if self._ledger.unconfirmed:
                logger.warning("%d jobs were not acknowledged, and return after their locks", self._ledger.unconfirmed)
            self._stopped.set()
            self._wake()

    def _wake(self) -> None:
        self._has_work.notify()
        for source in self._sources:
            if not source.has_backlog:
                source.changed.notify()

    def _exchange(self) -> None:
        while True:
            with self._lock:
                self._has_work.wait_for(lambda: self._stopped.is_set() or self._ledger.has_unsent or self._backlog())
                if self._stopped.is_set():
                    return
                entries, source = self._ledger.next_verdicts(), self._backlog()
                if source:
                    source.is_in_exchange = True
                    take = Take(source.topic, min(self._ledger.free_slots, JOBS_MAX), source.take_id)
                    if self._settings.queue_order_strategy == "round_robin":
                        self._sources.remove(source)
                        self._sources.append(source)
            if source:
                self._on_taken(source, take, self._send(take, entries)[0])
            elif entries:
                self._send(Take(entries[0][0].topic), entries)

    def _backlog(self) -> _Source | None:
        """The queue from which the exchange should take now."""
        if not self._ledger.free_slots:
            return None
        return next((it for it in self._sources if it.has_backlog and not it.cancelled.is_set()), None)

    def _watch(self, source: _Source) -> None:
        while take := self._next_poll(source):
            taken = self._queues.take(take)
            if isinstance(taken.error, RejectedError) and taken.error.status == 404:
                taken = self._create(source)
            self._on_taken(source, take, taken)
            if isinstance(taken.error, RejectedError) and source.cancelled.is_set():
                break
            if taken.error and not (take.hangup and take.hangup.is_set()):
                self._stopped.wait(pause_seconds(source.failures))
        with self._lock:
            self._sources.remove(source)
            self._progressed.notify_all()

    def _next_poll(self, source: _Source) -> Take | None:
        """Waits until it is the watcher's turn. Returns None once the queue is cancelled, and no take may hold jobs."""
        with self._lock:
            while not self._stopped.is_set():
                is_cancelled = source.cancelled.is_set()
                slots = 0 if is_cancelled or source.has_backlog else min(self._ledger.free_slots, JOBS_MAX)
                if slots:
                    # The watchers of several queues wait for the same slots.
                    count = slots if len(self._sources) == 1 else 1
                    return Take(source.topic, count, source.take_id, wait=_POLL_SECONDS, hangup=source.cancelled)
                if source.failures:
                    return Take(source.topic, 0, source.take_id)
                if is_cancelled and not source.is_in_exchange:
                    break
                source.changed.wait()
        return None

    def _create(self, source: _Source) -> Taken:
        try:
            if not source.cancelled.is_set():
                self._queues.create(source.topic)
        except REQUEST_ERRORS as error:
            return Taken(error=error)
        # A node may not know the new queue yet.
        source.cancelled.wait(pause_seconds(2))
        return Taken()

    def _on_taken(self, source: _Source, take: Take, taken: Taken) -> None:
        with self._lock:
            source.is_in_exchange = False
            source.has_backlog = 0 < take.max <= len(taken.jobs)
            if taken.error:
                source.failures += 1
                if source.failures.bit_count() == 1 and not source.cancelled.is_set():
                    logger.warning("Cannot take jobs from %s, and will retry: %s", source.topic, taken.error)
            else:
                source.failures, source.take_id = 0, new_take_id()
            self._admit(source, taken.jobs)
            if source.cancelled.is_set():
                source.changed.notify()
            self._wake()

    def _admit(self, source: _Source, jobs: list[Job]) -> None:
        for job in jobs:
            has_room = self._ledger.free_slots > 0 and not source.cancelled.is_set()
            hold = self._ledger.admit(source.topic, job, time.monotonic())
            if hold and not has_room:
                self.settle(hold.tag, Verdict(verdict="defer"))
            elif hold and (message := self._unpack(hold)):
                source.on_message(message)

    def _unpack(self, hold: Hold) -> Message | None:
        """Returns the job's message, or settles a job that is not for Celery now."""
        try:
            message = envelope.from_value(hold.job.get("value"))
        except ValueError as error:
            logger.error("Rejecting job %s: %s", hold.job["id"], error)
            self.settle(hold.tag, Verdict(verdict="reject", reason=str(error)[:200]))
            return None
        delay = envelope.delay_seconds(message, self._settings, time.time())
        if delay > _EARLY_SECONDS_MAX:
            self.settle(hold.tag, Verdict(verdict="defer", delay_ms=int(delay * 1000)))
            return None
        message["properties"]["delivery_tag"] = hold.tag
        message["properties"]["delivery_info"]["redelivered"] = hold.job["attempt"] > 1
        return message

    def _keep(self) -> None:
        pause = _KEEPER_SECONDS
        while not self._stopped.wait(pause):
            with self._lock:
                entries = self._ledger.next_due(time.monotonic())
            pause = _KEEPER_SECONDS
            if entries:
                # A node that hangs must leave time to ask another one.
                timeout = min(hold.lock_seconds for hold, _, _ in entries) / 4
                if self._send(Take(entries[0][0].topic, timeout_max=timeout), entries)[1]:
                    pause = 0

    def _send(self, take: Take, entries: list[Entry]) -> tuple[Taken, bool]:
        """Sends `entries` with `take`. Also returns whether all of them have their outcome."""
        take.verdicts = [(receipt, verdict) for _, receipt, verdict in entries]
        sent = time.monotonic()
        taken = self._queues.take(take)
        with self._lock:
            is_complete = self._ledger.on_statuses(entries, taken.statuses, sent)
            self._progressed.notify_all()
        return taken, is_complete


def _spawn(name: str, target: Callable[[], None]) -> None:
    threading.Thread(target=target, name=f"ottla-{name}", daemon=True).start()
