//! [`AlterBackup`]: the steps of the backup and of a restore that change the metadata. `import.rs` has the last step of a restore, and
//! `log_starts.rs` those of tiered storage.

mod import;
mod log_starts;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_base::{Offset, Timestamp, TopicId, Uuid};
use serde::{Deserialize, Serialize};

pub use self::import::{Import, ImportedSnapshot};
pub use self::log_starts::{LogStartChange, LogStartMove};
use super::cordons::is_cordoned;
use super::recovery::cluster_setting;
use super::{Context, Decide, Decision};
use crate::backup::RECOVERED_TAKEOVER;
use crate::{
    Backup, ConfigRecord, ConfigResource, Image, PendingTakeover, Record, RemoveTopicRecord, Restore, RestoreBroker,
    RestoreScope, RootId, Topic,
};

/// The most announced roots and finished restores that are remembered.
const REMEMBERED_MAX: usize = 64;

/// The setting of a new cluster whose clients wait for its restore.
const RESTORE_AWAITED: &str = "restore.awaited";

/// Changes the state of the backup. Each step may be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AlterBackup {
    /// Changes nothing: the response is a read of the quorum.
    Read,
    /// A broker is about to write `root`. Rejected unless `after` is still the confirmed one.
    Announce {
        /// The confirmed root.
        after: Option<RootId>,
        /// The new one.
        root: RootId,
    },
    /// An announced root is in the bucket.
    Confirm {
        /// The root.
        root: RootId,
        /// The time of the newest complete point that it knows.
        newest_point_at: Option<Timestamp>,
    },
    /// Stops or resumes the writes to the bucket. Either ends a [`PendingTakeover`].
    SetDetached(bool),
    /// Has the brokers download a point.
    BeginRestore(Restore),
    /// Ends the restore with this id without a result.
    CancelRestore(Uuid),
    /// Creates all that the brokers have downloaded, at once.
    FinishRestore(Import),
    /// Changes the log starts of tiered partitions. An outdated change is ignored.
    MoveLogStarts(Vec<LogStartMove>),
    /// Has clients wait for a restore. It is ignored unless the cluster is new: no broker has registered yet.
    AwaitRestore,
    /// Ends that wait, unless the restore has begun.
    ForgoRestore,
    /// Removes topics that are in the way of a cluster's restore. Brokers have found them empty since that has begun.
    RemoveEmptyTopics {
        /// The restore, which keeps them empty only as long as it runs.
        restore_id: Uuid,
        /// The topics.
        topics: Vec<TopicId>,
    },
}

impl Decide for AlterBackup {
    /// The offset of the metadata on which it was decided, or a message for the operator.
    type Response = Result<Offset, String>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let image = context.image;
        let (mut backup, mut records) = (Backup::clone(&image.backup), Vec::new());
        if let Err(message) = self.apply(context, &mut backup, &mut records) {
            return Decision::unchanged(Err(message));
        }
        if backup != *image.backup {
            records.push(Record::Backup(backup.into()));
        }
        Decision { records, response: Ok(image.metadata_offset) }
    }

    fn is_slow(&self) -> bool {
        matches!(self, AlterBackup::FinishRestore(import) if import.snapshot.is_large())
    }
}

impl AlterBackup {
    fn apply(&self, context: &Context<'_>, backup: &mut Backup, records: &mut Vec<Record>) -> Result<(), String> {
        match self {
            AlterBackup::Read => {}
            AlterBackup::Announce { after, root } if *after == backup.confirmed => {
                remember(&mut backup.announced, *root)
            }
            AlterBackup::Confirm { root, .. } if Some(*root) == backup.confirmed => {}
            AlterBackup::Confirm { root, newest_point_at } if backup.announced.contains(root) => {
                (backup.confirmed, backup.newest_point_at) = (Some(*root), *newest_point_at);
                backup.announced.retain(|other| other.number > root.number);
            }
            AlterBackup::Announce { .. } | AlterBackup::Confirm { .. } => {
                return Err("another broker has written a restore point meanwhile".to_owned());
            }
            AlterBackup::MoveLogStarts(moves) => {
                records.extend(moves.iter().filter_map(|it| it.record(context.image)));
            }
            AlterBackup::SetDetached(false) if backup.is_restoring_cluster() => {
                return Err("the cluster is being restored".to_owned());
            }
            AlterBackup::SetDetached(is_detached) => {
                backup.is_detached = *is_detached;
                records.extend(removal_of(context.image, RECOVERED_TAKEOVER));
            }
            AlterBackup::AwaitRestore => {
                let image = context.image;
                let is_new = image.brokers.is_empty() && image.topics.is_empty() && *backup == Backup::default();
                records.extend((is_new && !image.awaits_restore()).then(|| cluster_setting(RESTORE_AWAITED, true)));
            }
            AlterBackup::ForgoRestore if backup.restore.is_some() => {}
            AlterBackup::ForgoRestore => records.extend(removal_of(context.image, RESTORE_AWAITED)),
            AlterBackup::RemoveEmptyTopics { restore_id, topics } => {
                let restore = backup.restore.as_ref().filter(|restore| restore.id == *restore_id);
                let in_the_way = context.image.topics_in_the_way(&restore.ok_or("the restore has ended")?.scope);
                for topic in in_the_way.iter().filter(|topic| topics.contains(&topic.topic_id)) {
                    records.push(Record::RemoveTopic(RemoveTopicRecord { topic_id: topic.topic_id }));
                }
            }
            AlterBackup::BeginRestore(restore) => {
                begin_restore(context.image, backup, restore)?;
                if backup.is_restoring_cluster() {
                    records.extend(removal_of(context.image, RECOVERED_TAKEOVER));
                }
            }
            AlterBackup::CancelRestore(id) if backup.restored.contains(id) => {
                return Err("the restore has finished".to_owned());
            }
            AlterBackup::CancelRestore(id) => drop(backup.restore.take_if(|restore| restore.id == *id)),
            AlterBackup::FinishRestore(import) if backup.restored.contains(&import.restore_id) => {}
            AlterBackup::FinishRestore(import) => {
                let restore = backup.restore.take_if(|restore| restore.id == import.restore_id);
                let restore = restore.ok_or("the restore was cancelled")?;
                context.image.check_restore_target(&restore.scope)?;
                *records = import.records(context, &restore)?;
                records.extend(removal_of(context.image, RESTORE_AWAITED));
                remember(&mut backup.restored, restore.id);
                if let RestoreScope::Cluster { is_drill, .. } = restore.scope {
                    backup.is_detached = is_drill;
                }
                records.extend(import.foreign_root.map(|last_root| await_takeover(backup, &restore, last_root)));
            }
        }
        Ok(())
    }
}

