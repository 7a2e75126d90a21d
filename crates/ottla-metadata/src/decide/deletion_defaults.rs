//! The registration of the defaults by which a broker deletes records. The controller only stores them; the brokers
//! reconcile them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId, CollectMap};
use serde::{Deserialize, Serialize};

use super::brokers::current;
use super::{Context, Decide, Decision};
use crate::{Broker, ConfigResource, DeletionDefaults, Error, Image, Record};

/// A broker adds its defaults to a registration that is older than the metadata level which can hold them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterDeletionDefaults {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of its registration.
    pub broker_epoch: BrokerEpoch,
    /// See [`DeletionDefaults::configured`].
    pub configured: BTreeMap<String, String>,
    /// The values that its configuration has lost before the metadata could hold them.
    #[serde(default)]
    pub dropped: BTreeMap<String, String>,
}

impl Decide for RegisterDeletionDefaults {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let broker = match current(context, self.broker_id, self.broker_epoch) {
            Ok(broker) => broker,
            Err(error) => return Decision::unchanged(Err(error)),
        };

        let mut deletion_defaults = to_register(context.image, self.broker_id, &self.configured);
        if let Some(defaults) = &mut deletion_defaults {
            let mut dropped = self.dropped.clone();
            dropped.extend(BTreeMap::clone(&defaults.dropped));
            defaults.dropped = Arc::new(dropped);
        }
        if deletion_defaults == broker.deletion_defaults {
            return Decision::unchanged(Ok(()));
        }
        let records = vec![Record::RegisterBroker(Broker { deletion_defaults, ..broker.clone() })];
        Decision { records, response: Ok(()) }
    }
}

/// The defaults of a broker that now has `configured`; `None` if the metadata cannot hold them yet.
pub(super) fn to_register(
    image: &Image,
    broker_id: BrokerId,
    configured: &BTreeMap<String, String>,
) -> Option<DeletionDefaults> {
    if image.record_level() < DeletionDefaults::LEVEL {
        return None;
    }
    let earlier = image.brokers.get(broker_id).and_then(|broker| broker.deletion_defaults.clone()).unwrap_or_default();
    let mut entries = Arc::unwrap_or_clone(earlier.dropped);
    entries.extend(Arc::unwrap_or_clone(earlier.configured));
    let dropped = DeletionDefaults::dropped_from(entries, configured);
    Some(DeletionDefaults { configured: Arc::new(configured.clone()), dropped: Arc::new(dropped) })
}

/// The records by which the other brokers remember the defaults of one that leaves, where they state none. They hold
/// its records now, and a line that they lack is no decision to delete.
pub(super) fn hand_over(image: &Image, leaving: BrokerId) -> Vec<Record> {
    let Some(left) = image.brokers.get(leaving).and_then(|broker| broker.deletion_defaults.as_ref()) else {
        return Vec::new();
    };

    // A client has set these, so they count whatever the files of the others say. `ottla-settings` reads the keys.
    let dynamic = image.configs(&ConfigResource::Broker(leaving));
    let dynamic = dynamic.iter().filter(|(name, _)| name.starts_with("log."));
    let dynamic = dynamic.map(|(name, value)| (format!("{name} of broker {leaving}"), value.clone())).collect_map();

    let mut records = Vec::new();
    for broker in image.brokers.iter().filter(|broker| broker.broker_id != leaving) {
        let Some(own) = &broker.deletion_defaults else { continue };
        let mut entries = BTreeMap::new();
        for values in [&*left.dropped, &*left.configured, &*own.dropped, &dynamic] {
            entries.extend(values.clone());
        }
        let dropped = DeletionDefaults::dropped_from(entries, &own.configured);

        if dropped != *own.dropped {
            let deletion_defaults = Some(DeletionDefaults { dropped: Arc::new(dropped), ..own.clone() });
            records.push(Record::RegisterBroker(Broker { deletion_defaults, ..Broker::clone(broker) }));
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;
    use crate::{ConfigRecord, UnregisterBroker};

    #[test]
    fn a_value_outlasts_its_broker_where_no_other_is_stated() {
        let mut cluster = Cluster::of(3);
        for (id, name, value) in [(0, "other", "7"), (1, "n", "-1"), (2, "n", "5")] {
            let Broker { broker_id, broker_epoch, .. } = **cluster.image.brokers.get(BrokerId(id)).unwrap();
            let configured = [(name.to_owned(), value.to_owned())].into();
            cluster
                .submit(&RegisterDeletionDefaults { broker_id, broker_epoch, configured, dropped: [].into() })
                .unwrap();
        }

        let (resource, name) = (ConfigResource::Broker(BrokerId(1)), "log.retention.ms".to_owned());
        cluster.image.apply_record(&Record::Config(ConfigRecord { resource, name, value: Some("-1".to_owned()) }));

        cluster.fence(1);
        cluster.submit(&UnregisterBroker { broker_id: BrokerId(1) }).unwrap();

        for broker in cluster.image.brokers.iter() {
            let dropped = &broker.deletion_defaults.as_ref().unwrap().dropped;
            assert_eq!(dropped.get("n").map(String::as_str), (broker.broker_id != BrokerId(2)).then_some("-1"));
            assert_eq!(dropped["log.retention.ms of broker 1"], "-1");
        }
    }

    #[test]
    fn a_broker_hands_in_the_values_that_it_has_lost_before_the_upgrade() {
        let mut cluster = Cluster::of(1);
        let Broker { broker_id, broker_epoch, .. } = **cluster.image.brokers.iter().next().unwrap();
        let lost = BTreeMap::from([("n".to_owned(), "-1".to_owned())]);

        for dropped in [lost.clone(), BTreeMap::new()] {
            let configured = BTreeMap::new();
            cluster.submit(&RegisterDeletionDefaults { broker_id, broker_epoch, configured, dropped }).unwrap();
            let defaults = cluster.image.brokers.get(broker_id).unwrap().deletion_defaults.clone().unwrap();
            assert_eq!(*defaults.dropped, lost);
        }
    }

    #[test]
    fn a_value_over_a_line_is_forgotten_once_another_line_takes_effect() {
        for (effective, is_kept) in [("hours=1", true), ("hours=2", false)] {
            let earlier = BTreeMap::from([("over hours=1".to_owned(), "-1".to_owned())]);
            let configured = BTreeMap::from([("line of ms".to_owned(), effective.to_owned())]);

            let dropped = DeletionDefaults::dropped_from(earlier, &configured);

            assert_eq!(dropped.contains_key("over hours=1"), is_kept, "{effective}");
        }
    }

    #[test]
    fn a_value_is_remembered_until_the_broker_configures_another() {
        let mut cluster = Cluster::of(1);
        let Broker { broker_id, broker_epoch, .. } = **cluster.image.brokers.iter().next().unwrap();
        for (value, dropped) in [(Some("-1"), None), (None, Some("-1")), (None, Some("-1")), (Some("5"), None)] {
            let configured = value.iter().map(|value| ("n".to_owned(), (*value).to_owned())).collect();
            cluster
                .submit(&RegisterDeletionDefaults { broker_id, broker_epoch, configured, dropped: [].into() })
                .unwrap();
            let defaults = cluster.image.brokers.get(broker_id).unwrap().deletion_defaults.clone().unwrap();
            assert_eq!(defaults.configured.get("n").map(String::as_str), value);
            assert_eq!(defaults.dropped.get("n").map(String::as_str), dropped);
        }
    }
}
