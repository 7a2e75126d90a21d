//! The stored queues of a partition on their way to its mirror, or back from a backup. Offsets are the same there, and topic ids are not.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::LeaderEpoch;

use crate::Schedules;
use crate::stored::{self, Key, Malformed, Part};

/// The keys and values of a partition.
pub type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

/// The group whose queue or schedule has the stored `key`.
pub fn group_of(key: &[u8]) -> Result<String, Malformed> {
    if Schedules::owns(key) { Schedules::group_of(key) } else { Ok(Key::decode(key)?.group_id.to_owned()) }
}

/// The entries of a mirror that has `own` and copies `source` in `leader_epoch`. Its log has all that `source` refers to. Queues
/// that the source lacks stay, without their schedules.
pub fn merge(own: &Entries, mut source: Entries, leader_epoch: LeaderEpoch) -> Result<Entries, Malformed> {
    let mut copied = BTreeSet::new();
    for (key, value) in source.iter_mut().filter(|(key, _)| !Schedules::owns(key)) {
        if let Key { group_id, part: Part::Head } = Key::decode(key)? {
            let (mut head, _) = stored::decode_head(value)?;
            head.letter_log.iter_mut().for_each(|log| log.topic_id = None);
            *value = stored::encode_head(&head, leader_epoch);
            copied.insert(group_id.to_owned());
        }
    }

    for (key, value) in own.iter().filter(|(key, _)| !Schedules::owns(key)) {
        if !copied.contains(Key::decode(key)?.group_id) {
            source.insert(key.clone(), value.clone());
        }
    }
    Ok(source)
}

/// The entries of a partition that is restored under another name, where the queue of the group `from` is that of `to`. It has no
/// schedules, because those of the original may still add the same jobs.
pub fn renamed(entries: Entries, from: &str, to: &str) -> Result<Entries, Malformed> {
    let mut renamed = Entries::new();
    for (key, value) in entries.into_iter().filter(|(key, _)| !Schedules::owns(key)) {
        let Key { group_id, part } = Key::decode(&key)?;
        let group_id = if group_id == from { to } else { group_id };
        renamed.insert(Key { group_id, part }.encode(), value);
    }
    Ok(renamed)
}
