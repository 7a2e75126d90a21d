//! The stored state of a stream on its way to a mirror. Offsets and IDs are the same there, and leader epochs are not.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{LeaderEpoch, Offset};

use super::LoadError;
use super::codec::{self, Key};

/// The keys and values of a stream.
pub type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

/// The result of [`merge`].
#[derive(Debug)]
pub struct Merged {
    /// All entries that the mirror is to have.
    pub entries: Entries,
    /// The source's groups that are left out, because clients of the mirror use their names.
    pub in_use: Vec<String>,
}

/// The group that the stored `key` belongs to; `None` if it is about the entries.
pub fn group_of(key: &[u8]) -> Result<Option<&[u8]>, LoadError> {
    Ok(match Key::decode(key)? {
        Key::Head | Key::Deleted { .. } => None,
        Key::Group { group } | Key::Consumer { group, .. } | Key::Pending { group, .. } => Some(group),
    })
}

/// The state of a mirror that has `own` and copies `source` in `leader_epoch`. Its log has all that `source` refers to. The groups
/// that its own clients have created or moved stay. If it `keeps_entries`, it does not follow the source's trimming.
pub fn merge(
    own: &Entries,
    source: Entries,
    leader_epoch: LeaderEpoch,
    keeps_entries: bool,
) -> Result<Merged, LoadError> {
    let mut merged = Merged { entries: Entries::new(), in_use: Vec::new() };

    // The key of a group sorts before those of its parts.
    let mut used = BTreeSet::new();
    for (key, value) in own {
        if let Key::Group { group } = Key::decode(key)?
            && !codec::is_copied(value)?
        {
            used.insert(group);
        }
        if group_of(key)?.is_some_and(|group| used.contains(group)) {
            merged.entries.insert(key.clone(), value.clone());
        }
    }

    for (key, value) in source {
        let is_used = group_of(&key)?.is_some_and(|group| used.contains(group));
        let value = match Key::decode(&key)? {
            Key::Group { group } if is_used => {
                merged.in_use.push(String::from_utf8_lossy(group).into_owned());
                continue;
            }
            _ if is_used => continue,
            Key::Group { .. } => codec::as_copied(&value)?,
            Key::Head => {
                let (mut head, without_gaps) = codec::decode_head(&value)?;
                head.stored_in = Some(leader_epoch);
                if keeps_entries {
                    head.trim_point = Offset::ZERO;
                }
                codec::encode_head(&head, without_gaps)
            }
            Key::Deleted { .. } | Key::Consumer { .. } | Key::Pending { .. } => value,
        };
        merged.entries.insert(key, value);
    }
    Ok(merged)
}
