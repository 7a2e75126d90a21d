"""Turns kombu's messages into jobs and back. A job's value is the JSON that kombu also stores in Redis."""

from datetime import UTC, datetime
from math import ceil
from typing import Any

from kombu.utils import json

from .settings import Settings

Message = dict[str, Any]

_ID_BYTES_MAX = 1024
# kombu's `dumps` would build an encoder for each message.
_to_json = json.JSONEncoder(separators=(",", ":")).encode


def to_job(message: Message, settings: Settings, now: float) -> dict[str, Any]:
    """Returns the job to add. `now` is in seconds since 1970."""
    # The tag is new for each message, unlike a task's id, which its retries share.
    tag = message["properties"]["delivery_tag"]
    job = {
        "value": _to_json(message),
        # The field `unique` would also look up whether this is a repeat, which takes time and is of no interest.
        "key": tag,
        "headers": [{"key": "ottla-unique", "value": tag}],
        # A killed worker costs each of its prefetched tasks an attempt, so a queue's own five are too few.
        "attempts": settings.attempts,
    }
    task_id = message["headers"].get("id")
    if isinstance(task_id, str) and 0 < len(task_id.encode()) <= _ID_BYTES_MAX:
        job["id"] = task_id
    if priority := _priority(message, settings.priority_steps):
        job["priority"] = priority
    if delay := delay_seconds(message, settings, now):
        job["at"] = ceil((now + delay) * 1000)
    return job


def from_value(value: str | None) -> Message:
    """Raises `ValueError` if another kind of producer has written the job."""
    try:
        message: Message = json.loads(value or "")
        message["headers"] = dict(message.get("headers") or {})
        message["properties"]["delivery_info"] = dict(message["properties"].get("delivery_info") or {})
    except (ValueError, TypeError, LookupError, AttributeError, ArithmeticError, RecursionError) as error:
        raise ValueError(f"the job is not a message of Celery: {error!r}") from error
    return message


def delay_seconds(message: Message, settings: Settings, now: float) -> float:
    """The part of the time until the task's `eta` that one delay in the broker can cover."""
    if (due := _time_of(message, "eta")) is None:
        return 0
    # Only a worker can report that the task has expired.
    if (expires := _time_of(message, "expires")) is not None:
        due = min(due, expires)
    return max(0, min(due - now, settings.delay_max))


def _time_of(message: Message, header: str) -> float | None:
    if not (text := message["headers"].get(header)):
        return None
    try:
        time = datetime.fromisoformat(text)
        # Celery's workers read a time without a zone as UTC.
        return time.replace(tzinfo=time.tzinfo or UTC).timestamp()
    except ValueError, TypeError:
        # The worker reports a malformed one.
        return None


def _priority(message: Message, steps: tuple[int, ...]) -> int:
    """As on Redis: 0 goes first, 9 last, and a number counts as the step at or below it."""
    try:
        priority = min(int(message["properties"].get("priority") or 0), 9)
    except ValueError, TypeError:
        return 0
    return priority and max((step for step in steps if step <= priority), default=0)
