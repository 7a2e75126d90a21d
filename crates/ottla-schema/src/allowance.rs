//! [`Allowance`]: the work that the records of one batch or request may take.
//!
//! It counts steps and not time, so that a busy node rejects no valid record.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::Error;
use crate::limits::{FREE_STEPS, RECORD_STEPS_MAX, STEPS_PER_BYTE};

/// The steps that are left for checking and encoding records. Each record adds some for its bytes.
#[derive(Debug, Default)]
pub struct Allowance {
    spent: Cell<usize>,
    /// The size of the records so far.
    bytes: Cell<usize>,
    is_abandoned: Arc<AtomicBool>,
}

/// An [`Allowance`] is used up.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Exhausted;

impl Allowance {
    /// An allowance that also ends as soon as `is_abandoned` is set.
    pub fn until(is_abandoned: Arc<AtomicBool>) -> Allowance {
        Allowance { is_abandoned, ..Allowance::default() }
    }

    /// Begins a record of `bytes`.
    pub(crate) fn admit(&self, bytes: usize) -> Result<(), Exhausted> {
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        self.spend(1)
    }

    /// Once this has failed, it does so for the rest of the record.
    pub(crate) fn spend(&self, steps: usize) -> Result<(), Exhausted> {
        let limit = self.bytes.get().saturating_mul(STEPS_PER_BYTE).saturating_add(FREE_STEPS).min(RECORD_STEPS_MAX);
        self.spent.set(self.spent.get().saturating_add(steps));
        if self.spent.get() > limit || self.is_abandoned.load(Ordering::Relaxed) { Err(Exhausted) } else { Ok(()) }
    }

    /// Uses it up, for work that has met another limit.
    pub(crate) fn forfeit(&self) -> Exhausted {
        self.spent.set(usize::MAX);
        Exhausted
    }
}

impl From<Exhausted> for Error {
    fn from(_: Exhausted) -> Error {
        Error("the check takes too many steps: simplify the schema or its patterns, or send less at a time".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_share_the_free_steps_and_add_their_own_up_to_a_limit() {
        let allowance = Allowance::default();
        assert_eq!(allowance.spend(FREE_STEPS), Ok(()));
        assert_eq!(allowance.admit(10).and_then(|()| allowance.spend(10 * STEPS_PER_BYTE - 1)), Ok(()));
        assert_eq!(allowance.spend(1), Err(Exhausted));
        assert_eq!(allowance.admit(usize::MAX).and_then(|()| allowance.spend(RECORD_STEPS_MAX)), Err(Exhausted));
    }

    #[test]
    fn it_ends_when_its_work_is_abandoned() {
        let is_abandoned = Arc::new(AtomicBool::new(false));
        let allowance = Allowance::until(is_abandoned.clone());
        assert_eq!(allowance.spend(1), Ok(()));
        is_abandoned.store(true, Ordering::Relaxed);
        assert_eq!(allowance.spend(0), Err(Exhausted));
    }
}
