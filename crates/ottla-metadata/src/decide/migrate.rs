//! [`Migrate`]: brings the metadata of any release to the state of the previous one. No other decision knows an older state.
//!
//! It is one entry, the first of an active controller, so a crash leaves all of it or nothing.

use std::sync::Arc;

use ottla_base::BrokerId;

use super::levels::feature_level;
use super::recovery::cluster_setting;
use super::{Context, Decide, Decision};
use crate::feature::{FOUNDING_FEATURE, MIGRATION_PAUSE_FEATURE, RECORD_LEVEL_MIN, oldest_levels};
use crate::{Broker, ConfigResource, DELETION_PAUSED, Image, LevelRanges, METADATA_FEATURE, Record};

/// The entry among a broker's dropped defaults by which 0.5 and 0.6 note records from the time before defaults were stored.
const UPGRADED_AT: &str = "upgraded at";

/// Raises the levels to the lowest on which this version runs, and protects the records whose retention is unknown. Changes nothing in
/// current metadata.
#[derive(Clone, Copy, Debug)]
pub struct Migrate;

impl Decide for Migrate {
    type Response = ();

    fn decide(&self, context: &Context<'_>) -> Decision<()> {
        let image = context.image;
        let unmarked = Vec::from_iter(image.brokers.iter().filter_map(|broker| without_upgrade_mark(broker)));

        // Before level 4 no defaults were stored, so nothing would notice a retention line that is lost in the upgrade.
        let has_unknown_defaults = image.record_level() < 4 || !unmarked.is_empty();
        let needs_pause = has_unknown_defaults && !is_retention_stated(image) && !image.is_deletion_paused();

        let mut records = Vec::from_iter(missing_levels(image).map(|(name, level)| feature_level(name, level)));
        records.extend(unmarked);
        if needs_pause {
            records.extend([cluster_setting(DELETION_PAUSED, true), feature_level(MIGRATION_PAUSE_FEATURE, 1)]);
        }
        Decision { records, response: () }
    }
}

impl Image {
    /// True if this is the metadata of a cluster that has levels below those on which this version runs.
    pub fn needs_migration(&self) -> bool {
        missing_levels(self).next().is_some()
    }

    /// True if the node has last run a release before the previous one.
    pub fn is_outdated_node(&self, node_id: BrokerId) -> bool {
        let as_broker = self.brokers.get(node_id).map(|broker| &broker.features);
        let as_controller = self.controllers.get(&node_id).map(|controller| &controller.features);
        // A broker that has registered as a single node names none.
        let mut stated = as_broker.into_iter().chain(as_controller).filter(|features| !features.is_empty()).peekable();
        stated.peek().is_some() && !stated.any(supports_oldest_levels)
    }
}

/// The record with which the migration's pause ends, or becomes an ordinary one.
pub(super) fn end_migration_pause(image: &Image) -> Option<Record> {
    image.features.contains_key(MIGRATION_PAUSE_FEATURE).then(|| feature_level(MIGRATION_PAUSE_FEATURE, 0))
}

fn missing_levels(image: &Image) -> impl Iterator<Item = (&'static str, i16)> {
    let records = if image.metadata_level() < 2 { FOUNDING_FEATURE } else { METADATA_FEATURE };
    let of_records = (image.record_level() < RECORD_LEVEL_MIN).then_some((records, RECORD_LEVEL_MIN));
    let of_features = oldest_levels().filter(|(name, level)| image.feature_level(name) < *level);
    of_records.into_iter().chain(of_features).filter(|_| image.cluster_id.is_some())
}

fn supports_oldest_levels(features: &LevelRanges) -> bool {
    oldest_levels().all(|(name, level)| features.get(name).is_some_and(|supported| supported.contains(level)))
}

/// The registration of `broker` without [`UPGRADED_AT`], so that deletion is paused only once; `None` if it has no such entry.
fn without_upgrade_mark(broker: &Broker) -> Option<Record> {
    let mut defaults = broker.deletion_defaults.clone()?;
    Arc::make_mut(&mut defaults.dropped).remove(UPGRADED_AT)?;
    Some(Record::RegisterBroker(Broker { deletion_defaults: Some(defaults), ..broker.clone() }))
}

/// True if clients have set the retention of all their topics. A broker's file proves nothing.
fn is_retention_stated(image: &Image) -> bool {
    let mut of_clients = image.topics.iter().filter(|topic| !topic.name.as_str().starts_with("__"));
    image.configs(&ConfigResource::ClusterDefault).contains_key("log.retention.ms")
        || of_clients.all(|topic| topic.configs.contains_key("retention.ms"))
}

#[cfg(test)]
mod tests {
    use ottla_base::Timestamp;

    use super::*;
    use crate::testing::{Cluster, new_topic};
    use crate::{
        AlterConfigs, BACKUP_FEATURE, Bootstrap, ConfigChange, Defaults, DeletionDefaults, NewTopic, RegisterBroker,
        ResourceChange, RestoreCluster, supported_features,
    };

