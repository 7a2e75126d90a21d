"""The pure mappings: URLs to settings, queues to topics, and messages to jobs."""

import ssl
import unittest
from typing import Any

from kombu import Connection

from ottla import envelope
from ottla.names import broadcast_topic, queue_topic
from ottla.settings import Settings, read_settings
from support import message

DEFAULTS = Settings(nodes=())
# 2026-01-01T00:00:00Z
NOW = 1_767_225_600


def settings(url: str, **arguments: Any) -> Settings:
    return read_settings(Connection(url, **arguments), needs_tls=url.startswith("ottlas"))


class SettingsTest(unittest.TestCase):
    def test_all_urls_are_nodes_and_one_login_serves_all(self) -> None:
        read = settings("ottlas://a:1;ottlas://u:p%40@b;ottlas://[::1]:3//")
        self.assertEqual(read.nodes, (("a", 1), ("b", 9644), ("::1", 3)))
        self.assertEqual(read.authorization, "Basic dTpwQA==")

    def test_a_url_without_a_port_keeps_the_default_after_kombus_failover(self) -> None:
        connection = Connection("ottla://a:1;ottla://b")
        connection.maybe_switch_next()
        self.assertEqual(read_settings(connection, needs_tls=False).nodes, (("b", 9644), ("a", 1)))

    def test_tls_verifies_unless_told_otherwise(self) -> None:
        self.assertIsNone(settings("ottla://a").tls)
        for read, mode in [
            (settings("ottlas://a"), ssl.CERT_REQUIRED),
            (settings("ottla://a", ssl=True), ssl.CERT_REQUIRED),
            (settings("ottlas://a", ssl={"ssl_cert_reqs": ssl.CERT_NONE}), ssl.CERT_NONE),
        ]:
            assert read.tls
            self.assertEqual((read.tls.verify_mode, read.tls.check_hostname), (mode, mode == ssl.CERT_REQUIRED))

    def test_the_options_of_kombu_and_of_other_brokers_pass(self) -> None:
        others = ["max_retries", "connect_retries_timeout", "retry_policy", "visibility_timeout", "global_keyprefix"]
        options = {"topic_prefix": "shop.", **dict.fromkeys(others, 1)}
        self.assertEqual(settings("ottla://a", transport_options=options).topic_prefix, "shop.")

    def test_mistakes_are_named(self) -> None:
        cases: list[tuple[str, dict[str, Any], str]] = [
            ("ottla://u:p@a", {}, "needs TLS"),
            ("ottlas://u@a", {}, "both a user and a password"),
            ("ottla://a:9092", {}, "for Kafka clients"),
            ("ottla://a/0", {}, "topic_prefix"),
            ("ottlas://a", {"ssl": {"cafile": "x"}}, "unknown keys: cafile"),
            ("ottlas://a", {"ssl": {"ca_certs": "missing.pem"}}, "cannot load missing.pem"),
            ("ottla://a", {"transport_options": {"attempts": 0}}, "attempts"),
            ("ottla://a", {"transport_options": {"retry_timeout": "5"}}, "retry_timeout"),
            ("ottla://a", {"transport_options": {"global_keyprefix": "shop:"}}, "set topic_prefix"),
            ("ottla://a", {"transport_options": {"topic_prefx": "shop."}}, "did you mean topic_prefix"),
        ]
        for url, arguments, words in cases:
            with self.subTest(words), self.assertRaisesRegex(ValueError, words):
                settings(url, **arguments)


class NamesTest(unittest.TestCase):
    def test_names_are_stable(self) -> None:
        self.assertEqual(queue_topic("shop.", "mail_2-b"), "shop.mail_2-b")
        self.assertEqual(queue_topic("", "celery@host.dq2"), "celery-host.dq2-70951dff15fe")
        self.assertEqual(broadcast_topic("shop.", "celeryev"), "shop.broadcast.celeryev")

    def test_illegal_names_become_legal_and_stay_apart(self) -> None:
        names = ["a b", "a:b", "a,b", "a/b", "ä", "ö", ".", "..", "", "__queue_state", "x" * 300, "x" * 301]
        topics = {queue_topic("", name) for name in names}
        self.assertEqual(len(topics), len(names))
        for topic in topics:
            self.assertRegex(topic, r"\A(?!__)[A-Za-z0-9._-]{3,240}\Z")


class EnvelopeTest(unittest.TestCase):
    def test_eta_becomes_the_time_of_the_job(self) -> None:
        for eta, seconds in [
            ("2026-01-01T01:00:10+01:00", 10),
            ("2026-01-01T00:00:10", 10),
            ("2030-01-01T00:00:00Z", 29 * 86_400),
            ("2025-01-01T00:00:00Z", None),
            ("soon", None),
            (None, None),
        ]:
            with self.subTest(eta):
                job = envelope.to_job(message(eta=eta), DEFAULTS, NOW)
                self.assertEqual(job.get("at"), seconds and (NOW + seconds) * 1000)

    def test_a_task_is_not_delayed_beyond_its_expiry(self) -> None:
        task = message(eta="2026-01-01T00:10:00")
        for expires, seconds in [("2026-01-01T00:00:10", 10), ("2025-01-01T00:00:00", 0), ("2027-01-01T00:00:00", 600)]:
            task["headers"]["expires"] = expires
            self.assertEqual(envelope.delay_seconds(task, DEFAULTS, NOW), seconds)

    def test_priorities_are_clamped_and_rounded_down_to_a_step(self) -> None:
        def levels(chosen: Settings) -> list[int]:
            given = (None, -1, 2, 3, 8, 200, "high")
            return [envelope.to_job(message(priority=it), chosen, NOW).get("priority", 0) for it in given]

        self.assertEqual(levels(DEFAULTS), [0, 0, 2, 3, 8, 9, 0])
        self.assertEqual(levels(Settings(nodes=(), priority_steps=(0, 3, 6, 9))), [0, 0, 0, 3, 6, 9, 0])

    def test_a_job_is_unique_by_its_message_and_found_by_its_task(self) -> None:
        job = envelope.to_job(message(id="task"), DEFAULTS, NOW)
        self.assertEqual(job["headers"], [{"key": "ottla-unique", "value": "tag"}])
        self.assertEqual((job["key"], job["id"], job["attempts"]), ("tag", "task", 100))

    def test_foreign_values_are_errors(self) -> None:
        for value in (None, "", "text", "[]", "7", "{}", '{"properties": 1}', '{"properties": {}, "headers": 1}'):
            with self.subTest(value), self.assertRaisesRegex(ValueError, "not a message"):
                envelope.from_value(value)
