"""Creates a missing queue. It never converts a topic that has records: workers would get those of another program."""

import logging
from typing import Any

from .cluster import Cluster, Request
from .errors import RejectedError, unless

logger = logging.getLogger(__name__)

# The backoff follows a killed worker or a requeue, not a task's failure, so it is short.
_NEW_QUEUE = {"backoff_ms": 250, "backoff_max_ms": 10_000}
_QUEUE_FLAGS = ("queue.headers", "retention.until.finished")


def create_queue(cluster: Cluster, topic: str) -> None:
    try:
        created = _put(cluster, topic)
    except RejectedError as error:
        raise RejectedError(f"cannot create the queue {topic}: {error}", error.status) from error
    for warning in created.get("warnings", ()):
        logger.warning("Queue %s: %s", topic, warning)


def _put(cluster: Cluster, topic: str) -> Any:
    try:
        return cluster.send(Request("PUT", f"/queues/{topic}", body={**_NEW_QUEUE, "convert": False}))
    except RejectedError as error:
        if error.status != 400 or "`convert`" not in str(error):
            raise

    # An older node does not know the field, and converts any topic.
    if unless(404, lambda: _has_plain_records(cluster, topic)):
        raise RejectedError(
            f"topic {topic} has records, and is not a queue: give the queue another name, or run "
            f"`ottla queue create {topic}` to make them jobs",
            409,
        )
    return cluster.send(Request("PUT", f"/queues/{topic}", body=_NEW_QUEUE))


def _has_plain_records(cluster: Cluster, topic: str) -> bool:
    # Another process may be creating the queue, and a producer may have added to it already.
    configs = cluster.send(Request("GET", f"/topics/{topic}/configs"))["items"]
    if any(config["name"] in _QUEUE_FLAGS and config["value"] == "true" for config in configs):
        return False

    # A partition without a leader has no offsets, and may have records.
    partitions = cluster.send(Request("GET", f"/topics/{topic}"))["partitions"]
    return any(it["end_offset"] is None or it["start_offset"] != it["end_offset"] for it in partitions)
