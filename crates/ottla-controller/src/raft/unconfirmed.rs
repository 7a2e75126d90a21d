//! [`UnconfirmedStarts`]: the registrations of controllers in the part of the log that a starting voter has not applied.
//!
//! A power cut may lose the note of how far the log is committed. The voter would then not know a start that it has seen before, and elect
//! a leader together with an older copy of that node's disk. A start has happened whether or not its entry is committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::EntryPayload;
use ottla_base::{BrokerId, Offset};
use ottla_metadata::{Image, Record, RegisterControllerRecord, decode_records};

use super::types::Entry;

/// The last registration of each controller, with the offset of its entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnconfirmedStarts(BTreeMap<BrokerId, (Offset, Arc<RegisterControllerRecord>)>);

impl UnconfirmedStarts {
    /// Adds those of the next `entry`. One that cannot be decoded is reported when it is applied.
    pub(super) fn add(&mut self, entry: &Entry) {
        let EntryPayload::Normal(proposal) = &entry.payload else { return };
        for record in decode_records(&proposal.records).unwrap_or_default() {
            if let Record::RegisterController(start) = record {
                self.0.insert(start.controller_id, (Offset(entry.log_id.index() as i64), Arc::new(start)));
            }
        }
    }

    /// The registration of `controller_id`, until `image` has passed its entry.
    pub(crate) fn beyond(&self, image: &Image, controller_id: BrokerId) -> Option<Arc<RegisterControllerRecord>> {
        let (offset, start) = self.0.get(&controller_id)?;
        (image.metadata_offset < *offset).then(|| start.clone())
    }
}
