//! The founding of a cluster, and UpdateFeatures (KIP-584): the levels of features, above all that of the metadata itself.

use std::collections::BTreeMap;

use ottla_base::{BrokerId, CollectMap as _, DirectoryId, Generation, Incarnation, ProducerId, Uuid};
use serde::{Deserialize, Serialize};

use super::skipped_ids::draw_first_producer_id;
use super::{Context, Decide, Decision, Defaults};
use crate::feature::{FOUNDING_FEATURE, newest_levels};
use crate::{
    ClusterIdRecord, ClusterSecret, ConfigRecord, ConfigResource, Error, FeatureLevelRecord, GenerationRecord,
    LevelRanges, METADATA_FEATURE, METADATA_LEVELS, ProducerIdsRecord, Record, RegisterControllerRecord,
    supported_features,
};

/// Gives a new cluster its id and its format. This is the first entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bootstrap {
    /// The level of the metadata, one of [`METADATA_LEVELS`].
    pub level: i16,
    /// The cluster's id; `None` draws one.
    pub cluster_id: Option<Uuid>,
    /// The first producer id; `None` draws one.
    #[serde(default)]
    pub first_producer_id: Option<ProducerId>,
    /// The settings of all brokers that the founder's configuration sets, such as `default.replication.factor`. Level 2.
    pub settings: BTreeMap<String, String>,
    /// The controllers of the new cluster, each with the directory of its metadata log. They count as registered before they have started,
    /// so that the first topic already gets as many replicas as later ones. Level 2.
    #[serde(default)]
    pub controllers: BTreeMap<BrokerId, DirectoryId>,
    /// The levels of the other features. Level 2.
    #[serde(default)]
    pub features: BTreeMap<String, i16>,
}

impl Default for Bootstrap {
    /// A cluster of one node.
    fn default() -> Bootstrap {
        let (settings, controllers, features) = Default::default();
        Bootstrap {
            level: METADATA_LEVELS.min,
            cluster_id: None,
            first_producer_id: Some(ProducerId(0)),
            settings,
            controllers,
            features,
        }
    }
}

impl Bootstrap {
    /// A cluster of several nodes. `own` are the settings of the founder, which all nodes get.
    pub fn of_several(own: &Defaults) -> Bootstrap {
        let features = newest_levels().map(|(name, level)| (name.to_owned(), level)).collect_map();
        Bootstrap { level: METADATA_LEVELS.max, settings: own.0.clone(), features, ..Bootstrap::default() }
    }
}

impl Decide for Bootstrap {
    /// The cluster's id, whether new or existing.
    type Response = Uuid;

    fn decide(&self, context: &Context<'_>) -> Decision<Uuid> {
        if let Some(cluster_id) = context.image.cluster_id {
            return Decision::unchanged(cluster_id);
        }
        let cluster_id = self.cluster_id.unwrap_or_else(|| Uuid::random(context.entropy));
        let mut records =
            vec![Record::ClusterId(ClusterIdRecord { cluster_id }), feature_level(METADATA_FEATURE, self.level)];
        if self.level < 2 {
            records.push(feature_level(FOUNDING_FEATURE, METADATA_LEVELS.max));
        }
        let next_producer_id = self.first_producer_id.unwrap_or_else(|| draw_first_producer_id(context.entropy));
        if next_producer_id > ProducerId(0) {
            records.push(Record::ProducerIds(ProducerIdsRecord { next_producer_id }));
        }
        if self.level >= 2 {
            records.extend(level_2(context, &self.settings));
            records.extend(self.controllers.iter().map(|(id, directory)| expected_controller(*id, *directory)));
            records.extend(self.features.iter().map(|(name, level)| feature_level(name, *level)));
        }
        Decision { records, response: cluster_id }
    }
}

pub(super) fn feature_level(name: &str, level: i16) -> Record {
    Record::FeatureLevel(FeatureLevelRecord { name: name.to_owned(), level })
}

