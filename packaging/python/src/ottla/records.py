"""The records of a broadcast topic. Listeners of other versions read them too, so a form must never change.

A record is a JSON array of messages, each as its text, so that events can share a write. A long message is cut into
parts instead, each a record `{"id", "index", "count", "text"}`. The records of other writers may lie between them.
"""

import uuid
from typing import Any

from kombu.utils import json

TEXT_MAX = 256 * 1024
"""The characters of messages in a record. They are ASCII, so escaping keeps it far below a topic's 1 MiB."""

# All workers reply to a command at once, and one that is killed leaves its message unfinished.
_UNFINISHED_MAX = 1000


def pack(texts: list[str]) -> list[object]:
    """Returns the records for one message, or for several that fit `TEXT_MAX` together."""
    if len(texts) > 1 or len(texts[0]) <= TEXT_MAX:
        return [texts]
    parts = [texts[0][start : start + TEXT_MAX] for start in range(0, len(texts[0]), TEXT_MAX)]
    shared = {"id": uuid.uuid4().hex, "count": len(parts)}
    return [{**shared, "index": index, "text": part} for index, part in enumerate(parts)]


class Unpacker:
    def __init__(self) -> None:
        self._unfinished: dict[str, dict[int, str]] = {}

    def unpack(self, value: str | None) -> list[str]:
        """Returns the messages that the record has or completes. Raises `ValueError` for that of another writer."""
        try:
            record = json.loads(value or "")
            return self._add_part(record) if isinstance(record, dict) else list(record)
        except (TypeError, LookupError, RecursionError) as error:
            raise ValueError(f"the record has no messages of Celery: {error!r}") from error

    def _add_part(self, part: dict[str, Any]) -> list[str]:
        texts = self._unfinished.pop(part["id"], {})
        texts[part["index"]] = part["text"]
        if len(texts) == part["count"]:
            return ["".join(texts[index] for index in range(len(texts)))]

        # Without its first part, this is a repeat of a finished message, or one that began before the listener.
        if 0 in texts:
            self._unfinished[part["id"]] = texts
        if len(self._unfinished) > _UNFINISHED_MAX:
            del self._unfinished[next(iter(self._unfinished))]
        return []
