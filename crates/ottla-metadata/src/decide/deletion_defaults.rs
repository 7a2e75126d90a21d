//! The registration of the defaults by which a broker deletes records. The controller only stores them; the brokers
//! reconcile them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerId, CollectMap};

use crate::{Broker, ConfigResource, DeletionDefaults, Image, Record};

/// The defaults of a broker that now has `configured`.
pub(super) fn to_register(
    image: &Image,
    broker_id: BrokerId,
    configured: &BTreeMap<String, String>,
) -> DeletionDefaults {
    let earlier = image.brokers.get(broker_id).and_then(|broker| broker.deletion_defaults.clone()).unwrap_or_default();
    let mut entries = Arc::unwrap_or_clone(earlier.dropped);
    entries.extend(Arc::unwrap_or_clone(earlier.configured));
    let dropped = DeletionDefaults::dropped_from(entries, configured);
    DeletionDefaults { configured: Arc::new(configured.clone()), dropped: Arc::new(dropped) }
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
    use crate::{ConfigRecord, RegisterBroker, UnregisterBroker};

    fn restart(cluster: &mut Cluster, id: i32, configured: BTreeMap<String, String>) {
        let start = cluster.image.brokers.get(BrokerId(id)).unwrap().start_counter + 1;
        let request = RegisterBroker { deletion_defaults: Some(configured), ..cluster.registration(id, start, true) };
        cluster.submit(&request).unwrap();
    }

    #[test]
    fn a_value_outlasts_its_broker_where_no_other_is_stated() {
        let mut cluster = Cluster::of(3);
        for (id, name, value) in [(0, "other", "7"), (1, "n", "-1"), (2, "n", "5")] {
            restart(&mut cluster, id, [(name.to_owned(), value.to_owned())].into());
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
        for (value, dropped) in [(Some("-1"), None), (None, Some("-1")), (None, Some("-1")), (Some("5"), None)] {
            let configured = value.iter().map(|value| ("n".to_owned(), (*value).to_owned())).collect();
            restart(&mut cluster, 0, configured);
            let defaults = cluster.image.brokers.get(BrokerId(0)).unwrap().deletion_defaults.clone().unwrap();
            assert_eq!(defaults.configured.get("n").map(String::as_str), value);
            assert_eq!(defaults.dropped.get("n").map(String::as_str), dropped);
        }
    }
}