/// The registration of a controller that has not started yet. Its first start has a higher number.
fn expected_controller(controller_id: BrokerId, directory_id: DirectoryId) -> Record {
    Record::RegisterController(RegisterControllerRecord {
        controller_id,
        directory_id,
        incarnation: Incarnation(Uuid::ZERO),
        start_counter: 0,
        features: supported_features(),
        listeners: Vec::new(),
        is_broker: true,
    })
}

/// Raises the levels of features, all or none. Every registered node must support the new ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateFeatures {
    /// The new level of each feature, by its name.
    pub levels: BTreeMap<String, i16>,
    /// Returns the response, but changes nothing.
    pub validate_only: bool,
}

impl Decide for UpdateFeatures {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let (known, mut records) = (supported_features(), Vec::new());
        for (name, level) in &self.levels {
            let current = context.image.feature_level(name);
            if *level == current {
                continue;
            }
            if let Err(error) = check_level(context, &known, name, *level, current) {
                return Decision::unchanged(Err(error));
            }
            if name == METADATA_FEATURE && current < 2 {
                // Nodes that join must be able to read all that the single node has written.
                records.push(feature_level(name, context.image.record_level().max(*level)));
                records.push(feature_level(FOUNDING_FEATURE, 0));
                records.extend(level_2(context, &context.defaults.0));
                records.extend(newest_levels().map(|(name, level)| feature_level(name, level)));
            } else {
                records.push(feature_level(name, *level));
            }
        }
        if self.validate_only {
            records.clear();
        }
        Decision { records, response: Ok(()) }
    }
}

fn check_level(context: &Context<'_>, known: &LevelRanges, name: &str, level: i16, current: i16) -> Result<(), Error> {
    let feature = || name.to_owned();
    let supports = |features: &LevelRanges| features.get(name).is_some_and(|levels| levels.contains(level));
    if !supports(known) {
        return Err(Error::UnknownLevel { feature: feature(), level });
    }
    if level < current {
        return Err(Error::LevelGoesBack { feature: feature(), level, current });
    }
    // At metadata level 1 the only node is the one that decides.
    if context.image.metadata_level() < 2 {
        return Ok(());
    }
    let brokers = context.image.brokers.iter().map(|broker| (broker.broker_id, &broker.features));
    let controllers = context.image.controllers.values().map(|c| (c.controller_id, &c.features));
    let lacking: Option<BrokerId> =
        brokers.chain(controllers).find(|(_, features)| !supports(features)).map(|(id, _)| id);
    match lacking {
        Some(node_id) => Err(Error::LevelNotSupported { node_id, feature: feature(), level }),
        None => Ok(()),
    }
}

/// Refuses a broker whose version lacks a level that the cluster uses. Errors: `LevelNotSupported`.
pub(super) fn require_support(context: &Context<'_>, node_id: BrokerId, supported: &LevelRanges) -> Result<(), Error> {
    let mut in_use = newest_levels().filter_map(|(name, _)| context.image.features.get_key_value(name));
    match in_use.find(|(name, level)| !supported.get(*name).is_some_and(|levels| levels.contains(**level))) {
        Some((name, level)) => Err(Error::LevelNotSupported { node_id, feature: name.clone(), level: *level }),
        None => Ok(()),
    }
}

/// The records that begin metadata level 2. Settings that were set dynamically before keep their values.
fn level_2(context: &Context<'_>, settings: &BTreeMap<String, String>) -> Vec<Record> {
    let mut records = vec![Record::Generation(new_generation(context))];
    let resource = ConfigResource::ClusterDefault;
    let dynamic = context.image.configs(&resource);
    records.extend(settings.iter().filter(|(name, _)| !dynamic.contains_key(*name)).map(|(name, value)| {
        Record::Config(ConfigRecord { resource: resource.clone(), name: name.clone(), value: Some(value.clone()) })
    }));
    records
}

