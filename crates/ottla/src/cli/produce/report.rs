//! The reports of `ottla produce`: a line for each failed batch, and the [`Tally`] at the end.

use std::time::Duration;

use ottla_client::FailedBatch;

/// Describes a failed batch, whose record ids are line numbers. `expired_after` is set if it failed by a timeout.
pub(super) fn describe_lines(batch: &FailedBatch, expired_after: Option<Duration>, reason: &str) -> String {
    let lines = match batch.record_ids[..] {
        [first, .., last] => format!("{} lines from {first} to {last}", batch.record_ids.len()),
        _ => format!("line {}", batch.record_ids[0]),
    };
    let outcome = match (expired_after, batch.in_doubt) {
        (Some(timeout), true) => format!("timed out after {timeout:?}, and may have been written: "),
        (Some(timeout), false) => format!("timed out after {timeout:?}: "),
        (None, true) => "may have been written: ".to_owned(),
        (None, false) => String::new(),
    };
    let invalid = batch.invalid_record_id.filter(|_| batch.record_ids.len() > 1);
    let cause = invalid.map(|line| format!(" (caused by line {line})")).unwrap_or_default();
    format!("{lines}, for partition {}: {outcome}{reason}{cause}", batch.partition)
}

/// Numbers of records by their outcome.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tally {
    /// Acknowledged; with acks=0, sent.
    pub(super) written: u64,
    /// Rejected, expired, or never sent.
    pub(super) failed: u64,
    /// The failed records that may have been written nevertheless.
    pub(super) in_doubt: u64,
    /// Blank lines that are no records.
    pub(super) skipped: u64,
}

impl Tally {
    pub(super) fn add_failed(&mut self, batch: &FailedBatch) {
        let count = batch.record_ids.len() as u64;
        self.failed += count;
        self.in_doubt += if batch.in_doubt { count } else { 0 };
    }

    /// The number of lines that are accounted for.
    pub(super) fn lines(self) -> u64 {
        self.total() + self.skipped
    }

    /// The number of all records.
    fn total(self) -> u64 {
        self.written + self.failed
    }

    /// Says how many records were not written to `topic`. There is at least one.
    pub(super) fn failure(self, topic: &str) -> String {
        self.parts(topic).join(", and ")
    }

    /// Says how many records were not written to `topic`, and how many were. `verb` says what "written" means: "were" or "were sent".
    pub(super) fn failure_and_success(self, topic: &str, verb: &str) -> String {
        let mut parts = self.parts(topic);
        if self.written > 0 {
            parts.push(format!("{} {verb}", self.written));
        }
        let last = parts.pop().unwrap_or_default();
        match parts.is_empty() {
            true => last,
            false => format!("{}, and {last}", parts.join(", ")),
        }
    }

    fn parts(self, topic: &str) -> Vec<String> {
        let (total, in_doubt) = (self.total(), self.in_doubt);
        match self.failed - in_doubt {
            0 => vec![format!("{in_doubt} of {total} records may not have been written to {topic}")],
            lost => {
                let doubt = (in_doubt > 0).then(|| format!("{in_doubt} may not have been"));
                std::iter::once(format!("{lost} of {total} records were not written to {topic}")).chain(doubt).collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_batch_is_described_by_its_lines() {
        let batch =
            FailedBatch { partition: 2, record_ids: vec![4, 5, 9], invalid_record_id: Some(5), in_doubt: false };
        assert_eq!(describe_lines(&batch, None, "X"), "3 lines from 4 to 9, for partition 2: X (caused by line 5)");
        let single = FailedBatch { record_ids: vec![5], in_doubt: true, ..batch };
        let expected = "line 5, for partition 2: timed out after 4s, and may have been written: X";
        assert_eq!(describe_lines(&single, Some(Duration::from_secs(4)), "X"), expected);
    }

    #[test]
    fn records_in_doubt_are_not_counted_as_lost() {
        let check = |failed, in_doubt, failure, with_success| {
            let tally = Tally { written: 5, failed, in_doubt, skipped: 1 };
            assert_eq!(tally.failure("t"), failure);
            assert_eq!(tally.failure_and_success("t", "were"), with_success);
        };
        check(3, 0, "3 of 8 records were not written to t", "3 of 8 records were not written to t, and 5 were");
        check(
            3,
            1,
            "2 of 8 records were not written to t, and 1 may not have been",
            "2 of 8 records were not written to t, 1 may not have been, and 5 were",
        );
        check(
            3,
            3,
            "3 of 8 records may not have been written to t",
            "3 of 8 records may not have been written to t, and 5 were",
        );
        let none = Tally { failed: 3, ..Tally::default() };
        assert_eq!(none.failure_and_success("t", "were"), "3 of 3 records were not written to t");
    }
}
