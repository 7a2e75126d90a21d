"""Prefork with `acks_late` loses no task while workers and one of three nodes are killed."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

from processes import PATIENCE, Cluster, Stage, until
from tasks import app, work

# More than the tasks that the workers hold at a time.
PROGRESS = 20
WORKER = ("--pool=prefork", "--concurrency=2", "--prefetch-multiplier=2", "--queues=celery", "--without-mingle")


def run(stage: Stage) -> None:
    cluster = Cluster(stage, 3)
    with app.connection_for_write(cluster.url(0)) as connection:
        work.apply_async(("first",), producer=app.amqp.Producer(connection))
    # The package uses the nodes in this order, so the kill hits the one in use, which also leads the queue.
    leader = cluster.get("/topics/celery")["partitions"][0]["leader"]
    nodes = [(leader + step) % 3 for step in range(3)]
    os.environ["CELERY_BROKER_URL"] = cluster.url(*nodes)

    stopped = threading.Event()
    with ThreadPoolExecutor() as threads:
        producer = threads.submit(produce, stage, stopped)
        try:
            inject_faults(stage, cluster, nodes)
        finally:
            stopped.set()
        sent = {"first", "victim", *producer.result()}

    until("every task has ended", lambda: set(stage.journal("ended")) == sent)
    until("the queue is empty", lambda: unfinished(cluster, nodes[2]) == 0)
    assert cluster.get("/queues/celery", nodes[2])["dead"] == 0
    # Only a redelivery may repeat a task: a retried add must not.
    delivered = stage.journal("delivered")
    assert len(delivered) == len(set(delivered)), sorted(delivered)
    assert app.control.ping(["last@test"], timeout=PATIENCE) == [{"last@test": {"ok": "pong"}}]
    print(f"{len(sent)} tasks, {len(stage.journal('redelivered'))} redeliveries")


def inject_faults(stage: Stage, cluster: Cluster, nodes: list[int]) -> None:
    work.delay("victim", gate="gate")
    doomed = stage.worker("doomed", *WORKER)
    until("the victim runs", lambda: "victim" in stage.journal("began"))
    second = stage.worker("second", *WORKER)
    stage.wait_until_ready("second")
    doomed.kill()
    doomed.wait()
    until("the victim runs again", lambda: stage.journal("began").count("victim") >= 2)

    wait_until_in_sync(cluster, nodes[0])
    cluster.processes[nodes[0]].kill()
    progress(stage)
    second.kill()
    second.wait()
    runs = stage.journal("began").count("victim")
    stage.worker("last", *WORKER)
    until("the victim runs once more", lambda: stage.journal("began").count("victim") > runs)
    (stage.folder / "gate").touch()


def produce(stage: Stage, stopped: threading.Event) -> list[str]:
    """Keeps a short backlog, and returns the names of its tasks. No call may fail."""
    names: list[str] = []
    while not stopped.wait(0.02):
        if len(names) - len(set(stage.journal("ended"))) < PROGRESS:
            names.append(f"task-{len(names)}")
            work.delay(names[-1], seconds=0.03)
    return names


def progress(stage: Stage) -> None:
    """Waits for more tasks than the backlog has, so that the producer has made progress too."""
    goal = len(set(stage.journal("ended"))) + 2 * PROGRESS
    until("tasks end again", lambda: len(set(stage.journal("ended"))) >= goal)


def unfinished(cluster: Cluster, node: int) -> int:
    queue = cluster.get("/queues/celery", node)
    return sum(queue[state] for state in ("waiting", "active", "retrying")) + len(queue["unavailable_partitions"])


def wait_until_in_sync(cluster: Cluster, node: int) -> None:
    def is_in_sync(topic: str) -> bool:
        return all(
            len(partition["in_sync_replicas"]) == 3 for partition in cluster.get(f"/topics/{topic}", node)["partitions"]
        )

    until("all replicas are in sync", lambda: all(map(is_in_sync, ("celery", "__queue_state", "__consumer_offsets"))))
