//! [`Ledger`]: all that clients were promised, and all that they have allowed the cluster to delete.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ottla_records::HEADER_LEN;
use ottla_storage::OFFSETS_SKIPPED;

use super::record::Records;

pub(super) const OFFSETS: &str = "__consumer_offsets";
pub(super) const SCHEMAS: &str = "__schemas";

/// The promises to the clients. Records, commits, schemas and backups take their numbers from one counter.
#[derive(Default)]
pub(super) struct Ledger {
    /// The topics, each of which has one partition. No name is used twice.
    pub(super) topics: BTreeMap<String, Topic>,
    pub(super) producer_ids: BTreeSet<i64>,
    /// The schemas by their ids.
    pub(super) schemas: BTreeMap<i32, Schema>,
    /// The offsets that the group has tried to commit, by the numbers in their metadata.
    pub(super) commits: BTreeMap<u64, Commit>,
    /// The topics to which an ACL denies writes.
    pub(super) denied: BTreeSet<String>,
    /// The offsets of the commits and schemas in their internal topics, by their numbers, once they were seen on a disk.
    pub(super) internal_offsets: BTreeMap<u64, i64>,
    pub(super) reported: Reported,
}

/// The offsets that health problems have shown the operator to be missing, since the last incident began.
#[derive(Debug, Default)]
pub(super) struct Reported(BTreeMap<String, Vec<Range<i64>>>);

/// The least that the cluster owes for something that it has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// A client has allowed its deletion, or the operator has accepted its loss.
    Nothing,
    /// An accident has removed its last copy. Unless it is served all the same, a health problem names its offset.
    Reported,
    /// An accident may have taken it out of its partition. It is reported in that case, and stays on a disk.
    Kept,
    Served,
}

#[derive(Default)]
pub(super) struct Topic {
    /// The records that were sent, by their numbers.
    pub(super) records: BTreeMap<u64, Sent>,
    /// The `retention.bytes` that a client last set.
    pub(super) retention_bytes: Option<usize>,
    pub(super) is_compacted: bool,
    pub(super) is_deleted: bool,
    /// The number at which it was created.
    pub(super) created_at: u64,
    /// The number at which its replicas were last assigned. Older metadata does not know where they are.
    pub(super) assigned_at: u64,
    /// The lowest offset that a new record may get.
    pub(super) next_offset_min: i64,
}

pub(super) struct Sent {
    pub(super) key: u8,
    /// Its share of its batch's size, rounded up.
    pub(super) bytes: usize,
    /// `None` unless it was acknowledged.
    pub(super) offset: Option<i64>,
    /// `None` until it was seen on a disk.
    pub(super) leader_epoch: Option<i32>,
    pub(super) due: Due,
}

pub(super) struct Commit {
    pub(super) offset: i64,
    pub(super) due: Due,
}

pub(super) struct Schema {
    pub(super) number: u64,
    pub(super) due: Due,
}

impl Ledger {
    pub(super) fn topic(&mut self, name: &str) -> &mut Topic {
        self.topics.get_mut(name).expect("a client has created it")
    }

    /// The names of the topics that no client has deleted.
    pub(super) fn live_topics(&self) -> Vec<String> {
        self.topics.iter().filter(|(_, topic)| !topic.is_deleted).map(|(name, _)| name.clone()).collect()
    }

    /// Demands no more than `due` for the records, commits or schemas in `topic` whose numbers are affected.
    pub(super) fn lower(&mut self, topic: &str, due: Due, is_affected: impl Fn(u64) -> bool) {
        for (_, owed) in self.dues(topic).into_iter().filter(|(number, _)| is_affected(*number)) {
            *owed = due.min(*owed);
        }
    }

    /// True if the current accident may have cost `topic` something.
    pub(super) fn has_excuse(&mut self, topic: &str) -> bool {
        self.dues(topic).iter().any(|(_, due)| matches!(due, Due::Reported | Due::Kept))
    }

