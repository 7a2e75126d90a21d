"""The jobs that one channel holds, from their take until their verdict is on disk. No I/O, clock or lock."""

import logging
from dataclasses import dataclass

from .queues import Job, Verdict

logger = logging.getLogger(__name__)

# The body of a take has at most 256 KiB, and a receipt contains the names of its topic and its group.
_VERDICTS_MAX = 200
# Without a prefetch limit, one worker must not use up the 2,000 locks of a partition.
_UNLIMITED = 1000


@dataclass(eq=False)
class Hold:
    tag: str
    """kombu's delivery tag. It stays when the job gets another receipt."""
    topic: str
    job: Job
    due: float
    """The time for the next renewal, or for a repeat of the verdict."""
    verdict: Verdict | None = None
    verdict_sends: int = 0
    is_delivered: bool = False

    @property
    def lock_seconds(self) -> float:
        return self.job["lock_ms"] / 1000


Entry = tuple[Hold, str, Verdict]
"""A verdict or a renewal in flight, with the receipt that it was sent for."""


class Ledger:
    def __init__(self) -> None:
        self.prefetch_count = 0
        # The jobs without a verdict, by their tag and by their identity.
        self._open: dict[str, Hold] = {}
        self._by_identity: dict[tuple[str, str], Hold] = {}
        self._suspects: set[Hold] = set()
        # The jobs whose verdict is not confirmed, and those among them whose verdict was never sent.
        self._settled: set[Hold] = set()
        self._unsent: list[Hold] = []

    @property
    def free_slots(self) -> int:
        # A job that is suspected of crashing its workers must not use up the attempts of others.
        return 0 if self._suspects else max(0, (self.prefetch_count or _UNLIMITED) - len(self._open))

    @property
    def has_unsent(self) -> bool:
        return bool(self._unsent)

    @property
    def unconfirmed(self) -> int:
        return len(self._settled)

    def open_holds(self) -> list[Hold]:
        return list(self._open.values())

    def get(self, tag: str) -> Hold | None:
        return self._open.get(tag)

    def admit(self, topic: str, job: Job, now: float) -> Hold | None:
        """Returns None if the job is still here from a delivery whose lock has ended. That one gets the new lock."""
        due = now + job["lock_ms"] / 3000
        if known := self._by_identity.get(_identity(job)):
            known.job, known.due = job, due
            return None
        hold = Hold(f"{job['receipt']}/{now}", topic, job, due)
        self._open[hold.tag] = self._by_identity[_identity(job)] = hold
        if job["isolate"]:
            self._suspects.add(hold)
        return hold

    def settle(self, tag: str, verdict: Verdict) -> None:
        """Frees the job's slot. A job that has a verdict keeps it."""
        hold = self._open.pop(tag, None)
        if hold is None:
            return
        del self._by_identity[_identity(hold.job)]
        self._suspects.discard(hold)
        hold.verdict = verdict
        self._settled.add(hold)
        self._unsent.append(hold)

    def next_verdicts(self) -> list[Entry]:
        """Returns verdicts that were never sent. `next_due` returns them again if they fail."""
        holds, self._unsent = self._unsent[:_VERDICTS_MAX], self._unsent[_VERDICTS_MAX:]
        return [_entry(hold) for hold in holds if hold in self._settled]

    def next_due(self, now: float) -> list[Entry]:
        """Returns the renewals and the repeats that are due, with those that soon would need a request of their own."""
        holds = [*self._open.values(), *self._settled]
        if not any(hold.due <= now for hold in holds):
            return []
        soon = sorted((hold for hold in holds if hold.due <= now + hold.lock_seconds / 6), key=lambda hold: hold.due)
        return [_entry(hold) for hold in soon[:_VERDICTS_MAX]]

    def on_statuses(self, entries: list[Entry], statuses: list[int], sent: float) -> bool:
        """Applies the response to a request that began at `sent`. Returns False if an entry has to be repeated."""
        is_complete = True
        for (hold, receipt, verdict), status in zip(entries, statuses, strict=True):
            if receipt != hold.job["receipt"]:
                continue
            if status >= 500 or status == 429:
                hold.due = min(hold.due, sent)
                is_complete = False
            elif verdict is hold.verdict:
                self._on_verdict(hold, status)
            elif status == 200:
                hold.due = sent + hold.lock_seconds / 3
            elif hold.verdict is None:
                logger.warning("The lock on job %s is lost (status %d), so it may run twice", hold.job["id"], status)
                hold.due = float("inf")
        return is_complete

    def _on_verdict(self, hold: Hold, status: int) -> None:
        # A repeat gets 409 if the first request has arrived.
        if status != 200 and not (status == 409 and hold.verdict_sends > 1):
            logger.warning("Job %s was not acknowledged (status %d), so it may run again", hold.job["id"], status)
        self._settled.discard(hold)


def _identity(job: Job) -> tuple[str, str]:
    return job["topic_id"], job["id"]


def _entry(hold: Hold) -> Entry:
    hold.verdict_sends += hold.verdict is not None
    return hold, hold.job["receipt"], hold.verdict or Verdict(verdict="renew")
