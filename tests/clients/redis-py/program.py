"""The flow of README.md on redis-py."""

import sys
from typing import Any

import redis


def say(*words: object) -> None:
    print(*words, flush=True)


def main(url: str, protocol: str, stream: str) -> None:
    # The shapes of redis-py's results depend on the protocol, which its types do not tell.
    client: Any = redis.Redis.from_url(url, protocol=int(protocol), decode_responses=True, socket_timeout=60)

    def read(block_ms: int) -> list[str]:
        reply = client.xreadgroup("mail", "first", {stream: ">"}, count=10, block=block_ms)
        if not reply:
            say("nothing")
            return []
        entries = reply[stream][0] if isinstance(reply, dict) else reply[0][1]
        for entry_id, fields in entries:
            say("read", entry_id, fields["user"])
        return [entry_id for entry_id, _ in entries]

    hello = client.execute_command("HELLO")
    say("protocol", hello["proto"] if isinstance(hello, dict) else hello[hello.index("proto") + 1])
    client.xgroup_create(stream, "mail", id="0", mkstream=True)
    try:
        client.xgroup_create(stream, "mail", id="0")
    except redis.ResponseError as error:
        say("again", str(error).split()[0])
    read(20)
    read(50_000)

    say("added", client.xadd(stream, {"user": "bob"}))
    say("pipeline", *client.pipeline(transaction=False).xadd(stream, {"user": "cy"}).xlen(stream).execute())
    say("multi", *client.pipeline().xadd(stream, {"user": "di"}).xlen(stream).execute())
    say("acknowledged", client.xack(stream, "mail", *read(50_000)))
    summary = client.xpending(stream, "mail")
    say("pending", summary["pending"], summary["min"])

    for entry_id, fields in client.xautoclaim(stream, "mail", "second", 0)[1]:
        say("claimed", entry_id, fields["user"])
    for entry in client.xpending_range(stream, "mail", "-", "+", 10):
        say("held", entry["message_id"], entry["consumer"], entry["times_delivered"])
    for group in client.xinfo_groups(stream):
        say("group", group["name"], group["last-delivered-id"], group["lag"])
    info = client.xinfo_stream(stream)
    say("stream", info["length"], info["last-generated-id"])


if __name__ == "__main__":
    main(*sys.argv[1:])
