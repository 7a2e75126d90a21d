//! [`alter`]: the dynamic configs that result from a client's changes, checked.
//!
//! Only what the changes bring is checked, so that a config of a newer version, or a contradiction that has come with other defaults, does
//! not stand in the way of every change. Source: Kafka `ConfigurationControlManager`, `DynamicBrokerConfig.validateConfigs`.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::BrokerSettings;
use crate::error::{Error, Origin};
use crate::layers::{Layers, View, invalid};
use crate::providers::PROVIDERS;
use crate::rules::{Values, broker_conflicts, broker_consequences, topic_conflicts, topic_consequences};
use crate::spec::{Kind, Setting, Update};
use crate::table::reasons::NO_SUCH_SETTING;
use crate::table::{GROUP, NAME_BYTES_MAX, SUBSCRIPTION};
use crate::{group, resp, subscription, topic};

/// The longest value: early versions of DescribeConfigs cannot carry more.
const VALUE_BYTES_MAX: usize = i16::MAX as usize;

/// The most configs of one owner. Brokers take names that no table has.
const CONFIGS_MAX: usize = 500;

type Configs = BTreeMap<String, String>;

/// The kinds of things that have dynamic configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// A topic.
    Topic,
    /// This broker.
    Broker,
    /// All brokers.
    Cluster,
    /// A group.
    Group,
    /// A subscription to clients' metrics.
    Subscription,
}

/// A change of one setting (KIP-339).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Gives it a value.
    Set(String),
    /// Takes its value away, so that a weaker layer counts.
    Delete,
    /// Adds the elements that a list does not have yet.
    Append(String),
    /// Removes elements from a list.
    Subtract(String),
}

/// The result of [`alter`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alteration {
    /// The new value of each config that changes; `None` removes it.
    pub changes: BTreeMap<String, Option<String>>,
    /// The changes for the log, without secrets.
    pub summary: String,
    /// Sentences about new values that have no effect, or another one than their operator may expect.
    pub warnings: Vec<String>,
}

/// Applies `operations` to the `current` configs of an owner. Errors: the first name, value or contradiction that is not allowed.
pub fn alter(
    layers: &Layers,
    owner: Owner,
    current: &Configs,
    operations: &BTreeMap<String, Operation>,
) -> Result<Alteration, Error> {
    let (mut altered, mut changes) = (current.clone(), BTreeMap::new());
    for (name, operation) in operations {
        let value = owner.new_value(layers, current, name, operation)?;
        if value.as_ref() == current.get(name) {
            continue;
        }
        if let Some(text) = &value {
            altered.insert(name.clone(), text.clone());
            check_size(text, altered.len())?;
            owner.check(layers, name, text)?;
        } else {
            altered.remove(name);
        }
        changes.insert(name.clone(), value);
    }
    if let Some(conflict) = brought(current, &altered, |configs| owner.conflicts(layers, configs)).into_iter().next() {
        return Err(conflict);
    }
    if let Some(conflict) = owner.id_conflict(layers, current, &altered) {
        return Err(Error::Conflict(conflict));
    }
    let mut warnings = brought(current, &altered, |configs| owner.consequences(layers, configs));
    warnings.extend(changes.iter().filter_map(|(name, value)| {
        Some(format!("{name} has no effect: {}", owner.without_effect(layers, name, value.as_ref()?)?))
    }));
    let show = |(name, value): (&String, &Option<String>)| match &operations[name] {
        // The whole list would hide what is new.
        Operation::Append(elements) => owner.show(layers, name, "+=", Some(elements)),
        _ => owner.show(layers, name, "=", value.as_deref()),
    };
    let summary = Vec::from_iter(changes.iter().map(show));
    Ok(Alteration { changes, summary: summary.join(", "), warnings })
}

/// The findings about `altered` that there were not about `current`.
fn brought<T: PartialEq>(current: &Configs, altered: &Configs, find: impl Fn(&Configs) -> Vec<T>) -> Vec<T> {
    let known = find(current);
    find(altered).into_iter().filter(|finding| !known.contains(finding)).collect()
}

