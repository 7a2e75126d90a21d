//! The starts of brokers that a quorum recovery has taken out of their registrations.
//!
//! A recovery admits old copies of disks, because they may be all that is left. Their brokers must still report what they lack.

use std::fmt;

use ottla_base::{DirectoryId, Incarnation};
use serde::{Deserialize, Serialize};

use crate::{Broker, Image};

/// The cluster setting that has them, as a list of `directory id:incarnation:counter`.
pub(crate) const RECOVERED_START_COUNTERS: &str = "recovered.start.counters";

/// The suffix of an entry with [`SeenStart::is_chosen`].
const CHOSEN: &str = ":chosen";

/// A state that a log directory is known to have reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenStart {
    /// The directory.
    pub directory: DirectoryId,
    /// The run of its broker.
    pub incarnation: Incarnation,
    /// The last start counter that the run has reported.
    pub start_counter: u64,
    /// True if the operator has run the recovery on this state, and so has chosen it as the newest.
    pub is_chosen: bool,
}

impl SeenStart {
    fn parse(entry: &str) -> Option<SeenStart> {
        let mut parts = entry.split(':');
        Some(SeenStart {
            directory: DirectoryId(parts.next()?.parse().ok()?),
            incarnation: Incarnation(parts.next()?.parse().ok()?),
            start_counter: parts.next()?.parse().ok()?,
            is_chosen: entry.ends_with(CHOSEN),
        })
    }
}

impl fmt::Display for SeenStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SeenStart { directory, incarnation, start_counter, is_chosen } = self;
        write!(f, "{directory}:{incarnation}:{start_counter}{}", if *is_chosen { CHOSEN } else { "" })
    }
}

impl Broker {
    /// The states of its directories by this registration. A recovery leaves none.
    pub fn seen_starts(&self) -> impl Iterator<Item = SeenStart> {
        let Broker { incarnation, start_counter, .. } = *self;
        let directories = self.directories.iter().filter(move |_| start_counter > 0);
        directories.map(move |&directory| SeenStart { directory, incarnation, start_counter, is_chosen: false })
    }
}

impl Image {
    /// The states that log directories had reached before the last recovery.
    pub fn recovered_starts(&self) -> Vec<SeenStart> {
        let entries = self.cluster_setting(RECOVERED_START_COUNTERS).unwrap_or_default();
        entries.split(',').filter_map(SeenStart::parse).collect()
    }
}
