//! Resolution of a node's settings from the layers, and the checks that involve several settings.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;
use ottla_base::memory;

use crate::error::Error;
use crate::layers::{Layers, View};
use crate::mirror_source::MirrorSource;
use crate::resp::RespLogin;
use crate::rules::Values;
use crate::table::authorization::Authorization;
use crate::table::bucket::Bucket;
use crate::table::console::Console;
use crate::table::consumer_groups::ConsumerGroups;
use crate::table::credentials::Credentials;
use crate::table::groups::Groups;
use crate::table::metrics::Metrics;
use crate::table::network::Network;
use crate::table::node::Node;
use crate::table::prefixed_names::rate_limited_listener;
use crate::table::quorum::Quorum;
use crate::table::quotas::Quotas;
use crate::table::redis::Redis;
use crate::table::registry::Registry;
use crate::table::remote::Tiering;
use crate::table::replication::Replication;
use crate::table::share_groups::ShareGroups;
use crate::table::storage::Storage;
use crate::table::streams_groups::StreamsGroups;
use crate::table::topics::Topics;
use crate::table::transactions::Transactions;
use crate::typed::{ControllerAddress, Endpoint, SecurityProtocol};

/// The settings of one node, by subject.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerSettings {
    /// The node's identity and roles.
    pub node: Node,
    /// Listeners, connections and the limits of requests.
    pub network: Network,
    /// Creation and deletion of topics.
    pub topics: Topics,
    /// Log directories and their upkeep.
    pub storage: Storage,
    /// Replication.
    pub replication: Replication,
    /// Groups and their committed offsets.
    pub groups: Groups,
    /// Consumer groups whose coordinator assigns partitions.
    pub consumer_groups: ConsumerGroups,
    /// Share groups and their queues.
    pub share_groups: ShareGroups,
    /// Groups of Kafka Streams clients.
    pub streams_groups: StreamsGroups,
    /// Transactions and their coordinators.
    pub transactions: Transactions,
    /// SCRAM users and delegation tokens.
    pub credentials: Credentials,
    /// The metadata quorum.
    pub quorum: Quorum,
    /// ACLs and the audit log.
    pub authorization: Authorization,
    /// The quotas of clients.
    pub quotas: Quotas,
    /// The web console and the HTTP API.
    pub console: Console,
    /// Redis Streams.
    pub redis: Redis,
    /// The login of each RESP listener, by its name.
    pub resp_logins: BTreeMap<String, RespLogin>,
    /// The REST listener of the schema registry.
    pub registry: Registry,
    /// The bucket and the backup.
    pub bucket: Bucket,
    /// Tiered storage.
    pub tiering: Tiering,
    /// The clusters that mirrors can copy from, by name.
    pub mirror_sources: BTreeMap<String, MirrorSource>,
    /// The metrics of clients.
    pub metrics: Metrics,
    /// The `max.connection.creation.rate` of the listeners that have their own, by their names in upper case.
    pub listener_connection_rates: BTreeMap<String, u32>,
    /// The voters of the quorum, from `controller.quorum.voters` or else from `controller.quorum.bootstrap.servers`. Empty if the node is
    /// the only one and does not name itself.
    pub voters: Vec<ControllerAddress>,
}

impl BrokerSettings {
    /// Reads the settings of a node from its layers. Errors: a value that is not allowed.
    pub(crate) fn read(layers: &Layers) -> Result<BrokerSettings, Error> {
        let view = View::of_broker(layers);
        let mut broker = BrokerSettings {
            node: Node::read(view)?,
            network: Network::read(view)?,
            topics: Topics::read(view)?,
            storage: Storage::read(view)?,
            replication: Replication::read(view)?,
            groups: Groups::read(view)?,
            consumer_groups: ConsumerGroups::read(view)?,
            share_groups: ShareGroups::read(view)?,
            streams_groups: StreamsGroups::read(view)?,
            transactions: Transactions::read(view)?,
            credentials: Credentials::read(view)?,
            quorum: Quorum::read(view)?,
            authorization: Authorization::read(view)?,
            quotas: Quotas::read(view)?,
            console: Console::read(view)?,
            redis: Redis::read(view)?,
            resp_logins: BTreeMap::new(),
            registry: Registry::read(view)?,
            bucket: Bucket::read(view)?,
            tiering: Tiering::read(view)?,
            mirror_sources: MirrorSource::read_all(&layers.statics),
            metrics: Metrics::read(view)?,
            listener_connection_rates: read_listener_connection_rates(layers),
            voters: read_voters(Values::of_broker(layers)),
        };
        // Kafka reads 0 as no bound too.
        broker.network.queued_max_request_bytes = broker.network.queued_max_request_bytes.filter(|bytes| *bytes > 0);
        broker.raise_defaults(Values::of_broker(layers));
        broker.fit_defaults_to_memory(Values::of_broker(layers), memory::scaled);
        broker.resp_logins = broker.read_resp_logins(layers);
        Ok(broker)
    }

