//! [`Import`]: turns the metadata of a restore point into that of this cluster. Every replica has its log by then, so all are in sync.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_base::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, Timestamp, Uuid};
use serde::{Deserialize, Serialize};

use crate::decide::recovery::cluster_setting;
use crate::decide::settings::write_caching;
use crate::feature::REGISTRY_TOPIC_FEATURE;
use crate::snapshot::topic_records;
use crate::tiering::RECOVERED_POINT;
use crate::{
    ConfigRecord, ConfigResource, Context, DELETION_PAUSED_AT, Decide as _, Image, IssuedIds, Partition,
    ProducerIdsRecord, Record, Restore, RestoreCluster, RestoreScope, RestoredTopic, SCHEMA_ID_MIN, Topic, TopicMirror,
    decode_records, skip_epoch,
};

/// The beginnings of cluster settings that are about the former nodes, or about their past.
const OF_FORMER_NODES: [&str; 5] =
    ["auto.balance.moves", "auto.balance.status", "cordoned.", "deletion.", "recovered."];

/// The end of a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    /// The restore.
    pub restore_id: Uuid,
    /// The metadata of the point.
    pub snapshot: ImportedSnapshot,
    /// The highest ids of all points, later ones included.
    pub issued: IssuedIds,
    /// The registration under which each broker has reported its logs. After a restart it may no longer have them.
    pub broker_epochs: Vec<(BrokerId, BrokerEpoch)>,
    /// The wall clock.
    pub now: Timestamp,
    /// The number of the bucket's last root, if the cluster has yet to take that bucket over from another one.
    #[serde(default)]
    pub foreign_root: Option<u64>,
}

/// An encoded [`Image::snapshot_for_backup`], as it travels to the controller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ImportedSnapshot {
    /// The form for a cluster that [takes large changes](Image::takes_large_changes).
    Base64(String),
    /// The form that version 0.6 knows. JSON takes up to four bytes for each.
    Bytes(Vec<u8>),
}

impl ImportedSnapshot {
    /// The length from which on its import is slow.
    const LARGE_BYTES: usize = 256 << 10;

    pub(super) fn is_large(&self) -> bool {
        match self {
            ImportedSnapshot::Base64(text) => text.len() >= ImportedSnapshot::LARGE_BYTES,
            ImportedSnapshot::Bytes(bytes) => bytes.len() >= ImportedSnapshot::LARGE_BYTES,
        }
    }

    fn records(&self) -> Result<Vec<Record>, String> {
        let records = match self {
            ImportedSnapshot::Base64(text) => {
                decode_records(&BASE64_STANDARD.decode(text).map_err(|error| error.to_string())?)
            }
            ImportedSnapshot::Bytes(bytes) => decode_records(bytes),
        };
        records.map_err(|error| error.to_string())
    }
}

impl Import {
    pub(super) fn records(&self, context: &Context<'_>, restore: &Restore) -> Result<Vec<Record>, String> {
        let image = context.image;
        self.check_brokers(image, restore)?;
        // ACLs can be most of the metadata, and none of the images below needs them.
        let is_acl = |record: &Record| matches!(record, Record::Acl(_) | Record::AclMark(_));
        let (acls, mut snapshot): (Vec<_>, Vec<_>) = self.snapshot.records()?.into_iter().partition(is_acl);
        snapshot.retain(|record| restore.keeps_tiers() || !matches!(record, Record::LogStart(_)));
        let topics = restore.topics(&Image::from_snapshot(&snapshot, Offset::ZERO));
        if let Some(existing) = topics.iter().find_map(|topic| image.topics.by_id(topic.topic_id)) {
            return Err(format!("topic {} is in the cluster already", existing.name));
        }

        let issued = self.issued.max(image.issued_ids());
        let mut records = Vec::new();
        if let RestoreScope::Topic { name, .. } = &restore.scope {
            let known = issued.leader_epoch.max(image.former_epochs.first_epoch(name));
            for restored in topics {
                let mirror = promoted_part(&restored);
                let mut topic = placed(context, restored, LeaderEpoch(skip_epoch(known.0, self.now)));
                Arc::make_mut(&mut topic.configs).insert(DELETION_PAUSED_AT.to_owned(), self.now.0.max(0).to_string());
                topic_records(&Topic { mirror, ..topic }, &mut records);
            }
            return Ok(records);
        }

        if topics.iter().any(|topic| topic.source.is_tiered()) {
            let is_drill = matches!(restore.scope, RestoreScope::Cluster { is_drill: true, .. });
            let is_detached = is_drill || self.foreign_root.is_some();
            records.extend(is_detached.then(|| cluster_setting(RECOVERED_POINT, restore.root.number)));
        }
        records.extend(snapshot.into_iter().filter(|record| is_imported(image, restore, record)));
        records.push(cluster_setting(SCHEMA_ID_MIN, issued.schema_id));
        records.push(Record::ProducerIds(ProducerIdsRecord { next_producer_id: issued.producer_id }));
        let configured = image.apply(&records, image.metadata_offset);
        for restored in topics {
            topic_records(
                &placed(&Context { image: &configured, ..*context }, restored, issued.leader_epoch),
                &mut records,
            );
        }

        let imported = image.apply(&records, image.metadata_offset);
        records.extend(RestoreCluster { now: self.now }.decide(&Context { image: &imported, ..*context }).records);
        records.extend(acls.into_iter().filter(|record| is_imported(image, restore, record)));
        Ok(records)
    }

