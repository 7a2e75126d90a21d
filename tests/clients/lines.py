"""Reads and prints the JSON lines of the three client programs in Python; README.md defines their form."""

import base64
import json
import sys
import threading
import time
from types import SimpleNamespace


def records():
    """Reads the records from standard input, as (key, value, headers, timestamp in ms)."""
    for line in sys.stdin:
        record = json.loads(line)
        headers = [(name, decoded(value)) for name, value in record["headers"]]
        yield decoded(record["key"]), decoded(record["value"]), headers, record["timestamp"]


def logins():
    """Reads the logins from standard input."""
    return [SimpleNamespace(**json.loads(line)) for line in sys.stdin]


def values(login):
    """Yields the value of a login once, and then again and again for as long as the login says."""
    yield login.value.encode()
    end = time.monotonic() + login.millis / 1000
    while time.monotonic() < end:
        yield login.value.encode()


def print_record(topic, key, value, headers, timestamp):
    """Prints a record that was consumed."""
    headers = [(name, encoded(value)) for name, value in headers]
    print_line(topic=topic, key=encoded(key), value=encoded(value), headers=headers, timestamp=timestamp)


def print_line(**fields):
    """Prints one line immediately and with a single write: members of a group may share the same standard output."""
    sys.stdout.write(json.dumps(fields) + "\n")
    sys.stdout.flush()


def input_end():
    """Returns an event that is set when standard input ends."""
    ended = threading.Event()

    def wait():
        sys.stdin.read()
        ended.set()

    threading.Thread(target=wait, daemon=True).start()
    return ended


def pairs(arguments):
    """Parses `["a=1", "b=2"]` into a dictionary."""
    return dict(argument.rsplit("=", 1) for argument in arguments)


def decoded(text):
    return None if text is None else base64.b64decode(text)


def encoded(data):
    return None if data is None else base64.b64encode(data).decode()
