"""Has the binaries of releases write `../release-0.N.tar.gz`. An archive that is committed is never written again.

    python3 record.py 0.6 BINARY_OF_0.6 BINARY_OF_0.5

For a new release, add its rows to `FIXTURES` and its features to `contents.py`, and a test for each row to
`tests/wide/stored_data`. The nodes listen on 127.0.0.1, at ports from 19101 to 19701.

A fixture is a directory with:

- `1a`, `1b`, `2a` and so on: the log directories of the nodes 1, 2 and so on
- `bucket`: the bucket, if the nodes have one
- `settings`: the lines that all nodes had, other than addresses and paths
- `parts`: the names of the parts of its content
"""

import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import contents
from nodes import Site
from wire import HOST


@dataclass(frozen=True)
class Fixture:
    """The words of the name say how it is written.

    - `node`, `cluster`: a single node, or three voters and a node that is only a broker
    - `bucket`: a single node with a bucket and a tiered topic
    - `inherited`: the previous release has written most of it
    - `upgraded`: this release has then run `ottla cluster upgrade`
    - `confirmed`: the cluster has `log.retention.ms`
    - `stopped`, `killed`: the end of all nodes
    """

    name: str
    # The number of mirrors, each promoted, through which some topics have come.
    promotions: int = 0
    disks: str = "a"

    def has(self, word: str) -> bool:
        return word in self.name.split("-")


FIXTURES = {
    "0.3": [Fixture("node-stopped"), Fixture("node-killed", disks="ab"), Fixture("cluster-killed")],
    "0.4": [
        Fixture("node-confirmed-killed", promotions=1),
        Fixture("node-inherited-upgraded-stopped", promotions=2),
        Fixture("cluster-stopped"),
        Fixture("cluster-inherited-killed"),
    ],
    "0.5": [
        Fixture("node-inherited-stopped", disks="ab"),
        Fixture("bucket-killed", promotions=1),
        Fixture("cluster-stopped"),
        Fixture("cluster-inherited-upgraded-killed"),
    ],
    "0.6": [
        Fixture("node-inherited-killed"),
        Fixture("bucket-stopped", promotions=1),
        Fixture("cluster-killed"),
        Fixture("cluster-inherited-stopped"),
        Fixture("cluster-inherited-upgraded-killed"),
    ],
}

OF_BUCKETS = ["remote.log.storage.system.enable=true", f"backup.retention.ms={contents.FOREVER_MS}"]

# With this, the metadata has a snapshot as well as a log.
SNAPSHOTS = "metadata.log.max.record.bytes.between.snapshots=3000"

SOURCE_PORTS = (19400, 19500)


def record(fixture: Fixture, directory: Path, release: tuple[int, int], binary: Path, previous: Path | None) -> None:
    with Site(directory, 4 if fixture.has("cluster") else 1) as site:
        site.disks = fixture.disks
        parts: list[str] = []
        own = [SNAPSHOTS] if fixture.has("inherited") else []
        if fixture.has("cluster"):
            site.settings.append("default.replication.factor=3")
        if fixture.has("bucket"):
            site.settings += OF_BUCKETS
            own += [f"bucket.url=file://{directory}/bucket", "remote.log.manager.task.interval.ms=100"]

        if fixture.has("inherited"):
            assert previous, "the binary of the previous release is missing"
            site.start(previous, own)
            write_parts(site, (release[0], release[1] - 1), parts)
            site.stop()

        source = f"mirror.source.main.bootstrap.servers={HOST}:{SOURCE_PORTS[0] + 1}"
        site.start(binary, [*own, source] if fixture.promotions else own)
        if fixture.has("upgraded"):
            site.run("cluster upgrade --yes")
        if fixture.has("upgraded") or not fixture.has("inherited"):
            write_parts(site, release, parts)
        if fixture.has("confirmed"):
            site.run("config alter --cluster --set log.retention.ms=-1")
        if fixture.promotions:
            promote_into(site, fixture.promotions, SOURCE_PORTS)
            parts.append("promoted")
        if fixture.has("bucket"):
            contents.tiered(site)
            parts.append("tiered")

        contents.last_moments(site)
        if fixture.has("bucket"):
            site.run("backup now")
        if fixture.has("stopped"):
            site.stop()

    (directory / "settings").write_text("".join(f"{line}\n" for line in site.settings))
    (directory / "parts").write_text("".join(f"{part}\n" for part in parts))


def write_parts(site: Site, release: tuple[int, int], written: list[str]) -> None:
    for name, since, write in contents.PARTS:
        if since <= release and name not in written:
            write(site)
            written.append(name)


def promote_into(copy: Site, promotions: int, ports: tuple[int, ...]) -> None:
    """Gives `copy` the topics of a source at the first of `ports`, which has them from another one, and so on."""
    with tempfile.TemporaryDirectory() as directory, Site(Path(directory, "source"), 1, ports[0]) as source:
        if promotions > 1:
            source.start(copy.binary, [f"mirror.source.main.bootstrap.servers={HOST}:{ports[1] + 1}"])
            promote_into(source, promotions - 1, ports[1:])
        else:
            source.start(copy.binary)
            contents.mirrored(source)
        contents.promote(copy)


def pack(directory: Path, archive: Path) -> None:
    # The journal is mostly zeros, which a sparse file leaves out.
    for journal in directory.glob("*/*/journal-?"):
        subprocess.run(["fallocate", "--dig-holes", journal], check=True)
    options = ["--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-I", "gzip -9n"]
    left_out = ["--exclude=.ballast", "--exclude=*.stderr"]
    subprocess.run(["tar", "--create", *options, *left_out, "--file", archive, "-C", directory, "."], check=True)


def main(release: str, binary: str, previous: str | None = None) -> None:
    # After a failure it stays, with the nodes' logs.
    directory = Path(tempfile.mkdtemp(prefix="ottla-"))
    major, minor = map(int, release.split("."))
    for fixture in FIXTURES[release]:
        print(directory / fixture.name, flush=True)
        former = Path(previous).resolve() if previous else None
        record(fixture, directory / fixture.name, (major, minor), Path(binary).resolve(), former)
    pack(directory, Path(__file__).parent.parent / f"release-{release}.tar.gz")
    shutil.rmtree(directory)


if __name__ == "__main__":
    main(*sys.argv[1:])
