"""The routes for queues. A missing queue is created by the first request that needs it."""

import os
import socket
import uuid
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, NotRequired, TypedDict

from .cluster import Cluster, Hangup, Request, error_of
from .creation import create_queue
from .errors import RejectedError, UnavailableError, unless

JOBS_MAX = 100
"""The most jobs of a take."""


class Job(TypedDict):
    id: str
    topic_id: str
    receipt: str
    attempt: int
    isolate: bool
    lock_ms: int
    value: NotRequired[str | None]


class Verdict(TypedDict):
    verdict: str
    reason: NotRequired[str]
    delay_ms: NotRequired[int]


@dataclass
class Take:
    topic: str
    max: int = 0
    take_id: str | None = None
    verdicts: Sequence[tuple[str, Verdict]] = ()
    """Each with its receipt, which may be of any queue."""
    wait: float = 0
    timeout_max: float = float("inf")
    hangup: Hangup | None = None


@dataclass
class Taken:
    jobs: list[Job] = field(default_factory=list)
    statuses: list[int] = field(default_factory=list)
    """One for each verdict."""
    error: UnavailableError | RejectedError | None = None
    """The failure of the take, which may hold jobs nevertheless."""


def new_take_id() -> str:
    return uuid.uuid4().hex


class Queues:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._worker = f"{socket.gethostname()[:150]}:{os.getpid()}"

    def add(self, topic: str, job: dict[str, Any]) -> None:
        """Returns once the job is on disk. Its unique id makes the retries safe."""
        try:
            self._send_creating(topic, Request("POST", f"/queues/{topic}/jobs", body={"jobs": [job]}))
        except RejectedError as error:
            if error.status != 409 or "queue.headers" not in str(error):
                raise
            # The node's words invite setting that config, which would convert the topic.
            raise RejectedError(
                f"topic {topic} is not a queue: give the queue another name, or run `ottla queue create {topic}` to "
                "make its records jobs",
                error.status,
            ) from error

    def create(self, topic: str) -> None:
        create_queue(self._cluster, topic)

    def take(self, take: Take) -> Taken:
        """Sends one request, and returns its failure as a part of the result."""
        try:
            response = self._cluster.send_once(self._request(take))
        except (UnavailableError, RejectedError) as error:
            return Taken(statuses=[503] * len(take.verdicts), error=error)
        failure = response.get("take_failure")
        return Taken(
            jobs=response["jobs"],
            statuses=[outcome["status"] for outcome in response.get("acknowledged", ())],
            error=error_of(failure["status"], failure["error"]["message"]) if failure else None,
        )

    def take_now(self, topic: str, count: int) -> list[Job]:
        """Takes jobs without waiting for one, with retries."""
        jobs: list[Job] = self._send_creating(topic, self._request(Take(topic, count, new_take_id())))["jobs"]
        return jobs

    def size(self, topic: str) -> int | None:
        """The jobs that are due and that no worker holds, or None if there is no such queue."""
        queue = unless(404, lambda: self._cluster.send(Request("GET", f"/queues/{topic}")))
        return None if queue is None else int(queue["waiting"] + queue["retrying"])

    def purge(self, topic: str) -> int:
        """Drops the jobs that no worker holds, and returns their number."""
        drained = unless(
            404, lambda: self._cluster.send(Request("POST", f"/queues/{topic}/drain", body={"delayed": True}))
        )
        return 0 if drained is None else int(drained["purged"])

    def _request(self, take: Take) -> Request:
        query = {"max": take.max, "worker": self._worker, **({"id": take.take_id} if take.take_id else {})}
        entries = [{"receipt": receipt, **verdict} for receipt, verdict in take.verdicts]
        body = {"acknowledge": entries} if entries else None
        return Request("POST", f"/queues/{take.topic}/take", query, body, take.wait, take.timeout_max, take.hangup)

    def _send_creating(self, topic: str, request: Request) -> Any:
        response = unless(404, lambda: self._cluster.send(request))
        if response is not None:
            return response
        self.create(topic)
        return self._cluster.send(request)