    fn check_brokers(&self, image: &Image, restore: &Restore) -> Result<(), String> {
        for planned in &restore.brokers {
            let is_ready = image.brokers.get(planned.broker_id).is_some_and(|broker| {
                self.broker_epochs.contains(&(broker.broker_id, broker.broker_epoch))
                    && planned.directories.iter().all(|directory| broker.may_join(*directory))
            });
            if !is_ready {
                return Err(format!("broker {} or one of its log directories is offline", planned.broker_id));
            }
        }
        Ok(())
    }
}

/// True for the records that are taken as they are. Those of topics are built with their new placement.
fn is_imported(image: &Image, restore: &Restore, record: &Record) -> bool {
    match record {
        Record::FeatureLevel(feature) => feature.name == REGISTRY_TOPIC_FEATURE,
        Record::Config(ConfigRecord { resource: ConfigResource::ClusterDefault, name, value }) => {
            let factor = value.as_ref().filter(|_| name.ends_with("replication.factor"));
            let lacks_brokers = factor.and_then(|it| it.trim().parse().ok()) > Some(restore.brokers.len());
            !lacks_brokers && !OF_FORMER_NODES.iter().any(|prefix| name.starts_with(prefix))
        }
        Record::Config(config) => {
            matches!(config.resource, ConfigResource::Group(_) | ConfigResource::ClientMetrics(_))
        }
        // The new nodes and their operator are logged in with these users.
        Record::UserScramCredential(user) => image.credentials.user(&user.name).is_none(),
        Record::AclMark(_) => image.marks_acls(),
        Record::ClientQuota(_)
        | Record::Acl(_)
        | Record::InitialUser(_)
        | Record::DelegationToken(_)
        | Record::Mirror(_) => true,
        Record::ClusterId(_)
        | Record::RegisterBroker(_)
        | Record::BrokerRegistrationChange(_)
        | Record::Topic(_)
        | Record::RemoveTopic(_)
        | Record::Partition(_)
        | Record::PartitionChange(_)
        | Record::ProducerIds(_)
        | Record::Generation(_)
        | Record::RegisterController(_)
        | Record::UnregisterController(_)
        | Record::UnregisterBroker(_)
        | Record::WantedReplicas(_)
        | Record::RemoveAcl(_)
        | Record::RemoveDelegationToken(_)
        | Record::RemoveMirror(_)
        | Record::MirroredTopic(_)
        | Record::MirroredPartition(_)
        | Record::Term(_)
        | Record::Backup(_)
        | Record::LogStart(_)
        | Record::Fragment(_) => false,
    }
}

/// A promoted topic that returns under its name keeps the ends of its copies, below which schema ids are those of the source.
fn promoted_part(restored: &RestoredTopic) -> Option<Arc<TopicMirror>> {
    let RestoredTopic { source, name, .. } = restored;
    source.mirror.clone().filter(|_| !source.is_mirrored() && *name == source.name)
}

fn placed(context: &Context<'_>, restored: RestoredTopic, leader_epoch: LeaderEpoch) -> Topic {
    let RestoredTopic { source, name, topic_id, placement } = restored;
    let mut configs = BTreeMap::clone(&source.configs);
    configs.retain(|name, _| !name.ends_with(".throttled.replicas"));

    let durable_acks = !write_caching(context.image, context.defaults, &configs);
    let partition = |replicas: Vec<_>| {
        let (brokers, directories): (Vec<_>, _) = replicas.into_iter().unzip();
        Arc::new(Partition { leader_epoch, durable_acks, ..Partition::new(brokers.clone(), directories, brokers) })
    };
    let partitions = placement.into_iter().map(partition).collect();
    let (mirror, log_starts) = (source.mirror.clone(), source.log_starts.clone());
    Topic { name, topic_id, partitions, configs: configs.into(), wanted_replicas: None, mirror, log_starts }
}