    /// Like [`Ledger::lower`], for all topics.
    pub(super) fn lower_all(&mut self, due: Due, is_affected: impl Fn(u64) -> bool) {
        for topic in self.live_topics().iter().map(String::as_str).chain([OFFSETS, SCHEMAS]) {
            self.lower(topic, due, &is_affected);
        }
    }

    /// Notes that the metadata may have gone back to the time of `number`.
    pub(super) fn on_rollback(&mut self, number: u64) {
        for name in self.live_topics() {
            if self.topic(&name).assigned_at > number {
                self.lower(&name, Due::Kept, |_| true);
            }
        }
    }

    /// Notes that a health problem has had the operator save the records of `topic` that are among `saved`.
    pub(super) fn on_saved(&mut self, topic: &str, saved: &Records) {
        let records = &mut self.topics.get_mut(topic).expect("a client has created it").records;
        for (number, sent) in records {
            let Some(place) = saved.get(number) else { continue };
            self.reported.add(topic, place.offset..place.offset + 1);
            if sent.due == Due::Kept {
                sent.due = Due::Reported;
            }
        }
    }

    /// Notes that all logs may have lost their ends, and every trace of them.
    pub(super) fn forget_log_ends(&mut self) {
        self.topics.values_mut().for_each(|topic| topic.next_offset_min = 0);
    }

    /// The numbers of the records, commits or schemas in `topic`.
    pub(super) fn numbers(&mut self, topic: &str) -> Vec<u64> {
        self.dues(topic).into_iter().map(|(number, _)| number).collect()
    }

    fn dues(&mut self, topic: &str) -> Vec<(u64, &mut Due)> {
        match topic {
            OFFSETS => self.commits.iter_mut().map(|(number, commit)| (*number, &mut commit.due)).collect(),
            SCHEMAS => self.schemas.values_mut().map(|schema| (schema.number, &mut schema.due)).collect(),
            _ => self.topic(topic).records.iter_mut().map(|(number, sent)| (*number, &mut sent.due)).collect(),
        }
    }
}

impl Reported {
    pub(super) fn add(&mut self, topic: &str, offsets: Range<i64>) {
        self.0.entry(topic.to_owned()).or_default().push(offsets);
    }

    /// The reported offsets of `topic`.
    pub(super) fn of(&self, topic: &str) -> &[Range<i64>] {
        self.0.get(topic).map_or(&[], Vec::as_slice)
    }

    /// True if a report names `offset` of `topic`. None names an offset that is unknown.
    pub(super) fn covers(&self, topic: &str, offset: Option<i64>) -> bool {
        offset.is_some_and(|offset| self.of(topic).iter().any(|offsets| offsets.contains(&offset)))
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

impl Topic {
    /// The highest offset that a new record gets if none is skipped. Writes without a response may have taken some.
    pub(super) fn next_offset_max(&self) -> i64 {
        let unacknowledged = self.records.values().rev().take_while(|sent| sent.offset.is_none());
        self.next_offset_min + unacknowledged.count() as i64
    }

    /// Releases the records that retention or compaction may delete now.
    pub(super) fn apply_policy(&mut self) {
        let mut later_bytes = 0;
        let mut later_keys = BTreeSet::new();
        let mut later_offset: Option<i64> = None;
        for sent in self.records.values_mut().rev() {
            // An empty batch takes consumers across skipped offsets, and retention counts its bytes.
            if later_offset.zip(sent.offset).is_some_and(|(later, own)| later - own > OFFSETS_SKIPPED) {
                later_bytes += HEADER_LEN;
            }
            later_offset = sent.offset.or(later_offset);

            let is_replaced = self.is_compacted && !later_keys.insert(sent.key);
            if is_replaced || self.retention_bytes.is_some_and(|kept| later_bytes >= kept) {
                sent.due = Due::Nothing;
            }
            later_bytes += sent.bytes;
        }
    }
}
