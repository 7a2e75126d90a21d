"""The features of Celery that depend on its broker, on one node."""

import os
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest import mock

from celery import chain, chord
from celery.result import AsyncResult

from ottla import RejectedError
from ottla.cluster import Cluster as Client
from ottla.cluster import Request
from processes import PATIENCE, Cluster, Stage, until
from tasks import ODD_QUEUE, add, app, clock, crash, flaky, requeue, total, work


def run(stage: Stage) -> None:
    cluster = Cluster(stage, 1)
    os.environ["CELERY_BROKER_URL"] = cluster.url(0)
    purge_drops_waiting_and_delayed_tasks(cluster)
    purge_empties_a_paused_queue(cluster)
    priorities_order_the_backlog(stage)
    canvas_and_retries()
    eta_waits_in_the_broker(cluster)
    routes()
    a_topic_in_use_is_no_queue(cluster)
    a_repeated_add_runs_once(stage)
    rejected_tasks(cluster)
    remote_control(stage)
    large_messages()
    events()


def result(pending: AsyncResult[Any]) -> Any:
    return pending.get(timeout=PATIENCE, interval=0.05)


def rejection(send: Callable[[], object]) -> str:
    try:
        send()
    except RejectedError as error:
        return str(error)
    raise AssertionError("the task was accepted")


def purge_drops_waiting_and_delayed_tasks(cluster: Cluster) -> None:
    for countdown in (0, 0, 3600):
        work.apply_async(("purged",), countdown=countdown)
    with app.connection_for_write() as connection:
        assert connection.SimpleQueue("celery").qsize() == 2
    assert app.control.purge() == 3
    queue = cluster.get("/queues/celery")
    assert (queue["waiting"], queue["delayed"], queue["active"]) == (0, 0, 0), queue


def purge_empties_a_paused_queue(cluster: Cluster) -> None:
    cluster.call("POST", "/queues/celery/pause")
    purge_drops_waiting_and_delayed_tasks(cluster)
    cluster.call("POST", "/queues/celery/resume")


def priorities_order_the_backlog(stage: Stage) -> None:
    for name, priority in [("last", 9), ("third", 5), ("first", 0), ("fourth", 5), ("second", 0)]:
        work.apply_async((name,), priority=priority)
    stage.worker("a", "--concurrency=1", "--task-events")
    until("the backlog has run", lambda: len(stage.journal("ended")) == 5)
    assert stage.journal("began") == ["first", "second", "third", "fourth", "last"], stage.journal("began")


def canvas_and_retries() -> None:
    assert result(chain(add.s(1, 2), add.s(3), add.s(4)).delay()) == 10
    assert result(chord([add.s(n, n) for n in range(5)], total.s()).delay()) == 20
    assert result(flaky.delay()) == 2


def eta_waits_in_the_broker(cluster: Cluster) -> None:
    # The second is beyond the broker's longest delay.
    late = [clock.apply_async(eta=datetime.now(UTC) + timedelta(days=days)) for days in (1, 90)]
    due = time.time() + 1
    assert result(clock.apply_async(countdown=1)) >= due
    assert [cluster.get(f"/queues/celery/job?id={task.id}")["state"] for task in late] == ["delayed", "delayed"]
    assert inspect("a").scheduled() == {"a@test": []}


def routes() -> None:
    assert result(add.apply_async((1, 1), queue=ODD_QUEUE, routing_key="mail.welcome")) == 2
    assert "no queue is bound" in rejection(lambda: add.apply_async((1, 1), exchange="nowhere", routing_key="nothing"))


def a_topic_in_use_is_no_queue(cluster: Cluster) -> None:
    cluster.call("POST", "/topics", {"topic": "orders"})
    cluster.call("POST", "/topics/orders/records", {"event": "paid"})
    assert "is not a queue" in rejection(lambda: add.apply_async((1, 1), queue="orders"))


def a_repeated_add_runs_once(stage: Stage) -> None:
    def twice(client: Client, request: Request) -> Any:
        send_once(client, request)
        return send_once(client, request)

    send_once = Client.send_once
    with mock.patch.object(Client, "send_once", twice):
        work.delay("repeated")
    result(add.delay(1, 1))
    assert stage.journal("began").count("repeated") == 1


def rejected_tasks(cluster: Cluster) -> None:
    assert result(requeue.delay()) == "redelivered"
    assert result(crash.delay()) == "redelivered"
    app.send_task("unknown")
    until("the unknown task is dead", lambda: cluster.get("/queues/celery")["dead"] == 1)


def inspect(*names: str) -> Any:
    return app.control.inspect([f"{name}@test" for name in names], timeout=PATIENCE)


def remote_control(stage: Stage) -> None:
    revoked = work.apply_async(("revoked",), queue="later")
    app.control.revoke(revoked.id, reply=True, limit=1, timeout=PATIENCE)

    # This worker has not seen the command. It asks the others, but waits only a second for them.
    second = stage.worker("b", "--pool=threads", "--concurrency=2")
    stage.wait_until_ready("b")
    assert "mingle: searching for neighbors" in stage.log("b")
    if "mingle: sync complete" in stage.log("b"):
        assert inspect("b").revoked() == {"b@test": [revoked.id]}
    assert inspect("a", "b").ping() == {"a@test": {"ok": "pong"}, "b@test": {"ok": "pong"}}

    app.control.add_consumer("later", destination=["a@test"])
    work.apply_async(("after-revoked",), queue="later")
    until("the added queue is consumed", lambda: "after-revoked" in stage.journal("ended"))
    assert "revoked" not in stage.journal("began")

    work.apply_async(("broadcast",), queue="everyone")
    until("both workers have run the broadcast", lambda: stage.journal("ended").count("broadcast") == 2)

    app.control.shutdown(destination=["b@test"])
    assert second.wait(PATIENCE) == 0

    endless = work.delay("endless", gate="never")
    until("the endless task runs", lambda: "endless" in stage.journal("began"))
    assert [task["id"] for task in inspect("a").active()["a@test"]] == [endless.id]
    app.control.revoke(endless.id, terminate=True)
    assert result(add.delay(1, 1)) == 2


def large_messages() -> None:
    text = "x" * (2 << 20)
    replies = app.control.broadcast("echo", {"text": text}, destination=["a@test"], reply=True, timeout=PATIENCE)
    assert replies == [{"a@test": text}]

    assert "max.message.bytes" in rejection(lambda: work.delay(text))


def events() -> None:
    seen: list[dict[str, Any]] = []
    with app.connection_for_read() as connection:
        receiver = app.events.Receiver(connection, handlers={"*": seen.append}, routing_key="task.#")
        with receiver.consumer_context(wakeup=False) as (listening, _, _):
            task = add.delay(20, 22)
            while not any(event["type"] == "task-succeeded" and event["uuid"] == task.id for event in seen):
                listening.drain_events(timeout=PATIENCE)
    kinds = [event["type"] for event in seen if event["uuid"] == task.id]
    assert kinds == ["task-received", "task-started", "task-succeeded"], kinds
