//! Registered brokers, as an image holds them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId, DirectoryId, Incarnation};

use crate::{Configs, LevelRanges, Listener};

/// All registered brokers by id. A clone shares everything with its original.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Brokers(Arc<BTreeMap<BrokerId, Arc<Broker>>>);

/// One registered broker: its newest incarnation. [`Record::RegisterBroker`](crate::Record::RegisterBroker) stores all
/// its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// The broker's id.
    pub broker_id: BrokerId,
    /// The metadata offset of the first image that holds this registration. A broker has caught up with its own registration once it has
    /// applied [`Image::metadata_offset`](crate::Image::metadata_offset) `>= broker_epoch`. A newer registration has a larger epoch.
    pub broker_epoch: BrokerEpoch,
    /// The run of the process that registered.
    pub incarnation: Incarnation,
    /// The number of the broker's starts on these directories.
    pub start_counter: u64,
    /// The broker's log directories that are online.
    pub directories: Vec<DirectoryId>,
    /// The broker's listeners.
    pub listeners: Vec<Listener>,
    /// The broker's rack (`broker.rack`).
    pub rack: Option<String>,
    /// True if the broker is fenced: it leads no partition and joins no ISR.
    pub fenced: bool,
    /// The levels of each feature that the broker's version supports. Level 2.
    pub features: LevelRanges,
    /// True if the active controller could connect to the broker, so that a refused connection means that its process
    /// is gone. Level 2.
    pub is_dialable: bool,
    /// True if the broker is about to stop: it keeps only the leaderships that no other broker can take, and joins no
    /// ISR. Level 2.
    pub shutting_down: bool,
    /// `None` if the broker has not run since the [migration](crate::Migrate).
    pub deletion_defaults: Option<DeletionDefaults>,
}

/// The defaults by which a broker deletes records and committed offsets, by the names of the broker settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletionDefaults {
    /// The values that the broker's static configuration states. Those of the settings that the cluster shares are here too, and are
    /// empty if it states none.
    pub configured: Configs,
    /// The last values of the settings that only earlier registrations of this broker id had, or brokers that have left.
    pub dropped: Configs,
}

impl DeletionDefaults {
    /// The `earlier` entries that still count for a broker that has `configured`. `ottla-settings` defines their keys.
    pub fn dropped_from(
        mut earlier: BTreeMap<String, String>,
        configured: &BTreeMap<String, String>,
    ) -> BTreeMap<String, String> {
        earlier.retain(|key, _| !configured.contains_key(key));

        // Once another line has taken effect, the return of an overridden one is a decision.
        let takes_effect = |line: &str| configured.values().any(|effective| effective == line);
        earlier.retain(|key, _| key.strip_prefix("over ").is_none_or(takes_effect));
        earlier
    }
}

impl Brokers {
    /// The broker with this id, fenced or not.
    pub fn get(&self, broker_id: BrokerId) -> Option<&Arc<Broker>> {
        self.0.get(&broker_id)
    }

    /// All registered brokers, fenced ones included, by ascending id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Broker>> {
        self.0.values()
    }

    /// The brokers that are not fenced, by ascending id.
    pub fn unfenced(&self) -> impl Iterator<Item = &Arc<Broker>> {
        self.iter().filter(|broker| !broker.fenced)
    }

    /// The number of registered brokers.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// True if no broker is registered.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn put(&mut self, broker: Broker) {
        Arc::make_mut(&mut self.0).insert(broker.broker_id, Arc::new(broker));
    }

    pub(crate) fn remove(&mut self, broker_id: BrokerId) {
        let removed = Arc::make_mut(&mut self.0).remove(&broker_id);
        assert!(removed.is_some(), "only a registered broker leaves");
    }
}

impl Broker {
    /// The listener with this name.
    pub fn listener(&self, name: &str) -> Option<&Listener> {
        self.listeners.iter().find(|listener| listener.name == name)
    }

    /// True if a replica in `directory` may go on leading and being in an ISR.
    pub fn serves(&self, directory: DirectoryId) -> bool {
        !self.fenced && self.directories.contains(&directory)
    }

    /// True if a replica in `directory` may become the leader, and join an ISR.
    pub fn may_join(&self, directory: DirectoryId) -> bool {
        self.may_lead() && self.directories.contains(&directory)
    }

    /// True if the broker may take over leaderships.
    pub fn may_lead(&self) -> bool {
        !self.fenced && !self.shutting_down
    }
}
