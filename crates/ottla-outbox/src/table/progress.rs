//! [`Progress`]: notices that marking rows has no effect, whether for a trigger, a rule, a policy or a key's type.

use std::collections::BTreeSet;

use super::RowId;

/// The number of successive ineffective changes that stops the relay. One may be a race with an operator's `UPDATE`.
const FAILURES_MAX: u8 = 3;

/// The recent effects of one statement that takes rows out of the relay's view.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The rows of the last change, if it missed some. Those were deleted, unless they come back.
    suspects: BTreeSet<RowId>,
    failures: u8,
}

impl Progress {
    /// Notes a change of `ids` that reported `changed` rows, and after which one was still `waiting`. Returns true if
    /// it has certainly worked. Errors: a row that the statement has no effect on.
    pub(super) fn on_change(&mut self, ids: &[&RowId], changed: u64, waiting: Option<&RowId>) -> Result<bool, RowId> {
        let suspects = if changed < ids.len() as u64 { ids } else { &[] };
        let stuck = waiting.or_else(|| suspects.iter().copied().find(|id| self.suspects.contains(*id)));
        self.suspects = suspects.iter().copied().cloned().collect();
        self.failures = if stuck.is_some() { self.failures + 1 } else { 0 };
        match stuck {
            Some(id) if self.failures >= FAILURES_MAX => Err(id.clone()),
            _ => Ok(stuck.is_none() && suspects.is_empty()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u32) -> RowId {
        RowId(vec![number.to_string()])
    }

    #[test]
    fn a_row_is_stuck_if_it_stays_or_if_its_key_does_not_find_it() {
        let row = id(1);
        for (changed, waiting) in [(1, Some(&row)), (0, Some(&row)), (0, None)] {
            let mut progress = Progress::default();
            let mut outcomes = (0..=FAILURES_MAX).map(|_| progress.on_change(&[&row], changed, waiting));
            assert_eq!(outcomes.find(|it| *it != Ok(false)), Some(Err(id(1))));
        }
    }

    #[test]
    fn rows_that_others_delete_or_unmark_are_not_stuck() {
        let mut progress = Progress::default();
        for number in 0..10 {
            assert_eq!(progress.on_change(&[&id(number)], 0, None), Ok(false));
        }
        for _ in 0..10 {
            assert_eq!(progress.on_change(&[&id(1)], 1, Some(&id(1))), Ok(false));
            assert_eq!(progress.on_change(&[&id(1)], 1, None), Ok(true));
        }
    }
}
