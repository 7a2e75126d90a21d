"""Ottla as a broker for Celery. Importing this package teaches kombu the schemes `ottla://` and `ottlas://`.

- `transport`, `channel`: kombu's side. `inbox` carries messages from the threads below to kombu's thread.
- `worker`: the threads that take, renew and acknowledge jobs. `ledger` is their state.
- `broadcast`: remote control, events and fanout exchanges, over plain topics. `records` is their format.
- `queues`, `creation`, `cluster`: the HTTP API. `envelope` and `names` map messages to jobs, and queues to topics.
- `celery_state`: what Celery is doing in this process.
- `command`: makes the command `celery` import this package.
"""

from kombu.transport import TRANSPORT_ALIASES

from .errors import RejectedError, UnavailableError
from .transport import TlsTransport, Transport

__all__ = ["RejectedError", "TlsTransport", "Transport", "UnavailableError"]

TRANSPORT_ALIASES.update(ottla="ottla:Transport", ottlas="ottla:TlsTransport")
