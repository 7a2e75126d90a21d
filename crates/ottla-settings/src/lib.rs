//! The one table of settings and the layers that resolve it.
//!
//! A setting is one entry in [`table`](crate::table): its name, type, default, range, where else it may be written, and
//! what it means. Everything else derives from the entry: reading a properties file, the environment and `--override`s
//! ([`Examination`]), typed values ([`BrokerSettings`], [`TopicSettings`]), the response to DescribeConfigs
//! ([`describe_broker`], [`describe_topic`]) and the pages in `config/` ([`reference`]). To add a setting, add its entry
//! to the file of `table` whose subject it belongs to.
//!
//! - `examination.rs`: reads and checks a configuration. `sources.rs` lays its sources over each other, `properties.rs` and `text.rs` read
//!   a file, and `environment.rs` reads variables. `bitnami.rs` and `listener_variables.rs` read those of Bitnami's image.
//! - `providers.rs`: config providers, which fill in placeholders from variables and from [`Files`]. `quotes.rs`: quotes around values.
//! - `protection.rs`: settings that ask for security and would have no effect.
//! - `rules/`: settings that contradict each other, and values with consequences. `listeners.rs`: the same for addresses.
//! - `membership.rs`: the node's place in its cluster. `resp.rs`: its listeners for Redis clients.
//! - `bucket_url.rs`: the place of the backup.
//! - `console.rs`, `registry.rs`: who can use the console, and the REST listener of the schema registry.
//! - `layers.rs`: the layers of values. `broker.rs` and `topic.rs` resolve the settings of a node and of a topic from them.
//! - `live.rs`: [`LiveSettings`], the settings that are in effect in a running node. `alter.rs` applies and checks changes of them.
//! - `deletion_defaults.rs`: the retention and cleanup defaults that apply while the configurations of brokers differ.
//!   `default_entries.rs`: the entries in which brokers register them.
//! - `group.rs`, `share_group.rs` and `subscription.rs`: the settings of a group, and of a subscription to clients' metrics.
//! - `security_properties.rs`: the settings of one listener, or of a client.
//! - `mirror_source.rs`: the clusters that mirrors can copy from.
//! - `pattern.rs`: regular expressions in settings. `span.rs`: spans of time, in settings and in options.
//! - `value.rs` parses a value, and `typed/` gives it its Rust type.
//! - `error.rs` and `warning.rs`: messages.
//!
//! Names, types, ranges and resolution are Apache Kafka's; where a default is not Kafka's, the entry says why.
//!
//! **Architecture invariant:** this crate handles values only. It opens no file or socket and does not read the process's
//! environment; a topic is known here only by its configs, which are strings.

mod alter;
mod bitnami;
mod broker;
mod bucket_url;
mod console;
mod default_entries;
mod deletion_defaults;
mod describe;
mod environment;
mod error;
mod examination;
mod files;
mod group;
mod layers;
mod listener_variables;
mod listeners;
mod live;
mod load;
mod membership;
mod mirror_source;
mod pattern;
mod properties;
mod protection;
mod providers;
mod quotes;
mod reference;
mod registry;
mod resp;
mod rules;
mod security_properties;
mod share_group;
mod sources;
mod span;
mod spec;
mod subscription;
mod table;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod text;
mod topic;
mod typed;
mod value;
mod warning;

pub use alter::{Alteration, Operation, Owner, alter};
pub use broker::BrokerSettings;
pub use bucket_url::{BucketUrl, Cloud};
pub use console::ConsoleAccess;
pub use deletion_defaults::BrokerDefaults;
pub use describe::{
    ConfigEntry, ConfigSynonym, describe_broker, describe_cluster, describe_group, describe_subscription,
    describe_topic,
};
pub use environment::jaas_file_setting;
pub use error::{Error, Errors, Origin};
pub use examination::{Change, Examination};
pub use files::Files;
pub use group::{GroupTimes, StreamsGroupSettings};
pub use layers::{Layers, Source};
pub use listeners::{DEFAULT_ADMIN_HOST, DEFAULT_ADMIN_PORT, DEFAULT_REGISTRY_PORT};
pub use live::{DynamicConfigs, LiveSettings};
pub use load::{Configuration, ConfigurationReader, PropertiesFile, load, load_with_environment};
pub use mirror_source::MirrorSource;
pub use pattern::Pattern;
pub use properties::{Property, SyntaxError, parse_properties};
pub use reference::{ignored_reference, reference};
pub use registry::RegistryAccess;
pub use resp::RespLogin;
pub use security_properties::Properties;
pub use share_group::{OffsetReset, ShareGroupSettings};
pub use span::parse_span;
pub use spec::Kind;
pub use subscription::Subscription;
pub use table::authorization::Authorization;
pub use table::bucket::Bucket;
pub use table::console::Console;
pub use table::consumer_groups::ConsumerGroups;
pub use table::credentials::Credentials;
pub use table::groups::Groups;
pub use table::metrics::Metrics;
pub use table::network::Network;
pub use table::node::Node;
pub use table::quorum::Quorum;
pub use table::quotas::Quotas;
pub use table::redis::Redis;
pub use table::registry::Registry;
pub use table::remote::Tiering;
pub use table::replication::Replication;
pub use table::share_groups::ShareGroups;
pub use table::storage::Storage;
pub use table::streams_groups::StreamsGroups;
pub use table::topic::TopicSettings;
pub use table::topics::Topics;
pub use table::transactions::Transactions;
pub use text::{check_encoding, decode_text};
pub use typed::{
    CleanupPolicy, CompressionType, ControllerAddress, Endpoint, HttpEndpoint, Password, ProcessRoles,
    SecurityProtocol, TimestampType, parse_server,
};
pub use warning::Warning;
