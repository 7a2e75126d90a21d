"""Each pool keeps its locks through a long task and a warm shutdown, and gives prefetched tasks back unspent."""

import os
from functools import partial

from processes import PATIENCE, Cluster, Stage, until
from tasks import work

POOLS = ("prefork", "threads", "solo", "eventlet")


def run(stage: Stage) -> None:
    cluster = Cluster(stage, 1)
    os.environ["CELERY_BROKER_URL"] = cluster.url(0)
    for pool in POOLS:
        work.apply_async((f"{pool}-long",), {"gate": "gate"}, queue=pool)
        for number in range(3):
            work.apply_async((f"{pool}-{number}",), queue=pool)
    options = ("--concurrency=1", "--prefetch-multiplier=4", "--without-mingle")
    workers = [stage.worker(pool, f"--pool={pool}", f"--queues={pool}", *options) for pool in POOLS]
    until("the long tasks run", lambda: len(stage.journal("began")) == len(POOLS))
    for pool in POOLS:
        until(f"{pool} has prefetched", partial(has_active, cluster, pool, 4))

    # This worker would get any task whose lock ends.
    stage.worker("rival", "--pool=threads", "--concurrency=8", f"--queues={','.join(POOLS)}", "--without-mingle")
    stage.wait_until_ready("rival")
    outlast_a_lock(cluster, "while-running")
    assert len(stage.journal("began")) == len(POOLS), stage.journal("began")
    for worker in workers:
        worker.terminate()
    outlast_a_lock(cluster, "while-stopping")
    assert [worker.poll() for worker in workers] == [None] * len(POOLS)

    (stage.folder / "gate").touch()
    assert [worker.wait(PATIENCE) for worker in workers] == [0] * len(POOLS)
    names = sorted(f"{pool}-{suffix}" for pool in POOLS for suffix in ("long", 0, 1, 2))
    until("all tasks have run", lambda: set(stage.journal("ended")) == set(names))
    for pool in POOLS:
        until(f"{pool} is acknowledged", partial(has_active, cluster, pool, 0))
    assert sorted(stage.journal("began")) == names, stage.journal("began")
    assert stage.journal("redelivered") == [], stage.journal("redelivered")


def outlast_a_lock(cluster: Cluster, topic: str) -> None:
    """Takes a job from a new queue, and waits until the broker has ended its lock and delivers it again."""
    cluster.call("PUT", f"/queues/{topic}", {})
    cluster.call("POST", f"/queues/{topic}/jobs", {"jobs": [{"value": ""}]})
    for delivery in ("first", "second"):
        until(f"the {delivery} delivery", lambda: cluster.call("POST", f"/queues/{topic}/take?wait=5")["jobs"])


def has_active(cluster: Cluster, topic: str, count: int) -> bool:
    queue = cluster.get(f"/queues/{topic}")
    return (queue["active"], queue["waiting"], queue["retrying"]) == (count, 0, 0)
