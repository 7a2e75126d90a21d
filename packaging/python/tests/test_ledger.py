import unittest

from ottla.ledger import Entry, Hold, Ledger
from ottla.queues import Job, Verdict
from support import job

ACCEPT = Verdict(verdict="accept")


def sent(entries: list[Entry]) -> list[tuple[str, str]]:
    return [(receipt, verdict["verdict"]) for _, receipt, verdict in entries]


class LedgerTest(unittest.TestCase):
    def setUp(self) -> None:
        self.ledger = Ledger()
        self.ledger.prefetch_count = 3

    def admit(self, taken: Job, now: float = 0) -> Hold:
        hold = self.ledger.admit("q", taken, now)
        assert hold
        return hold

    def test_a_verdict_frees_its_slot_and_is_final(self) -> None:
        hold = self.admit(job(0))
        self.assertEqual(self.ledger.free_slots, 2)
        self.ledger.settle(hold.tag, ACCEPT)
        self.ledger.settle(hold.tag, Verdict(verdict="defer"))
        self.assertEqual((self.ledger.free_slots, sent(self.ledger.next_verdicts())), (3, [("r0", "accept")]))

    def test_a_suspect_takes_all_slots(self) -> None:
        hold = self.admit(job(0, isolate=True))
        self.assertEqual(self.ledger.free_slots, 0)
        self.ledger.settle(hold.tag, ACCEPT)
        self.assertEqual(self.ledger.free_slots, 3)

    def test_locks_are_renewed_after_a_third_together_with_those_due_soon(self) -> None:
        for offset, now in enumerate((0, 4, 9)):
            self.admit(job(offset), now)
        self.assertEqual(self.ledger.next_due(9.9), [])
        entries = self.ledger.next_due(10)
        self.assertEqual(sent(entries), [("r0", "renew"), ("r1", "renew")])
        self.assertFalse(self.ledger.on_statuses(entries, [200, 503], 10))
        self.assertEqual(sent(self.ledger.next_due(10)), [("r1", "renew")])

    def test_a_failed_verdict_is_repeated_and_its_conflict_is_no_warning(self) -> None:
        self.ledger.settle(self.admit(job(0)).tag, ACCEPT)
        self.ledger.on_statuses(self.ledger.next_verdicts(), [503], 1)
        repeat = self.ledger.next_due(1)
        self.assertEqual(sent(repeat), [("r0", "accept")])
        with self.assertNoLogs():
            self.ledger.on_statuses(repeat, [409], 1)
        self.assertEqual(self.ledger.unconfirmed, 0)

    def test_a_renewal_does_not_confirm_a_later_verdict(self) -> None:
        hold = self.admit(job(0))
        renewal = self.ledger.next_due(10)
        self.ledger.settle(hold.tag, ACCEPT)
        self.ledger.on_statuses(renewal, [200], 10)
        self.assertEqual((self.ledger.unconfirmed, sent(self.ledger.next_verdicts())), (1, [("r0", "accept")]))

    def test_a_job_that_returns_while_it_runs_gives_its_lock_to_that_run(self) -> None:
        hold = self.admit(job(0))
        renewal = self.ledger.next_due(40)
        with self.assertLogs(level="WARNING"):
            self.ledger.on_statuses(renewal, [409], 40)
        self.assertEqual(self.ledger.next_due(100), [])

        self.assertIsNone(self.ledger.admit("q", job(0, receipt="again"), 100))
        self.ledger.on_statuses(renewal, [409], 40)
        self.assertEqual(sent(self.ledger.next_due(110)), [("again", "renew")])
        self.ledger.settle(hold.tag, ACCEPT)
        self.assertEqual(sent(self.ledger.next_verdicts()), [("again", "accept")])