fn check_size(text: &str, configs: usize) -> Result<(), Error> {
    let exceeded = if text.len() > VALUE_BYTES_MAX {
        format!("the maximum value size of {VALUE_BYTES_MAX} bytes")
    } else if configs > CONFIGS_MAX {
        format!("the maximum of {CONFIGS_MAX} configs")
    } else {
        return Ok(());
    };
    Err(Error::Conflict(format!("The configuration value cannot be added because it exceeds {exceeded}.")))
}

fn elements(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|element| !element.is_empty())
}

impl Owner {
    fn setting(self, layers: &Layers, name: &str) -> Option<&'static Setting> {
        match self {
            Owner::Topic => layers.table.topic(name),
            Owner::Broker | Owner::Cluster => layers.table.broker_or_prefixed(name),
            Owner::Group => GROUP.find(name),
            Owner::Subscription => SUBSCRIPTION.find(name),
        }
    }

    fn new_value(
        self,
        layers: &Layers,
        current: &Configs,
        name: &str,
        operation: &Operation,
    ) -> Result<Option<String>, Error> {
        Ok(match operation {
            Operation::Set(text) => Some(text.clone()),
            Operation::Delete => None,
            Operation::Append(more) => {
                let (list, mut seen) = (self.list(layers, current, name, "APPEND")?, BTreeSet::new());
                let all = elements(&list).chain(elements(more)).filter(|element| seen.insert(*element));
                Some(all.collect::<Vec<_>>().join(","))
            }
            Operation::Subtract(unwanted) => {
                let list = self.list(layers, current, name, "SUBTRACT")?;
                let unwanted: BTreeSet<_> = elements(unwanted).collect();
                Some(elements(&list).filter(|element| !unwanted.contains(element)).collect::<Vec<_>>().join(","))
            }
        })
    }

    /// The list that is in effect for the owner. Kafka begins with the built-in default instead, so that appending `compact` to a topic
    /// that inherits `compact` starts to delete its records.
    fn list(self, layers: &Layers, current: &Configs, name: &str, verb: &str) -> Result<String, Error> {
        let Some(setting) = self.setting(layers, name).filter(|setting| setting.kind == Kind::List) else {
            return Err(Error::Conflict(format!("Can't {verb} to key {name} because its type is not LIST.")));
        };
        match current.get(name) {
            Some(own) => Ok(own.clone()),
            None => Ok(View::of_broker(&self.layers_with(layers, current)).value(setting)?.text().unwrap_or_default()),
        }
    }

    /// The layers of a broker if the owner had `configs`. Those of all brokers must also suit a broker that has none of its own.
    fn layers_with(self, layers: &Layers, configs: &Configs) -> Layers {
        match self {
            Owner::Cluster => layers.with_dynamic(configs, &Configs::new()),
            Owner::Broker => layers.with_broker_configs(configs),
            Owner::Topic | Owner::Group | Owner::Subscription => layers.clone(),
        }
    }

    fn check(self, layers: &Layers, name: &str, text: &str) -> Result<(), Error> {
        match self {
            Owner::Topic => topic::check(layers, name, text),
            Owner::Broker | Owner::Cluster => self.check_of_brokers(layers, name, text),
            Owner::Group => group::check(layers, name, text),
            Owner::Subscription => subscription::check(name, text),
        }
    }

    fn check_of_brokers(self, layers: &Layers, name: &str, text: &str) -> Result<(), Error> {
        let (table, refused) = (&layers.table, |error: Error| Error::Refused(error.to_string()));
        let setting = self.setting(layers, name);
        // As in a properties file, a name that resembles no setting is taken to be a plug-in's.
        let is_of_plug_in = || table.prefixed_name(name).is_some() || table.is_foreign(name, &Origin::Request);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || (setting.is_none() && !is_of_plug_in()) {
            return Err(refused(table.unknown_broker_setting(name, &Origin::Request)));
        }
        let Some(setting) = setting else { return Ok(()) };
        self.check_level(layers, name, setting)?;
        table.check(setting, text).map_err(|allowed| refused(invalid(name, setting, text, allowed, Origin::Request)))
    }

    /// Checks that a broker's setting can be altered for this owner.
    fn check_level(self, layers: &Layers, name: &str, setting: &Setting) -> Result<(), Error> {
        let shared = "it is a cluster-wide config: set it for all brokers";
        let read_only =
            |why: &str| Err(Error::Refused(format!("Cannot update these configs dynamically: [{name}] ({why})")));
        match (self, setting.update) {
            (Owner::Cluster, _) if setting.is_shared || setting.is_uniform => Ok(()),
            (_, Update::ReadOnly) if setting.is_shared => read_only(shared),
            _ if setting.is_shared || setting.is_uniform => {
                Err(Error::Conflict(format!("Broker-level {name} cannot be altered ({shared})")))
            }
            (_, Update::ReadOnly) => match layers.table.default_of(name) {
                Some((of_topics, _)) => {
                    read_only(&format!("it is read only at startup: set {}", of_topics.synonyms[0].name))
                }
                None => read_only("it is read only at startup: change the node's configuration, and restart it"),
            },
            // The hidden ones are the rates of throttles, which Kafka takes for all brokers too.
            (Owner::Cluster, Update::PerBroker) if !setting.hidden => Err(Error::Refused(format!(
                "Cannot update these configs at default cluster level, broker id must be specified: [{name}]"
            ))),
            _ => Ok(()),
        }
    }

    fn conflicts(self, layers: &Layers, configs: &Configs) -> Vec<Error> {
        match self {
            Owner::Topic => topic_conflicts(layers, configs).into_iter().map(Error::Conflict).collect(),
            Owner::Group => group::conflicts(layers, configs).into_iter().map(Error::Conflict).collect(),
            Owner::Subscription => Vec::new(),
            Owner::Broker | Owner::Cluster => {
                let layers = self.layers_with(layers, configs);
                match BrokerSettings::read(&layers) {
                    Ok(broker) => {
                        broker_conflicts(&broker, &layers).into_iter().map(|it| Error::Refused(it.message)).collect()
                    }
                    Err(error) => vec![error],
                }
            }
        }
    }

    /// The reason why the change would break the order of stream IDs, in the topic or in those that take their defaults from the owner.
    fn id_conflict(self, layers: &Layers, current: &Configs, altered: &Configs) -> Option<String> {
        match self {
            Owner::Topic => {
                resp::id_conflict(layers, Values::of_topic(layers, current), Values::of_topic(layers, altered))
            }
            Owner::Broker | Owner::Cluster => {
                let (before, after) = (self.layers_with(layers, current), self.layers_with(layers, altered));
                let none = Configs::new();
                resp::id_conflict(layers, Values::of_topic(&before, &none), Values::of_topic(&after, &none))
            }
            Owner::Group | Owner::Subscription => None,
        }
    }

    fn consequences(self, layers: &Layers, configs: &Configs) -> Vec<String> {
        let warnings = match self {
            Owner::Topic => topic_consequences(layers, configs),
            Owner::Broker | Owner::Cluster => broker_consequences(&self.layers_with(layers, configs)),
            Owner::Group | Owner::Subscription => Vec::new(),
        };
        warnings.iter().map(ToString::to_string).collect()
    }

    /// The reason why altering the owner's setting of this name to `text` has no effect; `None` if it has one.
    pub fn without_effect(self, layers: &Layers, name: &str, text: &str) -> Option<&'static str> {
        // The controller reads this one from the metadata.
        if name == "cordoned.log.dirs" && matches!(text.trim(), "*" | "") {
            return None;
        }
        if name.starts_with(PROVIDERS) {
            return Some("config providers resolve only a node's static configuration");
        }
        if self.setting(layers, name).is_some_and(|setting| setting.name.starts_with("sasl.")) {
            return Some("SASL settings are read from the node's static configuration at startup");
        }
        match self.setting(layers, name).filter(|setting| setting.name == name) {
            Some(setting) => setting.without_effect,
            None => layers.table.prefixed_name(name).map_or(Some(NO_SUCH_SETTING), |prefixed| prefixed.why),
        }
    }

    fn show(self, layers: &Layers, name: &str, operator: &str, value: Option<&str>) -> String {
        match value {
            None => format!("{name} deleted"),
            Some(_) if self.setting(layers, name).is_none_or(Setting::is_sensitive) => {
                format!("{name}{operator}[hidden]")
            }
            Some(text) => format!("{name}{operator}{text}"),
        }
    }
}
