//! [`Alteration`]: the changes to a running mirror. **The names of fields and variants are on the wire.**

use ottla_metadata::{MirrorSpec, Selection};
use serde::{Deserialize, Serialize};

/// The options to replace. Those that are `None` stay.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alteration {
    /// The whole selection of topics.
    pub topics: Option<Selection>,
    /// The whole selection of groups.
    pub groups: Option<Selection>,
    /// The most bytes per second that each broker fetches.
    pub rate_max: Option<u64>,
    /// True to remove that limit.
    pub removes_rate: bool,
    /// The most connections from each broker to each broker of the source.
    pub connections: Option<u16>,
}

impl Alteration {
    /// `spec` with these changes.
    pub fn applied_to(self, spec: MirrorSpec) -> MirrorSpec {
        MirrorSpec {
            topics: self.topics.unwrap_or(spec.topics),
            groups: self.groups.unwrap_or(spec.groups),
            rate_max: self.rate_max.or(spec.rate_max.filter(|_| !self.removes_rate)),
            connections: self.connections.unwrap_or(spec.connections),
            ..spec
        }
    }
}
