"""The nodes and the workers of a scenario, and the means to wait for them."""

import json
import os
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

LOCK_SECONDS = 3
# The time for a failover and a lock on a busy machine.
PATIENCE = 60


def until(what: str, is_reached: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not is_reached():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)


class Stage:
    """Owns a folder and the processes that log to it."""

    def __init__(self, folder: Path, binary: str, ports: list[int]) -> None:
        self.folder = folder
        self.binary = binary
        self.ports = ports
        self._processes: list[subprocess.Popen[bytes]] = []

    def spawn(self, name: str, command: list[str], variables: dict[str, str]) -> subprocess.Popen[bytes]:
        with (self.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | variables, cwd=self.folder)
        self._processes.append(process)
        return process

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def worker(self, name: str, *options: str) -> subprocess.Popen[bytes]:
        """Starts a worker. Killing it also ends its pool's processes."""
        command = [sys.executable, "-m", "celery", "-A", "tasks", "worker", "-n", f"{name}@test", "-l", "INFO"]
        return self.spawn(name, [*command, *options], {"PYTHONPATH": str(Path(__file__).resolve().parent)})

    def wait_until_ready(self, *workers: str) -> None:
        until(f"{workers} are ready", lambda: all("@test ready." in self.log(name) for name in workers))

    def journal(self, event: str) -> list[str]:
        """The names of the runs that have noted `event`, in their order."""
        path = self.folder / "journal"
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [line.split()[1] for line in lines if line.split()[0] == event]

    def close(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()


class Cluster:
    """Nodes with an open HTTP API and short locks. Each takes three of the stage's ports."""

    def __init__(self, stage: Stage, size: int) -> None:
        self._stage = stage
        self._ports = [stage.ports[3 * node : 3 * node + 3] for node in range(size)]
        self.processes = [self._spawn(node) for node in range(size)]
        until("the nodes listen", lambda: all("listening on" in stage.log(f"node-{node}") for node in range(size)))

    def url(self, *nodes: int) -> str:
        return ";".join(f"ottla://127.0.0.1:{self._ports[node][2]}" for node in nodes)

    def get(self, path: str, node: int = 0) -> Any:
        return self.call("GET", path, node=node)

    def call(self, method: str, path: str, body: object = None, node: int = 0) -> Any:
        url = f"http://127.0.0.1:{self._ports[node][2]}/api/v1{path}"
        request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE) as response:
            return json.load(response)

    def _spawn(self, node: int) -> subprocess.Popen[bytes]:
        kafka, controller, http = self._ports[node]
        settings = {
            "NODE_ID": node,
            "LOG_DIRS": self._stage.folder / f"data-{node}",
            "LISTENERS": f"PLAINTEXT://127.0.0.1:{kafka},CONTROLLER://127.0.0.1:{controller}",
            "CONTROLLER_QUORUM_VOTERS": ",".join(f"{it}@127.0.0.1:{ports[1]}" for it, ports in enumerate(self._ports)),
            "ADMIN_LISTENERS": f"http://127.0.0.1:{http}",
            "CONSOLE_ACCESS": "open",
            "DEFAULT_REPLICATION_FACTOR": len(self._ports),
            "OFFSETS_TOPIC_NUM_PARTITIONS": 1,
            "SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS": 1,
            "GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS": LOCK_SECONDS * 1000,
            "GROUP_SHARE_RECORD_LOCK_DURATION_MS": LOCK_SECONDS * 1000,
        }
        variables = {f"KAFKA_{name}": str(value) for name, value in settings.items()}
        return self._stage.spawn(f"node-{node}", [self._stage.binary, "start"], variables)
