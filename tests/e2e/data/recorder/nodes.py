"""A single node or a cluster, as processes of one release."""

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Self

from wire import HOST, TIMEOUT_SECONDS, responds, until

# Only these make the recording quick and small, so the test does without them.
WHILE_RECORDING = [
    "group.share.min.heartbeat.interval.ms=100",
    "group.share.heartbeat.interval.ms=100",
    "log.cleaner.backoff.ms=100",
    "log.flush.offset.checkpoint.interval.ms=500",
]

# Nothing may expire as the date advances.
COMMON = [
    "log.retention.hours=-1",
    "offsets.retention.minutes=2000000000",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
    "log.journal.bytes=8388608",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
]

VOTERS = (1, 2, 3)


class Site:
    """The node N listens for clients at `base_port` + N, and for other nodes 100 ports above that."""

    def __init__(self, directory: Path, node_count: int, base_port: int = 19100) -> None:
        self.directory = directory
        self.ids = range(1, node_count + 1)
        self.ports = [base_port + node for node in self.ids]
        self.redis_port = base_port + 201
        self.settings = list(COMMON)
        self.disks = "a"
        self.binary = Path()
        self.processes: list[subprocess.Popen[bytes]] = []
        directory.mkdir(parents=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def start(self, binary: Path, settings: Sequence[str] = ()) -> None:
        self.binary = binary
        for node, port in zip(self.ids, self.ports, strict=True):
            lines = [*self.place_of(node), *self.settings, *WHILE_RECORDING, *settings]
            command = [str(binary), "start", f"--redis={HOST}:{port + 200}", *(f"--override={it}" for it in lines)]
            with (self.directory / f"{node}.stderr").open("ab") as log:
                self.processes.append(subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log))
        until("all nodes respond", lambda: all(map(responds, self.ports)))
        until("all brokers have joined", lambda: len(self.json("cluster describe")["brokers"]) == len(self.ids))
        self.wait_until_healthy()

    def place_of(self, node: int) -> list[str]:
        listeners = f"listeners=PLAINTEXT://{HOST}:{self.ports[node - 1]}"
        lines = ["admin.listeners=", "log.dirs=" + ",".join(f"{node}{disk}" for disk in self.disks)]
        if len(self.ids) == 1:
            return [*lines, listeners]

        address = {voter: f"{HOST}:{self.ports[voter - 1] + 100}" for voter in VOTERS}
        lines += [f"node.id={node}", "controller.listener.names=CONTROLLER"]
        lines.append("controller.quorum.voters=" + ",".join(f"{voter}@{address[voter]}" for voter in VOTERS))
        if node in VOTERS:
            return [*lines, "process.roles=broker,controller", f"{listeners},CONTROLLER://{address[node]}"]
        return [*lines, "process.roles=broker", listeners]

    def wait_until_healthy(self) -> None:
        until("the cluster is healthy", lambda: not self.json("cluster describe")["problems"])

    def stop(self) -> None:
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            if process.wait(TIMEOUT_SECONDS):
                raise RuntimeError(f"a node in {self.directory} has not stopped cleanly")
        self.processes.clear()

    def kill(self) -> None:
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait()
        self.processes.clear()

    def run(self, line: str, *records: object, check: bool = True) -> str:
        """Runs `ottla` with the words of `line`. A shell runs the text after ` -- `."""
        own, _, script = line.partition(" -- ")
        command = [str(self.binary), *own.split(), "--bootstrap-server", f"{HOST}:{self.ports[0]}"]
        command += ["--", "sh", "-c", script] if script else []
        text = "".join(f"{record}\n" for record in records)
        ended = subprocess.run(command, input=text, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
        if ended.returncode and (check or not ended.stdout):
            raise RuntimeError(f"{self.binary} {line}: {ended.stdout}{ended.stderr}")
        return ended.stdout

    def json(self, line: str) -> Any:
        return json.loads(self.run(f"{line} --json", check=False))
