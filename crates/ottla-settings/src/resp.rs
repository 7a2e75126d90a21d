//! The listeners for Redis clients: their logins, and the rules about them.
//!
//! They are entries of `listeners` like any other, but no [client listeners](BrokerSettings::client_listeners): Kafka's clients and other
//! nodes never learn of them.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;

use crate::broker::BrokerSettings;
use crate::layers::Layers;
use crate::rules::{Conflict, Values};
use crate::table::prefixed_names::split_listener;
use crate::typed::{Endpoint, SecurityProtocol, TimestampType};

const TIMESTAMP_TYPE: &str = "message.timestamp.type";

/// The login that a RESP listener demands. It demands one if any listener for Kafka's or Redis' clients does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RespLogin {
    /// True if a client needs a password or a certificate.
    pub is_required: bool,
    /// The listener whose users AUTH accepts; `None` if there are no users.
    pub users_of: Option<String>,
}

impl BrokerSettings {
    /// The listeners that serve Redis clients.
    pub fn resp_listeners(&self) -> impl Iterator<Item = &Endpoint> {
        self.network.listeners.iter().filter(|endpoint| self.is_resp_listener(&endpoint.listener))
    }

    /// True if the protocol of `listener` is `RESP` or `RESP_SSL`.
    pub fn is_resp_listener(&self, listener: &str) -> bool {
        self.protocol(listener).is_some_and(SecurityProtocol::is_resp)
    }

    /// True if `listener` reads the SASL settings.
    pub fn has_sasl(&self, listener: &str) -> bool {
        let has_own_users = self.resp_logins.get(listener).is_some_and(|it| it.users_of.as_deref() == Some(listener));
        has_own_users || self.protocol(listener).is_some_and(SecurityProtocol::has_sasl)
    }

    /// True if the clients of `listener` log in as users. Only its own `ssl.client.auth` counts then (KIP-684), so that a setting that is
    /// meant for other listeners neither locks them out nor lets a certificate replace a password.
    pub fn has_users(&self, listener: &str) -> bool {
        self.has_sasl(listener) || self.resp_logins.get(listener).is_some_and(|login| login.users_of.is_some())
    }

    pub(crate) fn read_resp_logins(&self, layers: &Layers) -> BTreeMap<String, RespLogin> {
        let login = |Endpoint { listener, .. }: &Endpoint| {
            let users_of = has_sasl_settings(layers, listener).then(|| listener.clone());
            let users_of = users_of.or_else(|| self.listener_with_users(layers).map(str::to_owned));
            let is_required = users_of.is_some() || self.listener_that_requires_certificates(layers).is_some();
            (listener.clone(), RespLogin { is_required, users_of })
        };
        self.resp_listeners().map(login).collect_map()
    }

    /// The first client listener with SASL. The inter-broker listener comes last, because its users may be meant for nodes alone. Without
    /// any, the first RESP listener with users of its own.
    fn listener_with_users(&self, layers: &Layers) -> Option<&str> {
        let with_sasl = self.client_listeners().filter(|own| self.has_sasl(&own.listener));
        let of_kafka = with_sasl.min_by_key(|own| Some(*own) == self.inter_broker_listener());
        let of_redis = || self.resp_listeners().find(|own| has_sasl_settings(layers, &own.listener));
        of_kafka.or_else(of_redis).map(|own| own.listener.as_str())
    }

    fn listener_that_requires_certificates(&self, layers: &Layers) -> Option<&Endpoint> {
        self.client_listeners().chain(self.resp_listeners()).find(|own| {
            let is_required = layers.of_listener(&own.listener).get("ssl.client.auth") == Some("required");
            is_required && self.has_tls(&own.listener)
        })
    }

    /// The reasons why the RESP listeners cannot be served.
    pub(crate) fn resp_conflicts(&self, layers: &Layers) -> Vec<Conflict> {
        let values = Values::of_broker(layers);
        let mut conflicts = Vec::new();
        let of_controllers =
            self.quorum.controller_listener_names.iter().map(|it| ("controller.listener.names", &**it));
        for (setting, name) in of_controllers.chain([("inter.broker.listener.name", self.inter_broker_name())]) {
            if self.is_resp_listener(&name.to_uppercase()) {
                let fault = format!("{name} is for Redis clients, and nodes cannot use it: name another listener");
                conflicts.push(values.conflict_within(setting, fault));
            }
        }
        let faults = self.resp_listeners().filter_map(|own| self.resp_fault(own, layers));
        conflicts.extend(faults.map(|fault| values.conflict_within("listeners", fault)));
        conflicts
    }