    /// Shrinks the buffers that are not set, if the process has little memory. A request that exceeds its buffer is served alone.
    fn fit_defaults_to_memory(&mut self, values: Values<'_>, scaled: fn(usize) -> usize) {
        let fit = |name, bytes: usize| if values.configured(name).is_none() { scaled(bytes) } else { bytes };
        let (network, storage) = (&mut self.network, &mut self.storage);

        network.queued_max_request_bytes =
            network.queued_max_request_bytes.map(|bytes| fit("queued.max.request.bytes", bytes));

        if let Ok(bytes) = storage.log_cleaner_dedupe_buffer_size.try_into() {
            storage.log_cleaner_dedupe_buffer_size = fit("log.cleaner.dedupe.buffer.size", bytes) as i64;
        }

        // A request is read whole. It keeps room for the largest batch that the node's own settings allow.
        let batch_bytes: usize = values.read("message.max.bytes").unwrap_or(0);
        let request_bytes = fit("socket.request.max.bytes", network.socket_request_max_bytes).max(batch_bytes);
        network.socket_request_max_bytes = network.socket_request_max_bytes.min(request_bytes.saturating_mul(2));

        // An object is built in memory.
        self.bucket.backup_object_bytes = fit("backup.object.bytes", self.bucket.backup_object_bytes);
        self.bucket.backup_buffer_bytes = fit("backup.buffer.bytes", self.bucket.backup_buffer_bytes);
        self.tiering.cache_bytes = fit("tiering.cache.bytes", self.tiering.cache_bytes);
    }

    /// Makes room for the largest request and the largest batch in limits that Kafka does not have by default, unless they are set.
    fn raise_defaults(&mut self, values: Values<'_>) {
        let is_default = |name| values.configured(name).is_none();
        if is_default("queued.max.request.bytes") {
            let largest = self.network.socket_request_max_bytes;
            self.network.queued_max_request_bytes =
                self.network.queued_max_request_bytes.map(|bytes| bytes.max(largest));
        }
        if is_default("max.decompressed.message.bytes") {
            // A topic's own max.message.bytes does not count: a client can set it.
            let largest = values.read("message.max.bytes").unwrap_or(0);
            let decompressed = &mut self.storage.max_decompressed_message_bytes;
            *decompressed = largest.max(memory::scaled(*decompressed));
        }
    }

    /// The listeners that serve Kafka's clients: all but those of controllers and of Redis clients.
    pub fn client_listeners(&self) -> impl Iterator<Item = &Endpoint> {
        let is_for_others = |name: &str| self.is_controller_listener(name) || self.is_resp_listener(name);
        self.network.listeners.iter().filter(move |endpoint| !is_for_others(&endpoint.listener))
    }

    /// The listeners for traffic between controllers.
    pub fn controller_listeners(&self) -> impl Iterator<Item = &Endpoint> {
        self.network.listeners.iter().filter(|endpoint| self.is_controller_listener(&endpoint.listener))
    }

    /// The address that this listener advertises to its clients; `None`: the address that the client connected to. So it is for a host
    /// that is empty, or a port that is 0.
    pub fn advertised(&self, listener: &str) -> Option<&Endpoint> {
        self.network.advertised_listeners.iter().flatten().find(|endpoint| endpoint.listener == listener)
    }

    /// True if the connections of `listener` are encrypted.
    pub fn has_tls(&self, listener: &str) -> bool {
        self.protocol(listener).is_some_and(SecurityProtocol::has_tls)
    }

    /// The names of the listeners that this node has or connects to, and whose protocol is `wanted`.
    pub(crate) fn listeners_with(&self, wanted: fn(SecurityProtocol) -> bool) -> Vec<String> {
        self.listener_names().into_iter().filter(|name| self.protocol(name).is_some_and(wanted)).collect()
    }

