//! [`Setting`]: one entry of the table.
//!
//! Built by `const fn`s so that an entry reads as one sentence:
//! `Setting::int("num.partitions").default("1").at_least(1)`.

use crate::value::Value;

/// The type of a setting, as DescribeConfigs names it (`ConfigDef.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`, in any case.
    Boolean,
    /// A whole number of 16 bits.
    Short,
    /// A whole number of 32 bits.
    Int,
    /// A whole number of 64 bits.
    Long,
    /// A decimal number.
    Double,
    /// Text, blanks around it dropped.
    String,
    /// Texts separated by commas, blanks around each dropped; empty text is the empty list.
    List,
    /// The name of a Java class: known, and never loaded.
    Class,
    /// Text that is never shown again.
    Password,
}

/// The values that a setting takes, within its [`Kind`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Allowed {
    Anything,
    /// Whole numbers in `min..=max`.
    Whole {
        min: i64,
        max: i64,
    },
    /// Whole numbers in `min..=max`, and `other`, which Kafka reads as "the codec's own".
    WholeOr {
        min: i64,
        max: i64,
        other: i64,
    },
    /// Decimal numbers in `min..=max`.
    Decimal {
        min: f64,
        max: f64,
    },
    /// One of these texts; in a list, each element is.
    OneOf(&'static [&'static str]),
    /// One of these texts, in any case.
    OneOfAnyCase(&'static [&'static str]),
    /// Any text or list but the empty one.
    NonEmpty,
    /// `*`, or partitions with one of their replicas each, as `partition:broker`.
    ThrottledReplicas,
}

/// The level at which a value can be changed while brokers run, if it can (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Update {
    ReadOnly,
    PerBroker,
    ClusterWide,
}

/// The owner of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Broker,
    Topic,
    Group,
    Subscription,
}

/// A broker setting that gives another setting its value while that one is not set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Synonym {
    pub(crate) name: &'static str,
    /// The factor that converts the synonym's value to the unit of the other setting: 3,600,000 from hours to
    /// milliseconds.
    pub(crate) factor: i64,
}

pub(crate) const fn same(name: &'static str) -> Synonym {
    Synonym { name, factor: 1 }
}

pub(crate) const fn minutes(name: &'static str) -> Synonym {
    Synonym { name, factor: 60_000 }
}

pub(crate) const fn hours(name: &'static str) -> Synonym {
    Synonym { name, factor: 3_600_000 }
}

/// A default that differs from Kafka's, with the reason.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deviation {
    /// Kafka's default; `None` if Kafka has none or demands a value.
    pub(crate) kafka: Option<&'static str>,
    pub(crate) why: &'static str,
}

/// One entry of the table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    /// The default in the syntax of a properties file; `None` is Kafka's null.
    pub(crate) default: Option<&'static str>,
    pub(crate) allowed: Allowed,
    pub(crate) scope: Scope,
    pub(crate) update: Update,
    /// True if the controller decides by the setting, so that it has one value in a cluster. It can be altered for all brokers, whatever
    /// `update` says, and never for one.
    pub(crate) is_shared: bool,
    /// True if any broker may be the one that applies the setting, so that it cannot be altered for one.
    pub(crate) is_uniform: bool,
    /// True if the setting is state of the cluster, which only the metadata can hold. A node's configuration must not
    /// have it.
    pub(crate) is_dynamic_only: bool,
    /// The settings that give this one its value while it is not set, strongest first. A topic setting lists the
    /// broker settings that give its default.
    pub(crate) synonyms: &'static [Synonym],
    pub(crate) deviation: Option<Deviation>,
    /// True if the setting is Ottla's own and unknown to Kafka.
    pub(crate) ours: bool,
    /// True if Kafka accepts the setting but DescribeConfigs does not list it, as for settings of Kafka's own tests and
    /// of plug-ins.
    pub(crate) hidden: bool,
    /// The reason why the setting is accepted but has no effect; `None` if it has one.
    pub(crate) without_effect: Option<&'static str>,
    pub(crate) documentation: &'static str,
    /// Checks that a value accepted by `kind` and `allowed` also fits the Rust type of the field that reads it. The error
    /// says what is allowed.
    pub(crate) fits: fn(&Value) -> Result<(), String>,
}

impl Setting {
    const fn new(name: &'static str, kind: Kind) -> Setting {
        Setting {
            name,
            kind,
            default: None,
            allowed: Allowed::Anything,
            scope: Scope::Broker,
            update: Update::ReadOnly,
            is_shared: false,
            is_uniform: false,
            is_dynamic_only: false,
            synonyms: &[],
            deviation: None,
            ours: false,
            hidden: false,
            without_effect: None,
            documentation: "",
            fits: |_| Ok(()),
        }
    }

    pub(crate) const fn boolean(name: &'static str) -> Setting {
        Setting::new(name, Kind::Boolean)
    }

    pub(crate) const fn short(name: &'static str) -> Setting {
        Setting::new(name, Kind::Short)
    }

    pub(crate) const fn int(name: &'static str) -> Setting {
        Setting::new(name, Kind::Int)
    }

