"""Creates a missing queue. It never converts a topic that has records: workers would get those of another program."""

import logging

from .cluster import Cluster, Request
from .errors import RejectedError

logger = logging.getLogger(__name__)

# The backoff follows a killed worker or a requeue, not a task's failure, so it is short.
_NEW_QUEUE = {"backoff_ms": 250, "backoff_max_ms": 10_000}


def create_queue(cluster: Cluster, topic: str) -> None:
    try:
        created = cluster.send(Request("PUT", f"/queues/{topic}", body={**_NEW_QUEUE, "convert": False}))
    except RejectedError as error:
        raise RejectedError(f"cannot create the queue {topic}: {error}", error.status) from error
    for warning in created.get("warnings", ()):
        logger.warning("Queue %s: %s", topic, warning)