/// Draws a generation and its secret. It continues the present one, if there is one.
pub(super) fn new_generation(context: &Context<'_>) -> GenerationRecord {
    let mut secret = [0; 32];
    context.entropy.fill(&mut secret);
    let present = context.image.generation.iter();
    let earlier = present.flat_map(|present| present.earlier.iter().copied().chain([present.generation])).collect();
    GenerationRecord { generation: Generation(Uuid::random(context.entropy)), secret: ClusterSecret(secret), earlier }
}

/// Refuses what only several nodes need, in a cluster of one. Errors: `LevelTooLow`.
pub(super) fn require_level_2(context: &Context<'_>) -> Result<(), Error> {
    match context.image.metadata_level() {
        level if level < 2 => Err(Error::LevelTooLow { level }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;
    use crate::{LevelRange, MIRROR_FEATURE, RegisterBroker, TRANSACTION_FEATURE};

    fn raise(cluster: &mut Cluster, feature: &str, level: i16) -> Result<(), Error> {
        cluster.submit(&UpdateFeatures { levels: [(feature.to_owned(), level)].into(), validate_only: false })
    }

    #[test]
    fn new_clusters_and_single_nodes_have_transactions_and_keep_them() {
        let several = Cluster::founded_by(Bootstrap::of_several(&Defaults::default()));
        assert_eq!(several.image.feature_level(TRANSACTION_FEATURE), 2);
        let mut one = Cluster::founded_by(Bootstrap::default());
        assert_eq!(one.image.feature_level(TRANSACTION_FEATURE), 2);
        assert!(!one.image.features.contains_key(TRANSACTION_FEATURE), "a single node needs no record for it");
        raise(&mut one, METADATA_FEATURE, METADATA_LEVELS.max).expect("it is alone");
        assert_eq!(one.image.feature_level(TRANSACTION_FEATURE), 2);
    }

    #[test]
    fn a_level_begins_when_no_older_broker_is_left_and_none_comes_back() {
        let mut cluster = Cluster::of(1);
        let mut features = supported_features();
        features.insert(MIRROR_FEATURE.to_owned(), LevelRange { min: 0, max: 1 });
        let older = |cluster: &Cluster, start| RegisterBroker {
            features: features.clone(),
            ..cluster.registration(1, start, true)
        };
        let lacking = Error::LevelNotSupported { node_id: BrokerId(1), feature: MIRROR_FEATURE.to_owned(), level: 2 };
        cluster.submit(&older(&cluster, 1)).expect("the cluster uses nothing newer");
        assert_eq!(raise(&mut cluster, MIRROR_FEATURE, 2), Err(lacking.clone()));
        assert_eq!(cluster.image.feature_level(MIRROR_FEATURE), 1);

        cluster.submit(&cluster.registration(1, 2, true)).expect("restarted");
        assert_eq!(raise(&mut cluster, MIRROR_FEATURE, 2), Ok(()));
        assert_eq!(cluster.submit(&older(&cluster, 3)), Err(lacking));
    }

    #[test]
    fn level_needs_the_support_of_every_node() {
        let mut cluster = Cluster::of(1);
        let mut features = supported_features();
        features.insert(METADATA_FEATURE.to_owned(), LevelRange { min: 1, max: 5 });
        let newer = RegisterBroker { features: features.clone(), ..cluster.registration(1, 1, true) };
        cluster.submit(&newer).expect("new");
        let check = |cluster: &Cluster| {
            let Cluster { image, entropy, defaults, .. } = cluster;
            check_level(&Context { image, entropy, defaults }, &features, METADATA_FEATURE, 5, 4)
        };
        let feature = METADATA_FEATURE.to_owned();
        assert_eq!(check(&cluster), Err(Error::LevelNotSupported { node_id: BrokerId(0), feature, level: 5 }));
        let upgraded = RegisterBroker { features: features.clone(), ..cluster.registration(0, 2, true) };
        cluster.submit(&upgraded).expect("restarted");
        assert_eq!(check(&cluster), Ok(()));
    }
}
