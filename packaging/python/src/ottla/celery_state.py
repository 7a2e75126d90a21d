"""The state of Celery in this process. The package depends only on kombu, so it imports none of Celery's modules."""

import sys


def is_cold_shutdown() -> bool:
    # Celery sets this to True or to an exit code, which may be 0.
    flag = getattr(sys.modules.get("celery.worker.state"), "should_terminate", None)
    return flag is not None and flag is not False


def is_in_task() -> bool:
    """True while this thread runs a task, or sends its retry or its callbacks."""
    state = sys.modules.get("celery._state")
    return state is not None and state.get_current_worker_task() is not None
