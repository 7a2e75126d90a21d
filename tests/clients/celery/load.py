"""The load of tests/bench/src/load/queues on Celery.

    load.py BROKER_URL QUEUE SECONDS

It prints 0 when its worker is ready. Then it follows the lines of its input, and prints the number of tasks after each:
`add` adds tasks for SECONDS, `work` has the worker begin, and `finish` also waits until it has run them all.
"""

import ctypes
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from celery import Celery

import ottla  # noqa: F401
from processes import until

PR_SET_PDEATHSIG = 1

app = Celery("load")
app.conf.task_acks_late = True


@app.task(name="count", ignore_result=True)
def count(_data: str) -> None:
    with open(os.environ["LOAD_COUNTER"], "ab") as counter:
        counter.write(b".")


def end_with_parent() -> None:
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def main(url: str, queue: str, seconds: str) -> None:
    with tempfile.TemporaryFile() as counter:
        os.environ["CELERY_BROKER_URL"] = url
        os.environ["PYTHONWARNINGS"] = "ignore"  # the benchmark runs as root
        os.environ["LOAD_COUNTER"] = f"/proc/{os.getpid()}/fd/{counter.fileno()}"

        def await_tasks(total: int) -> None:
            until(f"{total} tasks have ended", lambda: os.fstat(counter.fileno()).st_size >= total)

        # The worker begins on another queue, so that its start is not measured.
        options = ["--concurrency=4", f"--queues={queue}-first", f"--hostname={queue}", "--without-mingle"]
        command = [sys.executable, "-m", "celery", "--quiet", "-A", "load", "worker", "--without-gossip", *options]
        subprocess.Popen(command, cwd=Path(__file__).parent, stdout=subprocess.DEVNULL, preexec_fn=end_with_parent)
        count.apply_async(("",), queue=f"{queue}-first")
        count.apply_async(("",), queue=queue)
        await_tasks(1)
        print(0, flush=True)

        added, is_working = 0, False
        for step in map(str.strip, sys.stdin):
            if step == "add":
                end = time.monotonic() + float(seconds)
                while time.monotonic() < end:
                    count.apply_async(("x" * 100,), queue=queue)
                    added += 1
            else:
                if not is_working:
                    app.control.add_consumer(queue)
                    is_working = True
                await_tasks(added + 2 if step == "finish" else 2)
            print(added, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
