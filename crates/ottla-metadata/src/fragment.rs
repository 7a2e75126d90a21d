//! Changes that are too large for one entry of the log. They take several, and still have all their effect at once.
//!
//! The encoded records are cut into fragments, one for each entry. The image keeps them until the last one arrives. Any
//! other record drops them, so a change that its controller has not completed leaves nothing behind.

use std::sync::Arc;

use crate::{BACKUP_FEATURE, DecodeError, Image, Record, decode_records};

/// See [`Record::Fragment`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FragmentRecord {
    /// True if it begins a change.
    pub is_first: bool,
    /// True if it completes the change.
    pub is_last: bool,
    /// A part of the change's encoded records.
    pub bytes: Arc<[u8]>,
}

impl FragmentRecord {
    /// The most bytes of one fragment.
    pub const BYTES_MAX: usize = 4 << 20;

    /// Cuts the `encoded` records of a change.
    pub fn cut(encoded: &[u8]) -> impl Iterator<Item = FragmentRecord> {
        let count = encoded.len().div_ceil(FragmentRecord::BYTES_MAX);
        let parts = encoded.chunks(FragmentRecord::BYTES_MAX).zip(1..);
        parts.map(move |(bytes, number)| FragmentRecord {
            is_first: number == 1,
            is_last: number == count,
            bytes: bytes.into(),
        })
    }
}

impl Image {
    /// True if all nodes know fragments, and the form in which a large restore travels to the controller.
    pub fn takes_large_changes(&self) -> bool {
        self.feature_level(BACKUP_FEATURE) >= 4
    }

    /// True if the next entry may complete a large change, which takes long to apply.
    pub fn has_fragments(&self) -> bool {
        !self.fragments.is_empty()
    }

    pub(crate) fn add_fragment(&mut self, fragment: &FragmentRecord) {
        if fragment.is_first {
            self.fragments.clear();
        }
        self.fragments.push(fragment.clone());
    }

    /// The image after the change whose last fragment this one has; itself if it has no such fragment.
    pub(crate) fn join_fragments(self) -> Result<Image, DecodeError> {
        if !self.fragments.last().is_some_and(|fragment| fragment.is_last) {
            return Ok(self);
        }
        let encoded = Vec::from_iter(self.fragments.iter().map(|fragment| &*fragment.bytes)).concat();
        Ok(self.apply(&decode_records(&encoded)?, self.metadata_offset))
    }

    /// The records that a snapshot ends with.
    pub(crate) fn fragment_records(&self) -> impl Iterator<Item = Record> {
        self.fragments.iter().cloned().map(Record::Fragment)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;
    use crate::{ConfigRecord, ConfigResource, encode_records};

    fn encoded(records: &[Record]) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode_records(records, &mut bytes);
        bytes
    }

    fn setting(group: &str, value_bytes: usize) -> Record {
        let resource = ConfigResource::Group(group.to_owned());
        Record::Config(ConfigRecord { resource, name: "n".to_owned(), value: Some("v".repeat(value_bytes)) })
    }

    /// Three fragments, of which the first has all of one record.
    fn large_change(group: &str) -> Vec<Record> {
        let bytes = encoded(&[setting(group, 1), setting("large", 2 * FragmentRecord::BYTES_MAX)]);
        FragmentRecord::cut(&bytes).map(Record::Fragment).collect()
    }

    /// Applies each record as an entry, and passes through a snapshot after it.
    fn after(image: Image, entries: &[Record]) -> Image {
        entries.iter().fold(image, |image, record| {
            let next = image.apply_entry(&encoded(std::slice::from_ref(record)), image.metadata_offset + 1).unwrap();
            Image::from_snapshot(&next.snapshot(), next.metadata_offset)
        })
    }

    fn groups(image: &Image) -> Vec<&str> {
        image.group_configs.keys().map(String::as_str).collect()
    }

    #[test]
    fn a_change_takes_effect_with_its_last_fragment() {
        let change = large_change("a");
        let begun = after(Cluster::of(1).image, &change[..2]);
        assert!(groups(&begun).is_empty());
        assert!(!begun.snapshot_for_backup().iter().any(|record| matches!(record, Record::Fragment(_))));

        let completed = after(begun, &change[2..]);
        assert_eq!((groups(&completed), completed.has_fragments()), (vec!["a", "large"], false));
    }

    #[test]
    fn an_abandoned_change_leaves_nothing() {
        let begun = after(Cluster::of(1).image, &large_change("a")[..2]);
        assert_eq!(groups(&after(begun.clone(), &large_change("b"))), ["b", "large"]);

        let other = after(begun, &[setting("c", 1)]);
        assert_eq!((groups(&other), other.has_fragments()), (vec!["c"], false));
    }
}
