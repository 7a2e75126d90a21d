//! Hints for names that are no settings in the place where they were written: misspelt names, names of the other scope, and retired ones.
//!
//! Most settings of topics have a default among the settings of brokers, often under another name: `retention.ms` and `log.retention.ms`.
//! Either name leads to the other.

use super::prefixed_names::split_listener;
use super::retired::{retired, retired_from_topics};
use super::{NAME_BYTES_MAX, Table};
use crate::error::{Error, Origin};
use crate::spec::Setting;

/// Names of clients' settings that resemble a broker's and are no misspelt ones.
const CLIENT_NAMES: &[&str] = &[
    "compression.level",
    "delivery.timeout.ms",
    "fetch.max.wait.ms",
    "fetch.min.bytes",
    "group.remote.assignor",
    "heartbeat.interval.ms",
    "metadata.max.idle.ms",
    "offset.flush.interval.ms",
    "receive.buffer.bytes",
    "reconnect.backoff.ms",
    "sasl.oauthbearer.header.urlencode",
    "security.protocol",
    "send.buffer.bytes",
    "session.timeout.ms",
    "transaction.timeout.ms",
];

/// Names that other programs have for settings of security, each with Kafka's.
const OTHER_NAMES: &[(&str, &str)] = &[
    ("authorizer.class", "authorizer.class.name"),
    ("ssl.client.authentication", "ssl.client.auth"),
    ("tls.client.auth", "ssl.client.auth"),
];

impl Table {
    pub(crate) fn unknown_broker_setting(&self, name: &str, origin: &Origin) -> Error {
        let of_topics = "it is a setting of topics, given when one is created";
        let hint = match self.topic(name) {
            Some(topic) if topic.synonyms.is_empty() => Some(of_topics.to_owned()),
            _ => self.meant_by(name, origin).map(|meant| format!("did you mean {}?", origin.name_of(meant))),
        };
        Error::UnknownName { name: name.to_owned(), scope: "broker", hint, origin: origin.clone() }
    }

    pub(crate) fn unknown_topic_setting(&self, name: &str) -> Error {
        let hint = if let Some(why) = retired_from_topics(name) {
            Some(why.to_owned())
        } else if self.broker(name).is_some() && self.default_of(name).is_none() {
            Some("it is a setting of brokers, not of topics".to_owned())
        } else {
            let of_brokers = self.topic_settings().flat_map(|topic| topic.synonyms).map(|synonym| synonym.name);
            let known = self.topic_settings().map(|topic| topic.name).chain(of_brokers);
            nearest(name, known, 3).map(|meant| self.topic_name_of(meant))
        };
        Error::UnknownName { name: name.to_owned(), scope: "topic", hint, origin: Origin::Request }
    }

    /// The broker's setting that the unknown name `name` is probably meant for. Variables of other programs resemble settings too, so fewer
    /// typing errors are allowed there than in a file.
    pub(crate) fn meant_by(&self, name: &str, origin: &Origin) -> Option<&'static str> {
        let share = if matches!(origin, Origin::Environment { .. }) { 5 } else { 3 };
        self.resembling(name, share).filter(|_| !CLIENT_NAMES.contains(&name))
    }

    /// [`Table::meant_by`], also behind the prefix of a listener and a mechanism: the right name with its prefix, and the setting.
    pub(crate) fn intended(&self, name: &str, origin: &Origin) -> Option<(String, &'static Setting)> {
        let rest = split_listener(name).map(|(_, rest)| rest);
        let behind_mechanism = rest.and_then(|rest| Some(rest.split_once('.')?.1));
        let meant = |end: &str| {
            let other = OTHER_NAMES.iter().find(|(other, _)| *other == end).map(|(_, kafkas)| *kafkas);
            let meant = other.or_else(|| self.meant_by(end, origin))?;
            Some((strsim::levenshtein(end, meant), format!("{}{meant}", &name[..name.len() - end.len()]), meant))
        };
        let (_, name, meant) = [rest.or(Some(name)), behind_mechanism].into_iter().flatten().filter_map(meant).min()?;
        Some((name, self.broker(meant)?))
    }

    /// True if `name` is no broker's setting, present, former or misspelt: another program reads it.
    pub(crate) fn is_foreign(&self, name: &str, origin: &Origin) -> bool {
        let is_known = self.broker(name).is_some() || self.prefixed_name(name).is_some() || retired(name).is_some();
        !is_known && self.meant_by(name, origin).is_none()
    }

    /// The broker's setting whose name is nearest to `name`, or which gives the default of the topics' setting with the nearest name.
    fn resembling(&self, name: &str, share: usize) -> Option<&'static str> {
        let of_topics = self.topic_settings().filter(|topic| !topic.synonyms.is_empty());
        // These names come from librdkafka, which has many similar ones.
        let of_brokers = self.broker_settings().filter(|setting| !(setting.ours && setting.name.starts_with("ssl.")));
        let known = of_brokers.chain(of_topics).map(|setting| setting.name);
        let found = nearest(name, known, share)?;
        let topic = self.topic(found).filter(|_| self.broker(found).is_none());
        Some(topic.map_or(found, |topic| topic.synonyms[0].name))
    }

    /// The setting of topics that takes its default from the broker's setting `name`, and the factor between their units.
    pub(crate) fn default_of(&self, name: &str) -> Option<(&'static Setting, i64)> {
        self.topic_settings().find_map(|topic| {
            topic.synonyms.iter().find(|synonym| synonym.name == name).map(|synonym| (topic, synonym.factor))
        })
    }

    /// The question for the topics' setting that `name` is or gives the default of.
    fn topic_name_of(&self, name: &str) -> String {
        match self.default_of(name).filter(|_| self.topic(name).is_none()) {
            Some((topic, 1)) => format!("did you mean {}?", topic.name),
            Some((topic, _)) => format!("did you mean {}, in {}?", topic.name, topic.unit().unwrap_or("another unit")),
            None => format!("did you mean {name}?"),
        }
    }
}