    fn resp_fault(&self, own: &Endpoint, layers: &Layers) -> Option<String> {
        if !self.node.process_roles.broker {
            return Some(format!("{own} is for Redis clients, and process.roles has no broker: leave it out"));
        }
        let Endpoint { listener: other, .. } = self.listener_that_requires_certificates(layers)?;
        let takes_certificates = self.has_tls(&own.listener)
            && !matches!(layers.of_listener(&own.listener).get("ssl.client.auth"), None | Some("none"));
        (!takes_certificates && !self.has_users(&own.listener)).then(|| {
            format!(
                "{own} demands a login because {other} requires client certificates, but no client could log in: use RESP_SSL with \
                 ssl.client.auth=required, or set listener.name.{}.sasl.enabled.mechanisms",
                own.listener.to_lowercase()
            )
        })
    }
}

/// True if a SASL setting has the prefix of `listener`. Dynamic ones have no effect, so they do not count.
fn has_sasl_settings(layers: &Layers, listener: &str) -> bool {
    let mut prefixed = layers.statics.keys().filter_map(|name| split_listener(name));
    prefixed.any(|(named, rest)| named.eq_ignore_ascii_case(listener) && rest.contains("sasl."))
}

/// The contradiction in a topic that is a stream without append times. The broker's default does not count, because it can be altered.
pub(crate) fn stream_conflict(values: Values<'_>, configs: &BTreeMap<String, String>) -> Option<String> {
    let has_append_times = configs.contains_key(TIMESTAMP_TYPE) && has_append_times(values);
    (values.read("redis.stream") == Some(true) && !has_append_times).then(|| {
        format!("redis.stream=true needs {TIMESTAMP_TYPE}=LogAppendTime on the topic, because the IDs of entries are append times")
    })
}

/// The reason why a node with `layers` rejects the change of a topic's values from `before` to `after`, if it does.
pub(crate) fn id_conflict(layers: &Layers, before: Values<'_>, after: Values<'_>) -> Option<String> {
    let serves_streams = || BrokerSettings::read(layers).is_ok_and(|broker| broker.resp_listeners().next().is_some());
    (has_append_times(before) && !has_append_times(after) && serves_streams()).then(|| {
        format!(
            "{TIMESTAMP_TYPE} cannot change from LogAppendTime to CreateTime on a node with a RESP listener, because the IDs of new \
             stream entries would be lower than those of old ones: create a new topic"
        )
    })
}