fn begin_restore(image: &Image, backup: &mut Backup, restore: &Restore) -> Result<(), String> {
    if backup.restored.contains(&restore.id) || backup.restore.as_ref().is_some_and(|it| it.id == restore.id) {
        return Ok(());
    }
    if backup.restore.is_some() {
        return Err("another restore is running".to_owned());
    }
    // Only brokers know if the topics in the way of a cluster are empty. A mirror would fill its own despite the restore.
    let has_mirrors = image.topics_in_the_way(&restore.scope).iter().any(|topic| topic.mirror.is_some());
    if has_mirrors || matches!(restore.scope, RestoreScope::Topic { .. }) {
        image.check_restore_target(&restore.scope)?;
    }

    let brokers = image.brokers_for_restore(&restore.scope)?;
    if brokers.len() < restore.brokers.len() {
        return Err("a broker has just stopped: run the command again".to_owned());
    }

    backup.restore = Some(Restore { brokers, ..restore.clone() });
    // Even if the restore is cancelled, the empty cluster must not become the newest point.
    backup.is_detached |= backup.is_restoring_cluster();
    Ok(())
}

fn await_takeover(backup: &mut Backup, restore: &Restore, last_root: u64) -> Record {
    // The roots of the empty cluster, as in a mistyped bucket, do not have the restored records.
    *backup = Backup { is_detached: true, restored: std::mem::take(&mut backup.restored), ..Backup::default() };

    let pending = PendingTakeover { point: restore.root, continues_point: restore.keeps_tiers(), last_root };
    cluster_setting(RECOVERED_TAKEOVER, serde_json::to_string(&pending).expect("it has no map"))
}

/// The record that removes a setting of the cluster, if that is set.
fn removal_of(image: &Image, name: &str) -> Option<Record> {
    let record = ConfigRecord { resource: ConfigResource::ClusterDefault, name: name.to_owned(), value: None };
    image.cluster_setting(name).is_some().then_some(Record::Config(record))
}

fn remember<T: PartialEq>(last: &mut Vec<T>, item: T) {
    if !last.contains(&item) {
        last.push(item);
    }
    last.drain(..last.len().saturating_sub(REMEMBERED_MAX));
}

impl Image {
    /// True while the clients of a new cluster wait for its restore, which may not have begun yet.
    pub fn awaits_restore(&self) -> bool {
        self.cluster_setting(RESTORE_AWAITED) == Some("true") && self.backup.restored.is_empty()
    }

    /// The topics that have to go before a cluster is restored. That of a single topic removes none.
    pub fn topics_in_the_way(&self, scope: &RestoreScope) -> Vec<&Arc<Topic>> {
        let RestoreScope::Cluster { audit_topic, .. } = scope else { return Vec::new() };
        self.topics.iter().filter(|topic| Some(&topic.name) != audit_topic.as_ref()).collect()
    }

    /// True while `topic` must get no records, because the running restore is about to remove it.
    pub fn is_sealed(&self, topic: &Topic) -> bool {
        self.backup.is_restoring_cluster() && self.backup.reserves(&topic.name)
    }

    /// The brokers that a restore would use. That of a cluster needs all. Errors: a message for the operator.
    pub fn brokers_for_restore(&self, scope: &RestoreScope) -> Result<Vec<RestoreBroker>, String> {
        let mut brokers = Vec::new();
        for broker in self.brokers.iter().filter(|it| !is_cordoned(self, it.broker_id)) {
            let broker_id = broker.broker_id;
            if !broker.may_lead() || broker.directories.is_empty() {
                if let RestoreScope::Topic { .. } = scope {
                    continue;
                }
                return Err(format!("broker {broker_id} is not running: start it, or unregister it"));
            }
            brokers.push(RestoreBroker {
                broker_id,
                rack: broker.rack.clone(),
                directories: broker.directories.clone(),
            });
        }
        if brokers.is_empty() || self.brokers.len() < self.expected_brokers() {
            return Err("not all brokers have joined the cluster, or all are cordoned".to_owned());
        }
        Ok(brokers)
    }

    /// Checks that a restore would replace nothing. Errors: a message for the operator.
    pub fn check_restore_target(&self, scope: &RestoreScope) -> Result<(), String> {
        let obstacle = match scope {
            RestoreScope::Topic { name, .. } => {
                let taken = self.topics.by_name(name.as_str()).map(|topic| &topic.name).or(self.topics.collision(name));
                taken.map(|name| format!("topic {name} exists: restore under another name, with `--as NAME`"))
            }
            RestoreScope::Cluster { .. } => {
                let topics = self.topics_in_the_way(scope);
                topics.first().map(|topic| format!("the cluster has topics, such as {}", topic.name))
            }
        };
        obstacle.map_or(Ok(()), Err)
    }
}