    /// The directory of the metadata log.
    pub fn metadata_log_dir(&self) -> &std::path::Path {
        let first_log_dir = self.storage.log_dirs.first().expect("log.dirs names at least one path");
        self.quorum.metadata_log_dir.as_ref().unwrap_or(first_log_dir)
    }

    /// True if `listener` is one of `controller.listener.names`.
    pub fn is_controller_listener(&self, listener: &str) -> bool {
        self.quorum.controller_listener_names.iter().any(|name| name.eq_ignore_ascii_case(listener))
    }

    /// The security protocol of a listener; `None` if neither `listener.security.protocol.map` nor the listener's name
    /// determines it.
    pub fn protocol(&self, listener: &str) -> Option<SecurityProtocol> {
        let mapped = self.network.listener_security_protocol_map.get(listener).copied();
        // Kafka maps the controllers' listeners to PLAINTEXT if the map does not name them.
        let controller_default = self.is_controller_listener(listener).then_some(SecurityProtocol::Plaintext);
        mapped.or_else(|| SecurityProtocol::of_listener(listener)).or(controller_default)
    }
}

fn read_listener_connection_rates(layers: &Layers) -> BTreeMap<String, u32> {
    let weakest_first = layers.by_precedence().into_iter().rev().flat_map(|(_, layer)| layer);
    weakest_first
        .filter_map(|(name, value)| {
            Some((rate_limited_listener(name)?.to_uppercase(), value.text.trim().parse().ok()?))
        })
        .collect_map()
}

