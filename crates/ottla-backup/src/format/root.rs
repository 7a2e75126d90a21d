//! [`Root`]: the object that describes a restore point, and the bucket as of then. It is three documents in a row.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use ottla_admin::backup::RestorePoint;
use ottla_base::{Offset, PartitionIndex, Timestamp, TopicId, TopicName, Uuid};
use ottla_metadata::{
    DecodeError, Image, IssuedIds, LogStart, LogStartRecord, Record, RootId, decode_records,
    decode_records_without_acls, encode_records,
};
use serde::{Deserialize, Serialize};

use super::{Archive, Object, PartitionKey, document};
use crate::error::{Error, Result};

/// The directory of the roots.
pub(crate) const ROOTS: &str = "points";

/// A pin lies beside its root, so that one listing finds both.
const PIN_SUFFIX: &str = ".pin";

/// The time for which points are kept until `backup.retention.ms` is first set.
const RETENTION_MS: u64 = 86_400_000;

#[derive(Clone, Debug)]
pub(crate) struct Root {
    pub(crate) summary: Summary,
    pub(crate) catalog: Catalog,
    pub(crate) contents: Contents,
}

/// The first document, which a listing reads alone.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) root: RootId,
    pub(crate) kind: RootKind,
    pub(crate) timestamp: Timestamp,
    pub(crate) cluster_id: Uuid,
    pub(crate) topics: usize,
    pub(crate) partitions: usize,
    pub(crate) bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RootKind {
    /// All partitions at one instant.
    Complete,
    /// Some partitions are older.
    Partial,
    /// No point: a cluster has taken the bucket over, and continues from these contents.
    Handover,
}

/// The state of the bucket. Only that of the newest root counts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Catalog {
    /// The roots before this one have expired, unless they are kept.
    pub(crate) oldest: u64,
    pub(crate) kept: BTreeMap<u64, Kept>,
    /// The handovers that have not expired, and the points at which a restored topic has begun to share chunks. Only they may refer to
    /// an older object that their predecessor lacks.
    pub(crate) handovers: Vec<u64>,
    /// The newest handover, even if it has expired. The roots from there on have one history.
    #[serde(default)]
    pub(crate) last_handover: u64,
    pub(crate) deleted_topics: Vec<DeletedTopic>,
    pub(crate) newest_complete: Option<Summary>,
    pub(crate) retention_ms: u64,
    pub(crate) issued: IssuedIds,
    /// The advertised addresses of the owner's brokers, by their ids.
    #[serde(default)]
    pub(crate) addresses: BTreeMap<i32, Vec<String>>,
    /// The time after which the owner begins the next root at the latest. The first format of roots lacks it.
    #[serde(default)]
    pub(crate) interval_ms: Option<u64>,
}

/// The reason for which a point does not expire.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kept {
    /// It has records that these partitions have lost.
    LostRecords(Vec<String>),
    /// A new owner has continued without its records, or the former one may have evicted them.
    Abandoned,
}

/// A topic that later points lack.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DeletedTopic {
    pub(crate) name: TopicName,
    /// The last complete point before its deletion.
    pub(crate) point: u64,
}

/// The state of the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Contents {
    /// The point at which they were taken, which a handover repeats.
    pub(crate) point: Option<u64>,
    /// The metadata records, in Base64.
    pub(crate) metadata: String,
    pub(crate) archives: BTreeMap<PartitionKey, Archive>,
    /// The packs that the archives need, the oldest first.
    pub(crate) packs: Vec<Object>,
    /// The partitions whose archives are older than the point, or missing.
    pub(crate) outdated: Vec<String>,
}

pub(crate) fn root_key(number: u64) -> String {
    format!("{ROOTS}/{number:012}")
}

/// The number in `key`; `None` for an object of somebody else.
pub(crate) fn root_number(key: &str) -> Option<u64> {
    key.rsplit('/').next()?.parse().ok().filter(|number| root_key(*number) == key)
}

/// The key of the object that keeps the root with `number` from expiring.
pub(crate) fn pin_key(number: u64) -> String {
    root_key(number) + PIN_SUFFIX
}

/// The number of the root that `key` pins.
pub(crate) fn pinned_number(key: &str) -> Option<u64> {
    root_number(key.strip_suffix(PIN_SUFFIX)?)
}

impl Root {
    pub(crate) fn number(&self) -> u64 {
        self.summary.root.number
    }

    pub(crate) fn encode(&self) -> Vec<Bytes> {
        vec![document::encode(&self.summary), document::encode(&self.catalog), self.contents.encode()]
    }

    pub(crate) fn decode(number: u64, mut bytes: &[u8]) -> Result<Root> {
        let (key, bytes) = (root_key(number), &mut bytes);
        let summary = Summary::decode(number, bytes)?;
        let root = Root { summary, catalog: document::decode(&key, bytes)?, contents: document::decode(&key, bytes)? };
        if bytes.is_empty() { Ok(root) } else { Err(Error::corrupt(&key)) }
    }

    /// The encoded metadata records.
    pub(crate) fn snapshot(&self) -> Result<Vec<u8>> {
        BASE64_STANDARD.decode(&self.contents.metadata).map_err(|_| Error::corrupt(&root_key(self.number())))
    }

    /// The metadata without its ACLs, which can take seconds to index.
    pub(crate) fn image(&self) -> Result<Image> {
        self.image_of(decode_records_without_acls)
    }

