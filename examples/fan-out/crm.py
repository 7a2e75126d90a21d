"""Copies each new user to a CRM. It is a consumer of a Redis group, and acknowledges each event by itself."""

import os
import socket
import sys
from typing import cast

import redis

STREAM, GROUP = "user.created", "crm"
CONSUMER = f"{socket.gethostname()}-{os.getpid()}"
RETRY_AFTER_MS = 30_000

Entries = list[tuple[str, dict[str, str]]]


def save_contact(user_id: str, email: str) -> None:
    """Call your CRM here. An event can come twice, so create or update the contact by `user_id`."""
    print(f"crm: saved user {user_id} as {email}", flush=True)


def process(client: redis.Redis, entries: Entries) -> None:
    for entry_id, fields in entries:
        try:
            save_contact(fields["user_id"], fields["email"])
        except Exception as error:
            print(f"crm: {entry_id} failed and stays pending: {error!r}", file=sys.stderr)
        else:
            client.xack(STREAM, GROUP, entry_id)


def main() -> None:
    client = redis.Redis("localhost", 6379, decode_responses=True, encoding_errors="replace")
    try:
        client.xgroup_create(STREAM, GROUP, id="0", mkstream=True)
    except redis.ResponseError as error:
        if not str(error).startswith("BUSYGROUP"):
            raise
    cursor = "0-0"
    while True:
        # A Redis group retries nothing by itself. This takes over the entries that have failed, or whose consumer has died.
        claimed = client.xautoclaim(STREAM, GROUP, CONSUMER, RETRY_AFTER_MS, cursor, count=10)
        cursor = claimed[0]
        process(client, claimed[1])
        streams = client.xreadgroup(GROUP, CONSUMER, {STREAM: ">"}, count=10, block=2000)
        for _, entries in cast(list[tuple[str, Entries]], streams):
            process(client, entries)


if __name__ == "__main__":
    main()
