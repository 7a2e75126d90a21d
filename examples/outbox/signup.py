"""Signs a user up. The user and the event `user.created` are committed together, or not at all."""

import sys

import psycopg
from psycopg.types.json import Jsonb


def sign_up(database: psycopg.Connection[tuple[int]], email: str) -> int:
    with database.transaction():
        # The user's row comes first. Its lock keeps the events of one user in order.
        [(user_id,)] = database.execute("INSERT INTO users (email) VALUES (%s) RETURNING id", [email]).fetchall()
        database.execute(
            "INSERT INTO outbox (event_type, key, payload) VALUES ('user.created', %s, %s)",
            [str(user_id), Jsonb({"user_id": user_id, "email": email})],
        )
        # A failure after the event is written, which takes the event back too.
        if "@" not in email:
            raise ValueError(f"{email} is not an address")
    return user_id


def main(url: str, email: str) -> None:
    with psycopg.Connection[tuple[int]].connect(url, autocommit=True) as database:
        try:
            print(f"signed up user {sign_up(database, email)}")
        except (ValueError, psycopg.errors.UniqueViolation) as error:
            sys.exit(f"not signed up: {error}")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: signup.py URL EMAIL")
    main(sys.argv[1], sys.argv[2])
