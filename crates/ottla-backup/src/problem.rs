//! [`Problem`]: the health problems of the backup and of tiered storage, each with its remedy.

use std::fmt;
use std::ops::Range;

use ottla_admin::backup::FORGOTTEN_RECORDS;
use ottla_admin::text::{first_few, time};
use ottla_base::{Offset, Timestamp, TopicName, TopicPartition};

use crate::error::Error;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    /// The cluster has had a backup, and this broker has no bucket.
    NoBucket {
        has_tiered_topics: bool,
    },
    Detached {
        has_tiered_topics: bool,
    },
    RoundFails(Error),
    /// The newest complete point, if there is one, is too old.
    Overdue {
        since: Option<Timestamp>,
    },
    /// A point is kept for the records that these partitions have lost.
    PointHasLostRecords {
        number: u64,
        partitions: Vec<String>,
    },
    /// The keys of some objects that the newest point needs.
    ObjectsLost(Vec<String>),
    DeletionFails(Error),

    /// A new cluster cannot begin the restore that it was started for.
    RestoreDelayed(String),
    Restoring,
    RestoreStuck {
        topic: String,
        cause: String,
    },

    EvictedWithoutBucket,
    TieringNotAllowed,
    ReadsWait(String),
    EvictionStalls {
        partitions: Vec<TopicPartition>,
        cause: Error,
    },
    /// The metadata has forgotten that these partitions are tiered.
    Forgotten(Vec<TopicPartition>),
    /// A tiered topic has a config that rules tiering out.
    IgnoredConfig {
        topic: TopicName,
        config: String,
    },
    /// Evicted records that the newest point lacks. Unless that `is_final`, a point that the cluster does not know may have them.
    RecordsMissing {
        partition: TopicPartition,
        offsets: Range<Offset>,
        is_final: bool,
    },
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::NoBucket { has_tiered_topics: true } => write!(f, "the backup lacks bucket.url: set it"),
            Problem::NoBucket { has_tiered_topics: false } => {
                write!(f, "the backup lacks bucket.url: set it, or end the backup with `ottla backup detach`")
            }
            Problem::Detached { has_tiered_topics: true } => write!(
                f,
                "the backup is detached, so no restore points are written, and tiered topics evict nothing: run `ottla backup attach`"
            ),
            Problem::Detached { has_tiered_topics: false } => write!(
                f,
                "the backup is detached, so no restore points are written: run `ottla backup attach`, or remove bucket.url"
            ),
            Problem::RoundFails(error) => write!(f, "the backup fails: {error}"),
            Problem::Overdue { since } => {
                let since = since.map_or_else(|| "yet".to_owned(), |at| format!("since {}", time::format(at)));
                write!(f, "the backup has no complete restore point {since}: see `ottla backup status`")
            }
            Problem::PointHasLostRecords { number, partitions } => write!(
                f,
                "restore point {number} is kept, because it has records that the cluster has lost from {}: save them with `ottla \
                 topic restore TOPIC --point {number} --as NAME --allow-partial`, then run `ottla backup release {number}`",
                first_few(partitions)
            ),
            Problem::ObjectsLost(keys) => write!(
                f,
                "the bucket has lost objects ({}), whose records are uploaded again if brokers have them: check its lifecycle rules, \
                 and run `ottla backup verify`",
                first_few(keys)
            ),
            Problem::DeletionFails(error) => write!(f, "expired restore points cannot be deleted: {error}"),

            Problem::RestoreDelayed(cause) => {
                write!(f, "clients wait for the restore of the cluster, which has not begun: {cause}")
            }
            Problem::Restoring => write!(f, "the cluster is being restored: follow that with `ottla backup status`"),
            Problem::RestoreStuck { topic, cause } => write!(f, "the restore of {topic} is stuck: {cause}"),

            Problem::EvictedWithoutBucket => {
                write!(f, "tiered topics have records that are only in the bucket: set bucket.url")
            }
            Problem::TieringNotAllowed => write!(
                f,
                "tiering is enabled, but this broker evicts nothing: set remote.log.storage.system.enable=true"
            ),
            Problem::ReadsWait(cause) => write!(f, "consumers of tiered topics wait for the bucket: {cause}"),
            Problem::EvictionStalls { partitions, cause } => {
                write!(f, "the segments of {} stay on disk until the bucket has them: {cause}", first_few(partitions))
            }
            Problem::Forgotten(partitions) => write!(
                f,
                "{FORGOTTEN_RECORDS} {} that the metadata has forgotten, so their consumers wait: check bucket.url, and run `ottla \
                 backup attach --take-over`; if they still wait, as when it has two histories of them, save the records of the right \
                 kept point with `ottla topic restore TOPIC --point N --as NAME` before you resume deletion",
                first_few(partitions)
            ),
            Problem::IgnoredConfig { topic, config } => write!(
                f,
                "{topic} has {config}, which needs all records on the brokers' disks, but some are only in the bucket: change that \
                 config with `ottla topic alter {topic}`"
            ),
            Problem::RecordsMissing { partition, offsets, is_final } => write_missing(f, partition, offsets, *is_final),
        }
    }
}

fn write_missing(
    f: &mut fmt::Formatter<'_>,
    name: &TopicPartition,
    offsets: &Range<Offset>,
    is_final: bool,
) -> fmt::Result {
    let Range { start, end } = *offsets;
    write!(
        f,
        "offsets {start} to {} of {name} are neither on disk nor in the cluster's newest point, so its consumers wait there: ",
        end + -1
    )?;

    if !is_final {
        return write!(
            f,
            "the bucket may have them in points that the cluster does not know, so see `ottla backup status`"
        );
    }
    write!(
        f,
        "restore the bucket, or delete all records up to them with `ottla topic delete-records {} --partition {} --before {end}`",
        name.topic, name.partition
    )
}