    /// All of the metadata.
    pub(crate) fn image_with_acls(&self) -> Result<Image> {
        self.image_of(decode_records)
    }

    fn image_of(&self, decode: fn(&[u8]) -> std::result::Result<Vec<Record>, DecodeError>) -> Result<Image> {
        if self.contents.point.is_none() {
            return Ok(Image::empty());
        }
        let unreadable =
            |error| Error::Rejected(format!("the metadata of point {} is unreadable: {error}", self.number()));
        Ok(Image::from_snapshot(&decode(&self.snapshot()?).map_err(unreadable)?, Offset::ZERO))
    }
}

impl Summary {
    /// The bytes within which it ends.
    pub(crate) const BYTES_MAX: u64 = 4096;

    pub(crate) fn decode(number: u64, bytes: &mut &[u8]) -> Result<Summary> {
        let key = root_key(number);
        let summary: Summary = document::decode(&key, bytes)?;
        if summary.root.number == number { Ok(summary) } else { Err(Error::corrupt(&key)) }
    }
}

impl Catalog {
    /// The catalog of a bucket whose first root has `number`.
    pub(crate) fn new(number: u64, issued: IssuedIds) -> Catalog {
        Catalog {
            oldest: number,
            kept: BTreeMap::new(),
            handovers: Vec::new(),
            last_handover: 0,
            deleted_topics: Vec::new(),
            newest_complete: None,
            retention_ms: RETENTION_MS,
            issued,
            addresses: BTreeMap::new(),
            interval_ms: None,
        }
    }

    /// True if the root with `number` has not expired.
    pub(crate) fn retains(&self, number: u64) -> bool {
        number >= self.oldest || self.kept.contains_key(&number)
    }

    pub(crate) fn expire_before(&mut self, oldest: u64) {
        assert!(oldest >= self.oldest, "no point comes back");
        assert!(self.newest_complete.is_some_and(|it| oldest <= it.root.number), "the newest complete point stays");

        self.oldest = oldest;
        self.handovers.retain(|number| *number >= oldest);
        self.deleted_topics.retain(|topic| topic.point >= oldest || self.kept.contains_key(&topic.point));
    }

    /// A point as operators see it.
    pub(crate) fn describe(&self, summary: &Summary) -> RestorePoint {
        let Summary { root, kind, timestamp, cluster_id, topics, partitions, bytes } = *summary;
        RestorePoint {
            number: root.number,
            timestamp: timestamp.0,
            complete: kind == RootKind::Complete,
            kept: self.kept.contains_key(&root.number),
            topics,
            partitions,
            bytes,
            cluster_id: cluster_id.to_string(),
        }
    }
}

impl Contents {
    /// Only contents with shared chunks have the later version of the format.
    fn encode(&self) -> Bytes {
        match self.archives.values().any(Archive::shares_chunks) {
            true => document::encode_as(document::SHARING_VERSION, self),
            false => document::encode(self),
        }
    }

    /// Sets the metadata, once all archives are there.
    pub(crate) fn set_metadata(&mut self, image: &Image) {
        let (mut records, mut encoded) = (image.snapshot_for_backup(), Vec::new());
        for (&PartitionKey(topic_id, partition), archive) in &self.archives {
            // A topic that is being restored has its archives before it exists.
            if archive.tier.is_none() || image.topics.by_id(topic_id).is_none() {
                continue;
            }
            let start = Some(LogStart { offset: archive.offsets.start, leader_epoch: archive.leader_epoch });
            records.push(Record::LogStart(LogStartRecord { topic_id, partition, start }));
        }
        encode_records(&records, &mut encoded);
        self.metadata = BASE64_STANDARD.encode(encoded);
    }

    pub(crate) fn archives_of(&self, topic_id: TopicId) -> impl Iterator<Item = (&PartitionKey, &Archive)> {
        self.archives
            .range(PartitionKey(topic_id, PartitionIndex(0))..=PartitionKey(topic_id, PartitionIndex(i32::MAX)))
    }

    /// True if their owner may have evicted any records. It evicts after it has written a root, so the local starts say too little.
    pub(crate) fn may_have_last_copies(&self) -> bool {
        self.archives.values().any(|archive| archive.tier.is_some() && archive.stable_end > archive.offsets.start)
    }

    /// Drops the packs that no archive needs.
    pub(crate) fn drop_unused_packs(&mut self) {
        self.packs.retain(|pack| self.archives.values().any(|archive| archive.needs_packs_of(pack.root)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Tier;

    fn version_of(contents: &Contents) -> u8 {
        contents.encode()[9]
    }

    #[test]
    fn contents_have_version_2_only_while_they_share_chunks() {
        let key = PartitionKey(TopicId(Uuid([1; 16])), PartitionIndex(0));
        let tier = Tier { local_start: Offset(10), shared_end: Some(Offset(10)), ..Tier::default() };
        let empty = Archive::empty(Offset(20), 1, Timestamp(0));
        let archive = Archive { offsets: Offset(0)..Offset(20), tier: Some(tier), ..empty };
        let mut contents = Contents { archives: [(key, archive)].into(), ..Contents::default() };
        let decoded: Contents = document::decode("k", &mut &contents.encode()[..]).unwrap();
        assert_eq!(decoded.archives, contents.archives);

        for (start, version) in [(0, 2), (9, 2), (10, 1)] {
            contents.archives.get_mut(&key).unwrap().trim(Offset(start));
            assert_eq!(version_of(&contents), version, "from offset {start}");
        }
    }
}
