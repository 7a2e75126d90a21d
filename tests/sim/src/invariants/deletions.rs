//! Records whose deletion was confirmed never come back, and no others are deleted. Source: `docs/operating/deletion.md`.

/// The DeleteRecords of a partition without retention.
#[derive(Debug, Default)]
pub(crate) struct Deletion {
    pub(super) requested: i64,
    confirmed: i64,
}

impl Deletion {
    pub(crate) fn on_requested(&mut self, offset: i64) {
        self.requested = self.requested.max(offset);
    }

    pub(crate) fn on_confirmed(&mut self, offset: i64) {
        self.confirmed = self.confirmed.max(offset);
    }

    /// Checks the log start that a drain has found.
    pub(crate) fn check(&self, log_start_offset: i64) -> Result<(), String> {
        match (self.confirmed..=self.requested).contains(&log_start_offset) {
            true => Ok(()),
            false => Err(format!("the log starts at {log_start_offset} after {self:?}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_log_start_that_is_too_low_or_too_high() {
        let deletion = Deletion { requested: 7, confirmed: 5 };
        assert_eq!([4, 5, 7, 8].map(|start| deletion.check(start).is_ok()), [false, true, true, false]);
    }
}
