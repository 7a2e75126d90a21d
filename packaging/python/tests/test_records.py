"""The records of broadcast topics."""

import json
import unittest

from ottla.records import TEXT_MAX, Unpacker, pack


def values(text: str) -> list[str]:
    return [json.dumps(record) for record in pack([text])]


class RecordsTest(unittest.TestCase):
    def test_short_messages_share_the_record_that_every_version_reads(self) -> None:
        self.assertEqual(pack(["a", "b"]), [["a", "b"]])

    def test_long_messages_arrive_once_among_repeats_and_other_records(self) -> None:
        first, second = "a" * TEXT_MAX + "b" * TEXT_MAX + "c", "d" * TEXT_MAX + "e"
        (a, b, c), (d, e) = values(first), values(second)
        unpacker = Unpacker()

        texts = [text for value in (a, d, b, b, '["short"]', e, e, c, c) for text in unpacker.unpack(value)]
        self.assertEqual(texts, ["short", second, first])

    def test_a_message_that_began_before_the_listener_is_skipped(self) -> None:
        _, last = values("a" * (TEXT_MAX + 1))
        self.assertEqual(Unpacker().unpack(last), [])

    def test_a_foreign_record_is_a_value_error(self) -> None:
        for value in (None, "foreign", "7", '{"id": 1}'):
            with self.subTest(value), self.assertRaises(ValueError):
                Unpacker().unpack(value)