/// Reads the voters. Entries that are not allowed are left out, because they are reported elsewhere.
fn read_voters(values: Values<'_>) -> Vec<ControllerAddress> {
    let read = |name, parse: fn(&str) -> Option<ControllerAddress>| {
        let entries: Vec<String> = values.read(name).unwrap_or_default();
        entries.iter().filter_map(|entry| parse(entry)).collect::<Vec<_>>()
    };
    let voters = read("controller.quorum.voters", ControllerAddress::of_voter);
    if voters.is_empty() { read("controller.quorum.bootstrap.servers", ControllerAddress::of_server) } else { voters }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::load;

    fn resolve(overrides: &[&str]) -> Result<BrokerSettings, String> {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        load(None, &overrides).map(|loaded| loaded.broker).map_err(|errors| errors.to_string())
    }

    #[test]
    fn the_buffers_of_the_bucket_shrink_with_the_memory_unless_they_are_set() {
        for (overrides, expected_mib) in [(vec![], [4, 2, 4]), (vec!["backup.buffer.bytes=8388608".into()], [8, 2, 4])]
        {
            let mut loaded = load(None, &overrides).unwrap();
            loaded.broker.fit_defaults_to_memory(Values::of_broker(&loaded.layers), |bytes| bytes / 16);

            let BrokerSettings { bucket, tiering, .. } = loaded.broker;
            let sizes = [bucket.backup_buffer_bytes, bucket.backup_object_bytes, tiering.cache_bytes];
            assert_eq!(sizes.map(|bytes| bytes >> 20), expected_mib);
        }
    }

    #[test]
    fn the_largest_request_shrinks_with_the_memory_but_holds_the_largest_batch() {
        for (line, expected) in [
            ("num.partitions=1", 13_107_200),
            ("message.max.bytes=20000000", 40_000_000),
            ("socket.request.max.bytes=90000000", 90_000_000),
        ] {
            let mut loaded = load(None, &[line.to_owned()]).unwrap();
            loaded.broker.fit_defaults_to_memory(Values::of_broker(&loaded.layers), |bytes| bytes / 16);
            assert_eq!(loaded.broker.network.socket_request_max_bytes, expected, "{line}");
        }
    }

    #[test]
    fn a_node_without_configuration_listens_on_localhost() {
        let broker = resolve(&[]).unwrap();
        assert_eq!(broker.node.node_id, 1);
        let listeners: Vec<String> = broker.client_listeners().map(ToString::to_string).collect();
        assert_eq!(listeners, ["PLAINTEXT://localhost:9092"]);
        assert_eq!(broker.advertised("PLAINTEXT"), None);
        assert_eq!(broker.storage.log_dirs, [PathBuf::from("./data")]);
        assert_eq!(broker.metadata_log_dir(), PathBuf::from("./data"));
    }

    #[test]
    fn log_dirs_win_over_log_dir_and_node_id_over_broker_id() {
        assert_eq!(resolve(&["log.dir=/a"]).unwrap().storage.log_dirs, [PathBuf::from("/a")]);
        let dirs = resolve(&["log.dir=/a", "log.dirs=/b, /c"]).unwrap().storage.log_dirs;
        assert_eq!(dirs, [PathBuf::from("/b"), PathBuf::from("/c")]);
        assert_eq!(resolve(&["broker.id=7"]).unwrap().node.node_id, 7);
        assert!(resolve(&["broker.id=7", "node.id=8"]).unwrap_err().contains("two names"));
        assert!(resolve(&["broker.id=7", "node.id=7"]).is_ok());
    }

    #[test]
    fn controller_listeners_are_not_client_listeners() {
        let broker = resolve(&["listeners=PLAINTEXT://:9092,CONTROLLER://:9093"]).unwrap();
        assert_eq!(broker.client_listeners().count(), 1);
        assert_eq!(broker.controller_listeners().map(ToString::to_string).collect::<Vec<_>>(), ["CONTROLLER://:9093"]);
        assert!(resolve(&["listeners=CONTROLLER://:9093"]).unwrap_err().contains("all are controller listeners"));
    }

    #[test]
    fn voters_come_before_bootstrap_servers() {
        let voters = |settings: &[&str]| {
            let broker = resolve(settings).unwrap();
            assert!(broker.is_sole_voter());
            broker.voters.into_iter().map(|voter| (voter.node_id, voter.host)).collect::<Vec<_>>()
        };
        let (by_id, by_address) = ("controller.quorum.voters=1@a:9093", "controller.quorum.bootstrap.servers=b:9093");
        assert_eq!(voters(&[]), []);
        assert_eq!(voters(&[by_address]), [(None, "b".to_owned())]);
        assert_eq!(voters(&[by_id, by_address]), [(Some(1), "a".to_owned())]);
    }

    #[test]
    fn a_listener_needs_a_protocol_that_is_served() {
        assert!(resolve(&["listeners=INSIDE://:1"]).unwrap_err().contains("INSIDE:PLAINTEXT"));
        assert!(resolve(&["listeners=INSIDE://:1", "listener.security.protocol.map=inside:plaintext"]).is_ok());
    }

    #[test]
    fn an_advertised_address_needs_a_listener_and_a_host() {
        let broker = resolve(&["advertised.listeners=PLAINTEXT://broker:1"]).unwrap();
        assert_eq!(broker.advertised("PLAINTEXT").map(ToString::to_string).as_deref(), Some("PLAINTEXT://broker:1"));
        assert!(resolve(&["advertised.listeners=PLAINTEXT://0.0.0.0:1"]).unwrap_err().contains("name a host"));
        assert!(resolve(&["advertised.listeners=PLAINTEXT://:1"]).is_ok());
        let other = resolve(&["advertised.listeners=OTHER://broker:1"]).unwrap_err();
        assert_eq!(other, "--override: advertised.listeners: OTHER is not one of listeners");
        assert!(resolve(&["advertised.listeners=PLAINTEXT://broker:1,CONTROLLER://broker:9093"]).is_ok());
    }

    #[test]
    fn limits_that_kafka_does_not_have_grow_with_its_own_unless_they_are_set() {
        let (request, batch) = ("socket.request.max.bytes=300000000", "message.max.bytes=200000000");
        let limits = |more: &[&str]| {
            let broker = resolve(&[&[request, batch], more].concat()).unwrap();
            (broker.network.queued_max_request_bytes, broker.storage.max_decompressed_message_bytes)
        };
        assert_eq!(limits(&[]), (Some(300_000_000), 200_000_000));
        let set = ["queued.max.request.bytes=400000000", "max.decompressed.message.bytes=1024"];
        assert_eq!(limits(&set), (Some(400_000_000), 1024));
    }

    #[test]
    fn the_request_budget_must_hold_the_largest_request() {
        assert!(resolve(&["queued.max.request.bytes=1000"]).unwrap_err().contains("must be at least"));
        for unbounded in ["queued.max.request.bytes=-1", "queued.max.request.bytes=0"] {
            assert_eq!(resolve(&[unbounded]).unwrap().network.queued_max_request_bytes, None, "{unbounded}");
        }
    }
}
