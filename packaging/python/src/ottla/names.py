"""The topics of queues and exchanges. Waiting tasks are stored under these names, so they must never change."""

import functools
import hashlib
import re

# A topic has up to 249 characters, and that of a queue's dead letters adds "dlq.".
_LENGTH_MAX = 240
_ILLEGAL = re.compile(r"[^A-Za-z0-9._-]")


@functools.lru_cache
def queue_topic(prefix: str, queue: str) -> str:
    """Returns the name itself if it is legal, and else a likeness with a hash that keeps different names apart."""
    name = prefix + queue
    is_reserved = name in ("", ".", "..") or name.startswith("__")
    if len(name) <= _LENGTH_MAX and not is_reserved and not _ILLEGAL.search(name):
        return name
    digest = hashlib.sha256(name.encode()).hexdigest()[:12]
    likeness = _ILLEGAL.sub("-", name).lstrip("_")
    return f"{likeness[: _LENGTH_MAX - len(digest) - 1]}-{digest}"


def broadcast_topic(prefix: str, exchange: str) -> str:
    """An exchange often has the name of a queue, so its topic needs a word of its own."""
    return queue_topic(prefix, f"broadcast.{exchange}")
