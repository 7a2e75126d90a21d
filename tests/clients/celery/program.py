"""Runs Celery on the package of `packaging/python`, against nodes that it starts itself.

    program.py SCENARIO OTTLA PORT...

SCENARIO is `features`, `locks`, `login` or `faults`, each a module here. OTTLA is the binary, and the ports are nine
free ones. After a failure it prints the end of every log.
"""

import importlib
import os
import sys
import tempfile
from pathlib import Path

from processes import Stage


def main(scenario: str, binary: str, *ports: str) -> None:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        stage = Stage(Path(folder), os.path.abspath(binary), [int(port) for port in ports])
        (stage.folder / "results").mkdir()
        # The application reads this when it is imported.
        os.environ["TEST_FOLDER"] = folder
        try:
            importlib.import_module(scenario).run(stage)
        except BaseException:
            for log in sorted(stage.folder.glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-40:], sep="\n", file=sys.stderr)
            raise
        finally:
            stage.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