    pub(crate) const fn long(name: &'static str) -> Setting {
        Setting::new(name, Kind::Long)
    }

    pub(crate) const fn double(name: &'static str) -> Setting {
        Setting::new(name, Kind::Double)
    }

    pub(crate) const fn string(name: &'static str) -> Setting {
        Setting::new(name, Kind::String)
    }

    pub(crate) const fn list(name: &'static str) -> Setting {
        Setting::new(name, Kind::List)
    }

    pub(crate) const fn class(name: &'static str) -> Setting {
        Setting::new(name, Kind::Class)
    }

    pub(crate) const fn password(name: &'static str) -> Setting {
        Setting::new(name, Kind::Password)
    }

    pub(crate) const fn default(self, text: &'static str) -> Setting {
        Setting { default: Some(text), ..self }
    }

    /// Records Kafka's default (`None`: Kafka has none) and the reason why ours differs.
    pub(crate) const fn kafka_has(self, kafka: Option<&'static str>, why: &'static str) -> Setting {
        Setting { deviation: Some(Deviation { kafka, why }), ..self }
    }

    pub(crate) const fn at_least(self, min: i64) -> Setting {
        Setting { allowed: Allowed::Whole { min, max: i64::MAX }, ..self }
    }

    pub(crate) const fn between(self, min: i64, max: i64) -> Setting {
        Setting { allowed: Allowed::Whole { min, max }, ..self }
    }

    pub(crate) const fn between_or(self, min: i64, max: i64, other: i64) -> Setting {
        Setting { allowed: Allowed::WholeOr { min, max, other }, ..self }
    }

    pub(crate) const fn between_decimals(self, min: f64, max: f64) -> Setting {
        Setting { allowed: Allowed::Decimal { min, max }, ..self }
    }

    pub(crate) const fn one_of(self, texts: &'static [&'static str]) -> Setting {
        Setting { allowed: Allowed::OneOf(texts), ..self }
    }

    pub(crate) const fn one_of_any_case(self, texts: &'static [&'static str]) -> Setting {
        Setting { allowed: Allowed::OneOfAnyCase(texts), ..self }
    }

    pub(crate) const fn non_empty(self) -> Setting {
        Setting { allowed: Allowed::NonEmpty, ..self }
    }

    pub(crate) const fn throttled_replicas(self) -> Setting {
        Setting { allowed: Allowed::ThrottledReplicas, ..self }
    }

    pub(crate) const fn cluster_wide(self) -> Setting {
        Setting { update: Update::ClusterWide, ..self }
    }

    pub(crate) const fn per_broker(self) -> Setting {
        Setting { update: Update::PerBroker, ..self }
    }

    pub(crate) const fn shared(self) -> Setting {
        Setting { is_shared: true, ..self }
    }

    pub(crate) const fn uniform(self) -> Setting {
        Setting { is_uniform: true, ..self.cluster_wide() }
    }

    pub(crate) const fn dynamic_only(self) -> Setting {
        Setting { is_dynamic_only: true, ..self.cluster_wide().shared() }
    }

    /// Makes this a group's setting whose default comes from these broker settings.
    pub(crate) const fn of_group(self, synonyms: &'static [Synonym]) -> Setting {
        Setting { scope: Scope::Group, synonyms, ..self }
    }

    pub(crate) const fn of_subscription(self) -> Setting {
        Setting { scope: Scope::Subscription, ..self }
    }

    /// Makes this a topic setting whose default comes from these broker settings.
    pub(crate) const fn of_topic(self, synonyms: &'static [Synonym]) -> Setting {
        Setting { scope: Scope::Topic, synonyms, ..self }
    }

    /// Adds the broker settings that give the value while this one is not set.
    pub(crate) const fn or(self, synonyms: &'static [Synonym]) -> Setting {
        Setting { synonyms, ..self }
    }

    pub(crate) const fn ours(self) -> Setting {
        Setting { ours: true, ..self }
    }

    pub(crate) const fn hidden(self) -> Setting {
        Setting { hidden: true, ..self }
    }

    pub(crate) const fn without_effect(self, why: &'static str) -> Setting {
        Setting { without_effect: Some(why), ..self }
    }

    pub(crate) const fn documented(self, documentation: &'static str) -> Setting {
        Setting { documentation, ..self }
    }

    pub(crate) const fn fitting(self, fits: fn(&Value) -> Result<(), String>) -> Setting {
        Setting { fits, ..self }
    }

    /// True if the value is a secret, which is read but never shown.
    pub(crate) const fn is_sensitive(&self) -> bool {
        matches!(self.kind, Kind::Password)
    }

    /// The unit of the values, taken from the last part of the name as Kafka's naming has it.
    pub(crate) fn unit(&self) -> Option<&'static str> {
        match self.name.rsplit('.').next() {
            Some("ms") => Some("milliseconds"),
            Some("seconds" | "secs") => Some("seconds"),
            Some("minutes") => Some("minutes"),
            Some("hours") => Some("hours"),
            Some("bytes") => Some("bytes"),
            _ => None,
        }
    }
}
