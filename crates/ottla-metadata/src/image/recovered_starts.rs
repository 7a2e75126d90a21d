//! The start counters that a quorum recovery has taken out of the brokers' registrations.
//!
//! A recovery admits old copies of disks, because they may be all that is left. Their brokers must still report what they lack.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, DirectoryId};

use crate::Image;

/// The cluster setting that has them, as a list of `directory id:counter`.
pub(crate) const RECOVERED_START_COUNTERS: &str = "recovered.start.counters";

impl Image {
    /// The start counter that each log directory had reached before the last recovery, except on the node that has run it.
    pub fn recovered_start_counters(&self) -> BTreeMap<DirectoryId, u64> {
        let parse = |entry: &str| {
            let (directory, counter) = entry.split_once(':')?;
            Some((DirectoryId(directory.parse().ok()?), counter.parse().ok()?))
        };
        self.cluster_setting(RECOVERED_START_COUNTERS).unwrap_or_default().split(',').filter_map(parse).collect_map()
    }
}
