"""Copies streams from Redis to Ottla, with their IDs, groups and pending entries. Stop their producers and consumers first."""

import sys
from typing import Any, cast

import redis

PAGE = 500


def connect(url: str) -> redis.Redis:
    client = redis.Redis.from_url(url, protocol=2, socket_timeout=60)
    # redis-py would make a dictionary of an entry, which loses fields that have the same name.
    client.set_response_callback("XRANGE", lambda reply, **_: reply)
    return client


def state(client: redis.Redis, key: str) -> tuple[int, bytes, list[tuple[bytes, bytes]]]:
    """Returns the stream's length, its last ID, and the name and position of each group."""
    stream: Any = client.xinfo_stream(key)
    groups: Any = client.xinfo_groups(key)
    return stream["length"], stream["last-generated-id"], [(group["name"], group["last-delivered-id"]) for group in groups]


def copy_entries(source: redis.Redis, target: redis.Redis, key: str) -> None:
    start = b"-"
    while entries := cast(list[tuple[bytes, list[bytes]]], source.xrange(key, start, "+", PAGE)):
        pipeline = target.pipeline(transaction=False)
        for entry_id, fields in entries:
            pipeline.execute_command("XADD", key, entry_id, *fields)  # type: ignore[no-untyped-call]
        pipeline.execute()
        start = b"(" + entries[-1][0]


def copy_pending(source: redis.Redis, target: redis.Redis, key: str, group: bytes) -> None:
    start = b"-"
    while pending := cast(list[dict[str, Any]], source.xpending_range(key, group, start, "+", PAGE)):
        pipeline = target.pipeline(transaction=False)
        for entry in pending:
            # FORCE makes an entry pending that was never delivered here. It ignores one that was deleted.
            idle, count = entry["time_since_delivered"], entry["times_delivered"]
            pipeline.xclaim(key, group, entry["consumer"], 0, [entry["message_id"]], idle, retrycount=count, force=True, justid=True)
        pipeline.execute()
        start = b"(" + pending[-1]["message_id"]


def copy(source: redis.Redis, target: redis.Redis, key: str) -> None:
    if target.exists(key):
        sys.exit(f"{key}: the target has this stream already; DEL it there to copy it again")
    length, last_id, groups = before = state(source, key)
    # Only MKSTREAM creates a stream without an entry.
    target.xgroup_create(key, "copying", mkstream=True)
    target.xgroup_destroy(key, "copying")
    copy_entries(source, target, key)
    target.execute_command("XSETID", key, last_id)  # type: ignore[no-untyped-call]
    for group, position in groups:
        target.xgroup_create(key, group, position)
        copy_pending(source, target, key, group)
    if not before == state(source, key) == state(target, key):
        sys.exit(f"{key}: the copy differs; stop the stream's clients, DEL it on the target, and copy it again")
    print(f"{key}: copied {length} entries and {len(groups)} groups")


def main(arguments: list[str]) -> None:
    if len(arguments) < 3:
        sys.exit("usage: copy_stream.py SOURCE_URL TARGET_URL KEY...")
    source, target = connect(arguments[0]), connect(arguments[1])
    for key in arguments[2:]:
        try:
            copy(source, target, key)
        except redis.RedisError as error:
            sys.exit(f"{key}: not copied: {error}")


if __name__ == "__main__":
    main(sys.argv[1:])