fn has_append_times(values: Values<'_>) -> bool {
    values.read(TIMESTAMP_TYPE) == Some(TimestampType::LogAppendTime)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::FilesInMemory;
    use crate::{Configuration, Examination, Operation, Owner, TopicSettings, alter};

    const PLAIN: &str = "listeners=PLAINTEXT://:1,RESP://:2";

    fn load(settings: &str) -> Result<Configuration, String> {
        let settings: Vec<String> = settings.split_whitespace().map(String::from).collect();
        crate::load(None, &settings).map_err(|errors| errors.to_string())
    }

    fn configs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_resp_listener_is_not_for_kafkas_clients() {
        let map = "listener.security.protocol.map=CACHE:resp_ssl";
        let broker = load(&format!("listeners=RESP://:1,CACHE://:2,PLAINTEXT://:3 {map}")).unwrap().broker;
        assert_eq!(broker.resp_listeners().map(|own| own.port).collect::<Vec<_>>(), [1, 2]);
        assert_eq!(broker.client_listeners().map(|own| own.port).collect::<Vec<_>>(), [3]);
        assert!(broker.has_tls("CACHE") && !broker.has_tls("RESP"));
    }

    #[test]
    fn a_resp_listener_that_cannot_be_served_stops_the_start() {
        for (settings, why) in [
            ("listeners=RESP://:1", "a broker needs a listener for Kafka clients"),
            ("listeners=PLAINTEXT://:1,RESP://:1", "has the port of"),
            ("listeners=PLAINTEXT://:1,RESP://:2 inter.broker.listener.name=resp", "nodes cannot use it"),
            ("listeners=PLAINTEXT://:1,RESP://:2 controller.listener.names=RESP", "nodes cannot use it"),
            ("listeners=CONTROLLER://:1,RESP://:2 process.roles=controller", "process.roles has no broker"),
            ("listeners=SSL://:1,RESP://:2 ssl.client.auth=required", "no client could log in"),
            ("listeners=PLAINTEXT://:1,RESP://:2,RESP_SSL://:3 ssl.client.auth=required", "no client could log in"),
            ("listeners=SSL://:1,RESP_SSL://:2 listener.name.ssl.ssl.client.auth=required", "no client could log in"),
        ] {
            let error = load(settings).unwrap_err();
            assert!(error.contains(why), "{settings}: {error}");
        }
    }

    #[test]
    fn a_login_is_demanded_wherever_a_client_listener_demands_one() {
        let own = "listener.name.resp.sasl.enabled.mechanisms=PLAIN";
        let two = "listeners=SASL_PLAINTEXT://:1,SASL_SSL://:3,RESP://:2 inter.broker.listener.name=SASL_PLAINTEXT";
        for (settings, is_required, users_of) in [
            (PLAIN, false, None),
            ("listeners=SSL://:1,RESP://:2 ssl.client.auth=requested", false, None),
            ("listeners=SSL://:1,RESP_SSL://:2 ssl.client.auth=required", true, None),
            ("listeners=PLAINTEXT://:1,SASL_SSL://:3,RESP://:2", true, Some("SASL_SSL")),
            (two, true, Some("SASL_SSL")),
            (&format!("{two} {own}"), true, Some("RESP")),
            (&format!("{PLAIN} {own}"), true, Some("RESP")),
        ] {
            let loaded = load(settings).unwrap();
            let logins: Vec<_> = loaded.broker.resp_logins.into_values().collect();
            assert_eq!(logins, [RespLogin { is_required, users_of: users_of.map(String::from) }], "{settings}");
            assert_eq!(loaded.warnings, [], "{settings}");
        }
    }

    #[test]
    fn the_users_of_one_resp_listener_close_the_others() {
        let loaded = load(&format!("{PLAIN},RESP_SSL://:3 listener.name.resp_ssl.sasl.enabled.mechanisms=PLAIN"));
        let login = RespLogin { is_required: true, users_of: Some("RESP_SSL".to_owned()) };
        assert_eq!(Vec::from_iter(loaded.unwrap().broker.resp_logins.into_values()), [login.clone(), login]);
    }

    #[test]
    fn a_demand_for_certificates_that_listeners_with_users_ignore_gets_a_warning() {
        let warnings = load("listeners=SASL_SSL://:1,RESP_SSL://:2 ssl.client.auth=required").unwrap().warnings;
        assert!(matches!(&warnings[..], [only] if only.name == "ssl.client.auth"), "{warnings:?}");
    }

    #[test]
    fn an_added_listener_joins_those_of_any_source_and_replaces_its_namesake() {
        let added = Endpoint { listener: "RESP".to_owned(), host: "localhost".to_owned(), port: 6379 };
        let check = |variables: &[(&str, &str)], others: &str| {
            let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
            let examination = Examination::with_listener(None, variables, &[], Some(&added), &FilesInMemory(&[]));
            let listeners = examination.into_configuration().unwrap().broker.network.listeners;
            let listeners: Vec<String> = listeners.iter().map(ToString::to_string).collect();
            assert_eq!(listeners.join(","), format!("{others},RESP://localhost:6379"));
        };
        check(&[], "PLAINTEXT://localhost:9092");
        check(&[("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://a:1")], "PLAINTEXT://0.0.0.0:1");
        check(&[("KAFKA_LISTENERS", "PLAINTEXT://:1, resp://:2")], "PLAINTEXT://:1");
    }

    #[test]
    fn a_stream_needs_append_times_of_its_own() {
        let layers = load("log.message.timestamp.type=LogAppendTime").unwrap().layers;
        let resolve = |pairs| TopicSettings::resolve(&layers, &configs(pairs)).map_err(|error| error.to_string());
        assert!(resolve(&[("redis.stream", "true"), (TIMESTAMP_TYPE, "LogAppendTime")]).unwrap().redis_stream);
        assert!(resolve(&[("redis.stream", "true"), (TIMESTAMP_TYPE, "CreateTime")]).is_err());
        assert!(resolve(&[("redis.stream", "true")]).unwrap_err().contains("needs message.timestamp.type"));
    }

    #[test]
    fn a_node_with_a_resp_listener_lets_no_topic_go_back_to_create_times() {
        let go_back = |settings: &str, owner, name: &str, operation| {
            let (layers, current) = (load(settings).unwrap().layers, configs(&[(name, "LogAppendTime")]));
            alter(&layers, owner, &current, &[(name.to_owned(), operation)].into()).map_err(|error| error.to_string())
        };
        for (owner, name) in [(Owner::Topic, TIMESTAMP_TYPE), (Owner::Cluster, "log.message.timestamp.type")] {
            for operation in [Operation::Set("CreateTime".to_owned()), Operation::Delete] {
                assert!(go_back("", owner, name, operation.clone()).is_ok());
                assert!(go_back(PLAIN, owner, name, operation).unwrap_err().contains("with a RESP listener"));
            }
        }
    }
}
