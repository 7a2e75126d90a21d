"""The broker's URLs, `broker_use_ssl` and `broker_transport_options`, checked and with their defaults."""

import base64
import difflib
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kombu import Connection
from kombu.utils.url import parse_url

HTTP_PORT = 9644
_FOREIGN_PORTS = {6379: "Redis", 9092: "Kafka"}
_DAY_SECONDS = 86_400


@dataclass(frozen=True)
class Settings:
    """The README describes the fields from `path_prefix` on, which are the transport's options."""

    nodes: tuple[tuple[str, int], ...]
    tls: ssl.SSLContext | None = None
    authorization: str | None = None
    path_prefix: str = ""
    topic_prefix: str = ""
    attempts: int = 100
    request_timeout: float = 5
    retry_timeout: float = 30
    # A day below the broker's limit, which it measures by its own clock.
    delay_max: float = 29 * _DAY_SECONDS
    priority_steps: tuple[int, ...] = tuple(range(10))
    queue_order_strategy: str = "round_robin"
    event_exchange: str = "celeryev"

    def __post_init__(self) -> None:
        if not isinstance(self.attempts, int) or not 1 <= self.attempts <= 1000:
            raise ValueError("the option attempts must be 1 to 1000")
        for name in ("request_timeout", "retry_timeout", "delay_max"):
            value = getattr(self, name)
            if not isinstance(value, int | float) or value <= 0:
                raise ValueError(f"the option {name} must be a positive number of seconds")
        if self.queue_order_strategy not in ("round_robin", "priority"):
            raise ValueError("the option queue_order_strategy must be round_robin or priority")


_OPTIONS = Settings.__dataclass_fields__.keys() - {"nodes", "tls", "authorization"}

# The options by which other brokers keep applications apart.
_FOREIGN_PREFIXES = ("global_keyprefix", "queue_name_prefix")


def read_settings(client: Connection, *, needs_tls: bool) -> Settings:
    """Raises `ValueError`."""
    urls = _urls(client)
    options = _options(client.transport_options or {})
    tls_options = next((url["ssl"] for url in urls if url.get("ssl")), None)
    has_tls = needs_tls or tls_options or any(url.get("transport") == "ottlas" for url in urls)
    authorization = _authorization(urls)
    if authorization and not has_tls:
        raise ValueError("a login needs TLS: begin the broker's URL with ottlas://")
    return Settings(
        nodes=tuple(dict.fromkeys(_node(url) for url in urls)),
        tls=_tls_context(tls_options) if has_tls else None,
        authorization=authorization,
        **options,
    )


def _options(given: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the known options. kombu has its own among the others, so most of those are ignored."""
    for name in given.keys() - _OPTIONS:
        if name in _FOREIGN_PREFIXES and given[name] and "topic_prefix" not in given:
            raise ValueError(f"the option {name} would not keep applications apart: set topic_prefix")
        if similar := difflib.get_close_matches(name, _OPTIONS - given.keys(), n=1, cutoff=0.85):
            raise ValueError(f"the option {name} is unknown: did you mean {similar[0]}?")
    return {name: value for name, value in given.items() if name in _OPTIONS}


def _urls(client: Connection) -> list[Mapping[str, Any]]:
    """Returns the parts of the URL that kombu has chosen, and then those of all its alternatives."""
    chosen = {name: getattr(client, name) for name in ("hostname", "port", "userid", "password", "virtual_host", "ssl")}
    # kombu keeps the previous port when it turns to a URL without one.
    others = [parse_url(url if "://" in url else f"ottla://{url}") for url in client.alt]
    ports = [url["port"] for url in others if url["hostname"] == chosen["hostname"]]
    if ports and chosen["port"] not in ports:
        chosen["port"] = ports[0]
    return [chosen, *others]


def _node(url: Mapping[str, Any]) -> tuple[str, int]:
    port = int(url["port"] or HTTP_PORT)
    if port in _FOREIGN_PORTS:
        raise ValueError(f"port {port} is for {_FOREIGN_PORTS[port]} clients: use the HTTP API, by default {HTTP_PORT}")
    if (url["virtual_host"] or "").strip("/"):
        raise ValueError("the broker's URL has no path: the option topic_prefix keeps applications apart")
    return url["hostname"] or "localhost", port


def _authorization(urls: list[Mapping[str, Any]]) -> str | None:
    login = next((url for url in urls if url["userid"] or url["password"]), None)
    if login is None:
        return None
    password = login["password"]() if callable(login["password"]) else login["password"]
    if not login["userid"] or not password:
        raise ValueError("a login needs both a user and a password")
    return "Basic " + base64.b64encode(f"{login['userid']}:{password}".encode()).decode()


def _tls_context(given: object) -> ssl.SSLContext:
    if isinstance(given, ssl.SSLContext):
        return given
    # Celery spells these with "ssl_" for Redis, and without it for AMQP.
    options = {name.removeprefix("ssl_"): value for name, value in given.items()} if isinstance(given, Mapping) else {}
    if unknown := options.keys() - {"ca_certs", "certfile", "keyfile", "cert_reqs", "check_hostname"}:
        raise ValueError(f"broker_use_ssl has unknown keys: {', '.join(sorted(unknown))}")
    try:
        context = ssl.create_default_context(cafile=options.get("ca_certs"))
        if options.get("certfile"):
            context.load_cert_chain(options["certfile"], options.get("keyfile"))
    except OSError as error:
        files = [str(options[name]) for name in ("ca_certs", "certfile", "keyfile") if options.get(name)]
        raise ValueError(f"cannot load {' and '.join(files)}: {error}") from error
    verifies = options.get("cert_reqs") != ssl.CERT_NONE
    context.check_hostname = verifies and options.get("check_hostname", True)
    context.verify_mode = ssl.CERT_REQUIRED if verifies else ssl.CERT_NONE
    return context
