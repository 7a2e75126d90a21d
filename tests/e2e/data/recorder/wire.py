"""Requests that not every release's command line can send: exact batches, transactions, a KIP-848 group, Redis."""

import socket
import struct
import time
from collections.abc import Callable, Sequence
from uuid import uuid4

HOST = "127.0.0.1"
TIMEOUT_SECONDS = 60


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.1)


def redis(port: int, *commands: str) -> None:
    """Sends each command on a connection of its own, because only the first line of a reply is read."""
    for command in commands:
        words = command.split()
        with socket.create_connection((HOST, port), TIMEOUT_SECONDS) as connection:
            connection.sendall((f"*{len(words)}\r\n" + "".join(f"${len(it)}\r\n{it}\r\n" for it in words)).encode())
            reply = connection.makefile("rb").readline()
        if not reply or reply.startswith(b"-"):
            raise RuntimeError(f"{command}: {reply!r}")


def call(port: int, api_key: int, version: int, body: bytes) -> bytes:
    """Returns the response behind its correlation id."""
    request = struct.pack(">hhi", api_key, version, 0) + string("recorder") + body
    with socket.create_connection((HOST, port), TIMEOUT_SECONDS) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        reader = connection.makefile("rb")
        return reader.read(int.from_bytes(reader.read(4)))[4:]


def responds(port: int) -> bool:
    try:
        return bool(call(port, 18, 0, b""))
    except ConnectionError:
        return False


def call_leader(ports: Sequence[int], api_key: int, version: int, body: bytes, error_at: int) -> bytes:
    """Asks the nodes in turn until one responds without an error, whose code is at the position `error_at`."""
    response = b""

    def succeeds(port: int) -> bool:
        nonlocal response
        response = call(port, api_key, version, body)
        return response[error_at:][:2] == b"\0\0"

    until(f"a node accepts the request {api_key}", lambda: any(map(succeeds, ports)))
    return response


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def compact_string(text: str) -> bytes:
    return bytes([len(text) + 1]) + text.encode()


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def join_and_leave(ports: Sequence[int], group: str, topic: str) -> None:
    """Leaves an empty KIP-848 group."""
    # The first byte of a request or a response is the header's count of tagged fields.
    member = b"\0" + compact_string(group) + compact_string(uuid4().hex)
    join = struct.pack(">ibbib", 0, 0, 0, 60_000, 2) + compact_string(topic) + b"\0\0\1\0"
    leave = struct.pack(">ibbi", -1, 0, 0, -1) + b"\0\0\0\0\0"
    call(ports[0], 10, 0, string(group))
    for heartbeat in (join, leave):
        call_leader(ports, 68, 1, member + heartbeat, 5)


def first_partition(topic: str) -> bytes:
    return struct.pack(">i", 1) + string(topic) + struct.pack(">ii", 1, 0)


def varint_bytes(data: bytes | None) -> bytes:
    """`data` behind its length, which must fit into one byte."""
    return b"\1" if data is None else bytes([2 * len(data)]) + data


def batch(records: Sequence[tuple[bytes | None, bytes | None]], timestamp: int = 0, producer: bytes = b"") -> bytes:
    """The default `timestamp` is now. `producer` has the id, the epoch and the sequence of a transaction's batch."""
    timestamp = timestamp or time.time_ns() // 1_000_000
    checked = struct.pack(">hiqq", 0x10 if producer else 0, len(records) - 1, timestamp, timestamp)
    checked += (producer or struct.pack(">qhi", -1, -1, -1)) + struct.pack(">i", len(records))
    for index, (key, value) in enumerate(records):
        checked += varint_bytes(bytes([0, 0, 2 * index]) + varint_bytes(key) + varint_bytes(value) + b"\0")
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked


def produce(ports: Sequence[int], topic: str, batch: bytes, transactional_id: bytes = b"\xff\xff") -> None:
    partition = first_partition(topic)
    request = transactional_id + struct.pack(">hi", -1, 30_000) + partition + struct.pack(">i", len(batch)) + batch
    call_leader(ports, 0, 3, request, len(partition))


class Producer:
    """A transactional producer for partition 0 of one topic."""

    def __init__(self, ports: Sequence[int], transactional_id: str, topic: str) -> None:
        self.ports = ports
        self.id = string(transactional_id)
        self.topic = topic
        self.sequence = 0
        call(ports[0], 10, 1, self.id + b"\1")
        self.id_and_epoch = call_leader(ports, 22, 0, self.id + struct.pack(">i", 60_000), 4)[6:16]

    def begin_with(self, value: str) -> None:
        call_leader(self.ports, 24, 0, self.id + self.id_and_epoch + first_partition(self.topic), -2)
        producer = self.id_and_epoch + struct.pack(">i", self.sequence)
        produce(self.ports, self.topic, batch([(None, value.encode())], producer=producer), self.id)
        self.sequence += 1

    def end(self, *, commit: bool) -> None:
        call_leader(self.ports, 26, 0, self.id + self.id_and_epoch + bytes([commit]), 4)
