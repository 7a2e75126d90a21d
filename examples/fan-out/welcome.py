"""Sends one welcome e-mail. `ottla queue work` runs it for each job, and takes its exit code as the acknowledgement."""

import json
import os
import sys


def send_welcome_email(user_id: str, email: str) -> None:
    """Call your mail service here. A job can be delivered twice, so pass it `user_id` as an idempotency key."""
    print(f"email: welcomed user {user_id} at {email}")


def main() -> int:
    try:
        event = json.load(sys.stdin)
        user_id, email = event["user_id"], event["email"]
    except (ValueError, KeyError, TypeError) as error:
        print(f"email: rejected the malformed job {os.environ['OTTLA_JOB_ID']}: {error!r}", file=sys.stderr)
        # No retry can help, so the job goes to the dead letters at once.
        return os.EX_DATAERR
    # An exception exits with 1, and the queue retries the job after its backoff.
    send_welcome_email(user_id, email)
    return os.EX_OK


if __name__ == "__main__":
    sys.exit(main())
