"""The parts of a fixture's content. `tests/wide/stored_data/contents.txt` has what each must look like."""

from collections.abc import Callable

import wire
from nodes import Site
from wire import until

FOREVER_MS = 30_000_000_000_000


def records(site: Site) -> None:
    site.run("topic create orders --partitions 1 --config segment.ms=1 --config retention.ms=-1")
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        site.run(f"produce orders -z {codec} -k : --header source=fixture", f"a:{codec}", f"b:{codec}")
    site.run("consume orders --group readers --max-messages 4")
    wire.join_and_leave(site.ports, "members", "orders")
    site.run("group reset-offsets members --topic orders --to 7 --execute")

    # Only the node's file keeps this record.
    site.run("topic create ancient --partitions 1")
    wire.produce(site.ports, "ancient", wire.batch([(None, b"kept")], timestamp=5))

    site.run("topic create trimmed --partitions 1 --config segment.ms=1")
    for first in (0, 3, 6):
        site.run("produce trimmed", *range(first, first + 3))
    site.run("topic delete-records trimmed --before 4 --yes")

    site.run("topic create emptied --partitions 1")
    site.run("produce emptied", 0, 1)
    site.run("topic delete-records emptied --before end --yes")

    settings = f"--config max.compaction.lag.ms=1 --config delete.retention.ms={FOREVER_MS}"
    site.run(f"topic create words --partitions 1 --config cleanup.policy=compact {settings}")
    site.run("produce words -k :", "a:1", "b:1", "c:1")
    wire.produce(site.ports, "words", wire.batch([(b"a", b"2"), (b"c", None)]))
    site.run("produce words -k :", "d:1")
    until("the topic is compacted", lambda: len(site.run("consume words --exit --json").splitlines()) == 4)


def transactions(site: Site) -> None:
    site.run("topic create payments --partitions 1")
    producer = wire.Producer(site.ports, "shop", "payments")
    for value in ("first", "aborted", "last"):
        producer.begin_with(value)
        producer.end(commit=value != "aborted")


def settings(site: Site) -> None:
    site.run("config alter --cluster --set message.max.bytes=2000000")
    site.run("config alter --group members --set consumer.session.timeout.ms=50000")
    site.run("quota set --client backfill producer_byte_rate=1000000")
    site.run("user add billing")
    site.run("acl add --user billing --operation read --topic orders")


def queues(site: Site) -> None:
    site.run("queue create mail --attempts 3")
    site.run(f"topic alter mail --set queue.delay.max.ms={FOREVER_MS}")
    site.run("queue add mail delayed --at 2200-01-01")
    for job, script in (("finished", "true"), ("dead", "exit 65")):
        site.run(f"queue add mail {job}")
        site.run(f"queue work mail --max-jobs 1 -- {script}")
    site.run("queue add mail waiting")
    until("the job has its letter", lambda: site.json("queue describe mail")["dead"] == 1)

    site.run("queue create retries --backoff 1h")
    site.run("queue add retries retried")
    site.run("queue work retries --max-jobs 1 -- false")


def streams(site: Site) -> None:
    entries = (f"XADD log {number}-0 n {number}" for number in range(1, 5))
    wire.redis(site.redis_port, "XGROUP CREATE log g $ MKSTREAM", *entries)
    wire.redis(site.redis_port, "XREADGROUP GROUP g ann COUNT 2 STREAMS log >", "XACK log g 1-0", "XDEL log 3-0")


def schedules(site: Site) -> None:
    # Its ticks come with the years, so it has a queue of its own.
    site.run("queue create reports")
    site.run("queue schedule reports yearly report --cron @yearly --zone Europe/Berlin")
    site.run("queue pause reports")


def schemas(site: Site) -> None:
    site.run("schema register counts-value - --format avro", '"int"')
    site.run("schema register counts-value - --format avro", '"long"')
    site.run("schema register bills-value - --format protobuf", 'syntax = "proto3"; message Bill { int32 cents = 1; }')
    site.run("topic create counts --partitions 1")
    site.run("produce counts --encode", 7)


def job_ids(site: Site) -> None:
    site.run("queue create ranked")
    site.run("queue add ranked second --priority 9 --id slow")
    site.run("queue add ranked first --priority 1")


# The name of each part, and the first release that can write it.
PARTS: list[tuple[str, tuple[int, int], Callable[[Site], None]]] = [
    ("records", (0, 3), records),
    ("transactions", (0, 3), transactions),
    ("settings", (0, 3), settings),
    ("queues", (0, 3), queues),
    ("streams", (0, 3), streams),
    ("schedules", (0, 4), schedules),
    ("schemas", (0, 4), schemas),
    ("job-ids", (0, 5), job_ids),
]


def mirrored(source: Site) -> None:
    """Fills the source of a mirror as `tests/wide/mirror/marker.rs` does."""
    source.run("topic create events --partitions 3 --config retention.ms=-1")
    for partition in (0, 1):
        source.run(f"produce events --partition {partition}", 1, 2)
    source.run("topic create backlog --partitions 1 --config retention.ms=-1")
    source.run("produce backlog", *["value"] * 100)


def promote(copy: Site) -> None:
    copy.run("mirror create main --topic events --topic backlog")
    copy.run("mirror promote main")


def tiered(site: Site) -> None:
    site.run("cluster enable-tiering --yes")
    site.run("topic create archive --partitions 1 --config remote.storage.enable=true --config local.retention.ms=1")
    site.run("produce archive", "a", "b", "c")

    def local_start() -> object:
        site.run("backup now")
        return site.json("topic describe archive")[0]["partitions"][0].get("local_start_offset")

    until("the records are evicted", lambda: local_start() == 3)
    site.run("topic alter archive --set local.retention.ms=-2")
    site.run("produce archive", "d")


def last_moments(site: Site) -> None:
    """The last release of a fixture leaves these changes, of which a kill finds some unfinished."""
    site.run("topic create gone --partitions 2")
    site.run("topic create recent --partitions 4 --replication-factor 1")
    site.run("produce gone", "record")
    site.run("produce orders -k :", "c:latest")
    site.run("topic delete-records trimmed --before 7 --yes")
    site.wait_until_healthy()
    site.run("topic delete gone" + (" --yes" if "--yes" in site.run("topic delete --help") else ""))
    wire.Producer(site.ports, "shop", "payments").begin_with("open")
    site.run("produce recent -k :", *(f"{key}:1" for key in "abcdefgh"))