    /// A cluster with a broker and a topic, as a release has left it whose metadata had `level` and no other features.
    fn stored(level: i16, topic: NewTopic) -> Cluster {
        let mut cluster = Cluster::founded_by(Bootstrap { level, ..Bootstrap::default() });
        cluster.image.apply_record(&feature_level(FOUNDING_FEATURE, 0));
        cluster.start(0, 1, true);
        cluster.create(topic).unwrap();
        cluster
    }

    fn resume(cluster: &mut Cluster) {
        cluster.image.apply_record(&cluster_setting(DELETION_PAUSED, false));
    }

    #[test]
    fn older_metadata_gets_the_levels_of_the_previous_release_once() {
        for (level, expected, is_paused) in [(1, 1, true), (2, 4, true), (3, 4, true), (4, 4, false)] {
            let mut cluster = stored(level, new_topic("t", 1, 1));
            assert!(cluster.image.needs_migration(), "{level}");

            cluster.submit_locally(&Migrate);

            assert!(!cluster.image.needs_migration(), "{level}");
            assert_eq!((cluster.image.metadata_level(), cluster.image.record_level()), (expected, 4));
            assert_eq!(cluster.image.feature_level(BACKUP_FEATURE), if level == 1 { 4 } else { 3 });
            assert_eq!(cluster.image.is_deletion_paused(), is_paused, "{level}");
            resume(&mut cluster);
            assert_eq!(cluster.decide(&Migrate).records, []);
        }
    }

    #[test]
    fn the_pause_casts_no_doubt_on_the_metadata_until_it_has_another_reason() {
        let set = |value: Option<&str>| {
            let changes = vec![ConfigChange { name: DELETION_PAUSED.to_owned(), value: value.map(str::to_owned) }];
            let resources = vec![ResourceChange { resource: ConfigResource::ClusterDefault, changes, based_on: None }];
            AlterConfigs { resources, validate_only: false }
        };
        let migrated = || {
            let mut cluster = stored(3, new_topic("t", 1, 1));
            cluster.submit_locally(&Migrate);
            cluster
        };
        assert!(!migrated().through_snapshot().may_be_outdated());

        let [mut restored, mut paused_again, mut resumed] = [(); 3].map(|()| migrated());
        restored.submit(&RestoreCluster { now: Timestamp(1_800_000_000_000) });
        paused_again.submit(&set(Some("true")));
        resumed.submit(&set(None));

        assert!(restored.image.may_be_outdated() && paused_again.image.may_be_outdated());
        assert_eq!(end_migration_pause(&resumed.image), None);
    }

    #[test]
    fn current_metadata_is_left_alone() {
        let several = Cluster::founded_by(Bootstrap::of_several(&Defaults::default()));
        for cluster in [Cluster::of(1), Cluster::founded_at(1), several] {
            assert!(!cluster.image.needs_migration());
            assert_eq!(cluster.decide(&Migrate).records, []);
        }
        assert!(!Image::empty().needs_migration());
    }

    #[test]
    fn a_stated_retention_needs_no_pause() {
        let configs = [("retention.ms".to_owned(), "5".to_owned())].into();
        let of_topic = stored(3, NewTopic { configs, ..new_topic("t", 1, 1) });
        let mut of_cluster = stored(3, new_topic("t", 1, 1));
        of_cluster.image.apply_record(&cluster_setting("log.retention.ms", 5));

        for mut cluster in [of_topic, of_cluster] {
            cluster.submit_locally(&Migrate);
            assert!(!cluster.image.is_deletion_paused());
        }
    }

    #[test]
    fn records_that_the_previous_release_has_protected_with_copies_pause_deletion_once() {
        let mut cluster = Cluster::of(1);
        cluster.create(new_topic("t", 1, 1)).unwrap();
        let dropped =
            Arc::new([UPGRADED_AT, "log.cleanup.policy"].map(|name| (name.to_owned(), "1".to_owned())).into());
        let deletion_defaults = Some(DeletionDefaults { dropped, ..DeletionDefaults::default() });
        let broker = Broker { deletion_defaults, ..Broker::clone(cluster.image.brokers.get(BrokerId(0)).unwrap()) };
        cluster.image.apply_record(&Record::RegisterBroker(broker));

        cluster.submit_locally(&Migrate);

        assert!(cluster.image.is_deletion_paused());
        let kept = cluster.image.brokers.get(BrokerId(0)).unwrap().deletion_defaults.clone().unwrap();
        assert_eq!(Vec::from_iter(kept.dropped.keys()), ["log.cleanup.policy"]);
        resume(&mut cluster);
        assert_eq!(cluster.decide(&Migrate).records, []);
    }

    #[test]
    fn a_node_is_outdated_until_it_registers_with_the_levels() {
        let mut cluster = stored(4, new_topic("t", 1, 1));
        let mut features = supported_features();
        features.remove("ottla.storage.version");
        cluster.submit(&RegisterBroker { features, ..cluster.registration(1, 1, true) }).unwrap();
        let outdated = |cluster: &Cluster| [0, 1, 2].map(|id| cluster.image.is_outdated_node(BrokerId(id)));

        cluster.submit_locally(&Migrate);
        assert_eq!(outdated(&cluster), [false, true, false]);

        cluster.start(1, 2, true);
        assert_eq!(outdated(&cluster), [false; 3]);
    }
}
