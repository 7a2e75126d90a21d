"""The requests that kombu's calls cause, against nodes that fail on cue."""

import json
import logging
import subprocess
import sys
import unittest
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any
from unittest import mock

from kombu import Connection, Consumer, Exchange, Producer, Queue

from ottla import RejectedError, UnavailableError
from support import PATIENCE, job, message, node


class TransportTest(unittest.TestCase):
    def setUp(self) -> None:
        self.node, self.other = self.enterContext(node()), self.enterContext(node())
        self.threads = self.enterContext(ThreadPoolExecutor())
        self.received: list[Any] = []
        # The faults are logged, as they should be.
        self.enterContext(mock.patch.object(logging, "lastResort", logging.NullHandler()))

    def connect(self, **options: object) -> Connection:
        self.connection = Connection(f"{self.node.url};{self.other.url}", transport_options=options)
        self.addCleanup(self.disconnect)
        return self.connection

    def disconnect(self) -> None:
        closing = self.threads.submit(self.connection.close)
        while not closing.done():
            for calls in (self.node.calls, self.other.calls):
                while not calls.empty():
                    calls.get().give()
            wait([closing], 0.01)
        closing.result()

    def publish(self, **options: Any) -> Future[Any]:
        return self.threads.submit(Producer(self.connection).publish, "body", routing_key="q", **options)

    def consume(self, prefetch_count: int, *queues: Queue) -> Consumer:
        consumer = Consumer(self.connection.default_channel, queues or [Queue("q")], on_message=self.received.append)
        consumer.qos(prefetch_count=prefetch_count)
        consumer.consume()
        return consumer

    def receive(self) -> Any:
        self.connection.drain_events(timeout=PATIENCE)
        return self.received[-1]

    def test_an_add_is_repeated_unchanged_at_the_next_node_which_is_then_kept(self) -> None:
        self.connect()
        published = self.publish()
        first = self.node.next()
        first.drop()
        repeat = self.other.next()
        repeat.respond({})
        published.result(PATIENCE)
        self.assertEqual(repeat.body, first.body)

        self.publish()
        later = self.other.next()
        later.respond({})
        self.assertEqual(later.client_port, repeat.client_port)
        self.assertNotEqual(later.body["jobs"][0]["headers"], first.body["jobs"][0]["headers"])

    def test_an_add_fails_once_every_node_has_hung_or_failed(self) -> None:
        self.connect(request_timeout=0.2, retry_timeout=0.1)
        published = self.publish()
        self.other.next().respond({"message": "no leader"}, 503)
        self.assertIsInstance(published.exception(PATIENCE), UnavailableError)

    def test_kombu_decides_about_retries_while_no_node_listens(self) -> None:
        self.connect(retry_timeout=3600).connect()
        with mock.patch("ottla.cluster.Connection", side_effect=ConnectionRefusedError):
            published = self.publish()
            self.node.next().drop()
            self.assertRegex(str(published.exception(PATIENCE)), "cannot connect")

    def test_a_retry_by_kombu_keeps_the_unique_id(self) -> None:
        self.connect(retry_timeout=0.001)
        published = self.publish(retry=True, retry_policy={"interval_start": 0})
        first = self.node.next()
        first.drop()
        self.other.next().drop()

        retry = self.node.next()
        retry.respond({})
        published.result(PATIENCE)
        self.assertEqual(retry.body["jobs"][0]["headers"], first.body["jobs"][0]["headers"])

    def test_a_full_queue_fails_at_once(self) -> None:
        self.connect()
        published = self.publish()
        self.node.next().respond({"message": "the queue is full"}, 429)
        with self.assertRaisesRegex(RejectedError, "the queue is full"):
            published.result(PATIENCE)

    def test_the_backend_rpc_is_rejected(self) -> None:
        replies = Queue("0b1e7f3c-5a52-3d0e-9c1b-7f6a2d4e8b90", auto_delete=True)
        with self.assertRaisesRegex(RejectedError, "rpc://"):
            replies(self.connect().default_channel).declare()

    def test_an_acknowledgement_travels_with_the_next_take(self) -> None:
        self.connect()
        self.consume(2)
        self.node.next().give(job(0), job(1))
        self.receive().ack()
        call = self.node.next()
        call.give(job(2))
        self.assertEqual((call.verdicts, call.query["max"]), ([("r0", "accept")], "1"))
        self.assertEqual([self.receive().headers["offset"] for _ in range(2)], [1, 2])

    def test_a_failed_take_and_its_verdicts_are_repeated(self) -> None:
        self.connect()
        self.consume(1)
        first = self.node.next()
        first.give(job(0))
        self.receive().ack()
        lost = self.node.next()
        lost.drop()
        take, verdicts = sorted([self.other.next(), self.other.next()], key=lambda call: call.verdicts)
        verdicts.give()
        take.give(job(1))
        self.assertEqual(verdicts.verdicts, [("r0", "accept")])
        self.assertEqual(take.query["id"], lost.query["id"])
        self.assertNotEqual(take.query["id"], first.query["id"])

    def test_cancelling_recovers_and_defers_the_jobs_of_the_waiting_take(self) -> None:
        self.connect()
        consumer = self.consume(1)
        waiting = self.node.next()
        consumer.cancel()
        repeat = self.node.next()
        repeat.give(job(0))
        self.assertEqual((repeat.query["id"], repeat.query["max"]), (waiting.query["id"], "0"))
        deferral = self.node.next()
        deferral.give()
        self.assertEqual(deferral.verdicts, [("r0", "defer")])

    def test_a_delivered_job_is_renewed_after_cancelling_and_deferred_at_the_close(self) -> None:
        self.connect()
        consumer = self.consume(1)
        self.node.next().give(job(0, lock_ms=2400))
        self.receive()
        consumer.cancel()
        renewal = self.node.next()
        renewal.give()
        closing = self.threads.submit(self.connection.close)
        deferral = self.node.next()
        self.assertFalse(closing.done())
        deferral.give()
        closing.result(PATIENCE)
        self.assertEqual(renewal.verdicts + deferral.verdicts, [("r0", "renew"), ("r0", "defer")])

    def test_a_cold_shutdown_uses_an_attempt_so_that_the_task_is_redelivered(self) -> None:
        self.connect()
        self.consume(1)
        self.node.next().give(job(0))
        self.receive()
        with mock.patch("celery.worker.state.should_terminate", True):
            closing = self.threads.submit(self.connection.close)
            release = self.node.next()
            release.give()
            closing.result(PATIENCE)
        self.assertEqual(release.verdicts, [("r0", "release")])

    def test_the_command_celery_knows_the_scheme_without_an_application(self) -> None:
        command = [sys.executable, "-m", "celery", "-b", self.node.url, "call", "shop.add"]
        called = self.threads.submit(subprocess.run, command, capture_output=True, check=True, timeout=PATIENCE)
        add = self.node.next()
        add.respond({})
        called.result()
        self.assertEqual(add.path, "/api/v1/queues/celery/jobs")

    def test_queues_share_the_prefetch_count_and_take_turns(self) -> None:
        self.connect()
        self.consume(1, Queue("a"), Queue("b"))
        a, b = sorted([self.node.next(), self.node.next()], key=lambda call: call.path)
        a.give(job(0))
        delivered = self.receive()
        b.give(job(1))
        deferral = self.node.next()
        deferral.give()
        self.assertEqual(deferral.verdicts, [("r1", "defer")])

        topics = []
        for offset in range(2, 6):
            delivered.ack()
            call = self.node.next()
            call.give(job(offset))
            topics.append(call.path.split("/")[-2])
            delivered = self.receive()
        self.assertEqual(topics, ["a", "b", "a", "b"])

    def test_jobs_that_celery_cannot_run_now_never_reach_it(self) -> None:
        self.connect()
        self.consume(4)
        early = json.dumps(message(eta="9999-01-01T00:00:00Z"))
        garbled = json.dumps({"body": "a", "properties": {"body_encoding": "base64"}})
        self.node.next().give(job(0, value="foreign"), job(1, value=early), job(2, value=garbled), job(3))
        self.assertEqual(self.receive().headers["offset"], 3)
        entries: list[dict[str, Any]] = []
        while len(entries) < 3:
            call = self.node.next()
            entries += call.body["acknowledge"] if call.body else []
            if "wait" not in call.query:
                call.give()
        self.assertEqual([entry["verdict"] for entry in entries], ["reject", "defer", "reject"])
        self.assertEqual(entries[1]["delay_ms"], 29 * 86_400_000)

    def test_a_listener_gets_each_matching_broadcast_since_its_binding_once(self) -> None:
        def event(tag: str, routing_key: str) -> str:
            route = {"exchange": "celeryev", "routing_key": routing_key}
            return json.dumps({"headers": {"tag": tag}, "properties": {"delivery_tag": tag, "delivery_info": route}})

        self.connect()
        consuming = self.threads.submit(self.consume, 0, Queue("listener", Exchange("celeryev", "topic"), "task.#"))
        self.node.next().respond({"records": [], "cursor": "0:7"})
        consuming.result(PATIENCE)
        poll = self.node.next()
        first = json.dumps([event("a", "task.sent"), event("b", "worker.online")])
        values = [first, first, "foreign", json.dumps([event("c", "task.failed")])]
        poll.respond({"records": [{"value": value} for value in values], "cursor": "0:11"})
        self.assertEqual([self.receive().headers["tag"] for _ in range(2)], ["a", "c"])
        self.assertEqual([poll.query["cursor"], self.node.next().query["cursor"]], ["0:7", "0:11"])
