"""The Celery application. Its tasks note their runs in a journal, which outlasts a killed worker."""

import json
import os
import signal
import time
from pathlib import Path
from typing import Any

from celery import Celery
from celery.exceptions import Reject
from celery.worker.control import inspect_command
from kombu import Exchange, Queue
from kombu.common import Broadcast

import ottla  # noqa: F401

FOLDER = Path(os.environ["TEST_FOLDER"])
ODD_QUEUE = "mail: größe/2"

app = Celery("tasks", backend=f"file://{FOLDER}/results")
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_lost_wait=0.1,
    result_chord_retry_interval=0.2,
    task_queues=[Queue("celery"), Queue(ODD_QUEUE, Exchange("mail", "topic"), "mail.#"), Broadcast("everyone")],
    **json.loads(os.environ.get("TEST_SETTINGS", "{}")),
)


def note(event: str, name: str) -> None:
    with (FOLDER / "journal").open("a") as journal:
        journal.write(f"{event} {name}\n")


@inspect_command()
def echo(state: object, text: str) -> str:
    return text


@app.task
def add(x: int, y: int) -> int:
    return x + y


@app.task
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task
def clock() -> float:
    return time.time()


@app.task(bind=True)
def flaky(self: Any) -> int:
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return int(self.request.retries)


@app.task(bind=True)
def requeue(self: Any) -> str:
    if not self.request.delivery_info["redelivered"]:
        raise Reject("later", requeue=True)
    return "redelivered"


@app.task(bind=True)
def crash(self: Any) -> str:
    if not self.request.delivery_info["redelivered"]:
        os.kill(os.getpid(), signal.SIGKILL)
    return "redelivered"


@app.task(bind=True, ignore_result=True)
def work(self: Any, name: str, seconds: float = 0, gate: str | None = None) -> None:
    """Takes so many seconds, and then waits until the file `gate` exists."""
    note("redelivered" if self.request.delivery_info["redelivered"] else "delivered", name)
    note("began", name)
    time.sleep(seconds)
    while gate and not (FOLDER / gate).exists():
        time.sleep(0.02)
    note("ended", name)