/// The name in `known` that is the fewest edits away from `name`, the first if there are several. `None` if the edits are more than one
/// `share`th of the known name's length, which is too many for a typing error.
pub(crate) fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a str>, share: usize) -> Option<&'a str> {
    // A client may send a name of any length, and the comparison takes time for each character.
    let name = Some(name).filter(|name| name.len() <= NAME_BYTES_MAX)?.to_lowercase();
    known
        .map(|candidate| (strsim::levenshtein(&name, candidate), candidate))
        .min_by_key(|(distance, _)| *distance)
        .filter(|(distance, candidate)| *distance * share <= candidate.len())
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hint(error: Error) -> String {
        match error {
            Error::UnknownName { hint, .. } => hint.unwrap_or_default(),
            other => panic!("{other}"),
        }
    }

    fn of_broker(name: &str) -> String {
        hint(Table::new().unknown_broker_setting(name, &Origin::Override))
    }

    fn of_topic(name: &str) -> String {
        hint(Table::new().unknown_topic_setting(name))
    }

    #[test]
    fn a_misspelt_name_has_a_suggestion_and_an_unrelated_one_has_none() {
        assert_eq!(of_broker("log.segment.byte"), "did you mean log.segment.bytes?");
        assert_eq!(of_broker("log.retnetion.ms"), "did you mean log.retention.ms?");
        assert_eq!(of_broker("NUM_PARTITIONS"), "did you mean num.partitions?");
        assert_eq!(of_broker("something.else.altogether"), "");
        assert_eq!(of_broker(""), "");
        assert_eq!(of_topic("segment.byte"), "did you mean segment.bytes?");
    }

    #[test]
    fn a_brokers_name_leads_to_the_topics_name_and_back() {
        assert_eq!(of_topic("log.cleanup.policy"), "did you mean cleanup.policy?");
        assert_eq!(of_topic("log.retention.hours"), "did you mean retention.ms, in milliseconds?");
        assert_eq!(of_topic("log.retention.mss"), "did you mean retention.ms?");
        assert_eq!(of_topic("num.partitions"), "it is a setting of brokers, not of topics");
        assert_eq!(of_broker("retention.ms"), "did you mean log.retention.ms?");
        assert_eq!(of_broker("max.mesage.bytes"), "did you mean message.max.bytes?");
        assert_eq!(of_broker("remote.storage.enable"), "it is a setting of topics, given when one is created");

        let table = Table::new();
        for topic in table.topic_settings() {
            for synonym in topic.synonyms.iter().filter(|synonym| table.topic(synonym.name).is_none()) {
                let meant = of_topic(synonym.name);
                assert!(meant.starts_with(&format!("did you mean {}", topic.name)), "{}: {meant}", synonym.name);
            }
        }
        for topic in table.topic_settings().filter(|topic| table.broker(topic.name).is_none()) {
            let meant = topic.synonyms.first().map(|synonym| format!("did you mean {}?", synonym.name));
            assert!(meant.is_none_or(|meant| meant == of_broker(topic.name)), "{}", topic.name);
        }
    }

    #[test]
    fn a_retired_setting_of_topics_says_what_became_of_it() {
        assert!(of_topic("message.format.version").starts_with("removed in Kafka 4.0"));
    }

    #[test]
    fn few_typing_errors_in_a_variable_are_enough_to_mean_a_setting() {
        let table = Table::new();
        let meant = |name| table.meant_by(name, &Origin::Environment { variable: "".into() });
        assert_eq!(meant("log.retention.m"), Some("log.retention.ms"));
        assert_eq!(meant("listener"), Some("listeners"));
        assert_eq!(meant("retention.ms"), Some("log.retention.ms"));
        for of_clients in [
            "acks",
            "auto.offset.reset",
            "batch.size",
            "bootstrap.servers",
            "broker.list",
            "broker.url",
            "client.id",
            "compression",
            "enable.auto.commit",
            "fetch.max.wait.ms",
            "fetch.min.bytes",
            "group.id",
            "heartbeat.interval.ms",
            "linger.ms",
            "max.poll.records",
            "max.request.size",
            "sasl.mechanism",
            "sasl.password",
            "sasl.username",
            "schema.registry.url",
            "security.protocol",
            "session.timeout.ms",
            "ssl.crl.location",
            "topic",
            "topic.replication.factor",
            "transaction.timeout.ms",
        ] {
            assert_eq!(meant(of_clients), None, "{of_clients}");
        }
    }
}
