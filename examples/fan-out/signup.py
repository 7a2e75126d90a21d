"""Publishes `user.created` once, and knows nothing of the services that read it."""

import sys

import redis


def main(user_id: str, email: str) -> None:
    # This returns when the event is on disk. To tie the event to a database transaction, use an outbox instead.
    redis.Redis("localhost", 6379).xadd("user.created", {"user_id": user_id, "email": email})


if __name__ == "__main__":
    main(*sys.argv[1:])
