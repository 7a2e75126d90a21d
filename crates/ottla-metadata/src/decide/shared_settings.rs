//! Has the settings that a cluster shares follow the brokers' files.
//!
//! The metadata holds one value of each, so that no single file decides for the cluster. A changed line takes effect when the last broker
//! registers with it. A value that a client has set instead stays, as a dynamic config does in Kafka.

use super::settings::SHARED;
use super::{AlterConfigs, ConfigChange, Context, Decide as _, ResourceChange};
use crate::{Broker, ConfigResource, Image, Record};

/// The records that follow the `registration` of a broker, which replaces the `earlier` one.
pub(super) fn follow_files(
    context: &Context<'_>,
    earlier: &Broker,
    registration: &[Record],
    after: &Image,
) -> Vec<Record> {
    let changes = Vec::from_iter(SHARED.into_iter().filter_map(|name| change(after, earlier, name)));
    if changes.is_empty() || after.metadata_level() < 2 {
        return Vec::new();
    }

    let image = context.image.apply(registration, context.image.metadata_offset);
    let resources = vec![ResourceChange { resource: ConfigResource::ClusterDefault, changes, based_on: None }];
    AlterConfigs { resources, validate_only: false }.decide(&Context { image: &image, ..*context }).records
}

fn change(image: &Image, earlier: &Broker, name: &str) -> Option<ConfigChange> {
    let mut lines = image.brokers.iter().map(|broker| line(broker, name));
    let first = lines.next()??;
    let is_agreed = lines.all(|other| other == Some(first));

    let configs = image.configs(&ConfigResource::ClusterDefault);
    let current = configs.get(name).map_or("", String::as_str);
    let is_from_files = current.is_empty() || line(earlier, name) == Some(current);

    let value = (!first.is_empty()).then(|| first.to_owned());
    (is_agreed && is_from_files && current != first).then(|| ConfigChange { name: name.to_owned(), value })
}

/// The value in the broker's file, which is empty if that has no such line. `None` if the broker has not registered it.
fn line<'a>(broker: &'a Broker, name: &str) -> Option<&'a str> {
    broker.deletion_defaults.as_ref()?.configured.get(name).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;
    use crate::{ConfigRecord, RegisterBroker};

    const NAME: &str = "min.insync.replicas";

    /// Restarts the brokers in turn, each with its line. Returns the cluster's value after each restart.
    fn restart(cluster: &mut Cluster, start: u64, lines: [Option<&str>; 3]) -> Vec<String> {
        let restart_one = |(broker_id, line): (i32, Option<&str>)| {
            let deletion_defaults = Some(line.iter().map(|value| (NAME.to_owned(), (*value).to_owned())).collect());
            let registration = RegisterBroker { deletion_defaults, ..cluster.registration(broker_id, start, true) };
            cluster.submit(&registration).unwrap();
            cluster.image.configs(&ConfigResource::ClusterDefault).get(NAME).cloned().unwrap_or_default()
        };
        (0..).zip(lines).map(restart_one).collect()
    }

    #[test]
    fn a_line_takes_effect_when_the_last_broker_has_it() {
        let mut cluster = Cluster::of(3);
        assert_eq!(restart(&mut cluster, 10, [Some("3"); 3]), ["", "", "3"]);
        assert_eq!(restart(&mut cluster, 11, [Some("1"), Some("1"), Some("3")]), ["3"; 3]);
        assert_eq!(restart(&mut cluster, 12, [Some("1"); 3]), ["3", "3", "1"]);
        assert_eq!(restart(&mut cluster, 13, [Some(""); 3]), ["1", "1", ""]);
    }

    #[test]
    fn a_value_that_a_client_has_set_stays() {
        let mut cluster = Cluster::of(3);
        restart(&mut cluster, 10, [Some("1"); 3]);
        let (resource, name) = (ConfigResource::ClusterDefault, NAME.to_owned());
        cluster.image.apply_record(&Record::Config(ConfigRecord { resource, name, value: Some("2".to_owned()) }));

        assert_eq!(restart(&mut cluster, 11, [Some("1"); 3]), ["2"; 3]);
        assert_eq!(restart(&mut cluster, 12, [Some("3"); 3]), ["2"; 3]);
    }

    #[test]
    fn brokers_that_register_no_lines_remove_none() {
        let mut cluster = Cluster::of(3);
        restart(&mut cluster, 10, [Some("3"); 3]);
        assert_eq!(restart(&mut cluster, 11, [None; 3]), ["3"; 3]);
    }
}
