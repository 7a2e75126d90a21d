//! Client quotas as the metadata has them (KIP-546): their kinds, and the entities that they are set for. Brokers enforce them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The quotas of each entity that has any.
pub type ClientQuotas = Arc<BTreeMap<QuotaEntity, BTreeMap<QuotaKind, QuotaValue>>>;

/// The clients that a quota is set for: a user, a client id, both, or an address alone.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QuotaEntity {
    /// The name of the principal.
    pub user: Option<EntityName>,
    /// The `client.id`.
    pub client_id: Option<EntityName>,
    /// The IP address, in its canonical form.
    pub ip: Option<EntityName>,
}

/// One part of a [`QuotaEntity`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EntityName {
    /// Every name that has no quota of its own, each by itself.
    Default,
    /// This name.
    Named(String),
}

impl QuotaEntity {
    /// The parts that the entity has, each with Kafka's name of its type.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &EntityName)> {
        let parts = [("user", &self.user), ("client-id", &self.client_id), ("ip", &self.ip)];
        parts.into_iter().filter_map(|(entity_type, name)| Some((entity_type, name.as_ref()?)))
    }

    /// Returns true if the entity can have a quota of `kind`.
    pub fn can_have(&self, kind: QuotaKind) -> bool {
        self.ip.is_some() == (kind == QuotaKind::ConnectionCreationRate)
    }

    /// The part whose type Kafka calls `entity_type`; `None` if there is no such type.
    pub fn part_mut(&mut self, entity_type: &str) -> Option<&mut Option<EntityName>> {
        match entity_type {
            "user" => Some(&mut self.user),
            "client-id" => Some(&mut self.client_id),
            "ip" => Some(&mut self.ip),
            _ => None,
        }
    }
}

/// Writes `user=alice,client-id=<default>`.
impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (entity_type, name)) in self.parts().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            write!(f, "{separator}{entity_type}={}", name.get().unwrap_or("<default>"))?;
        }
        Ok(())
    }
}

impl EntityName {
    /// `name`, or the default for `None`, as Kafka's messages have it.
    pub fn new(name: Option<&str>) -> EntityName {
        name.map_or(EntityName::Default, |name| EntityName::Named(name.to_owned()))
    }

    /// The name; `None` for the default.
    pub fn get(&self) -> Option<&str> {
        match self {
            EntityName::Default => None,
            EntityName::Named(name) => Some(name),
        }
    }
}

/// The resource that a quota limits on each broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum QuotaKind {
    /// Bytes of Produce requests per second (KIP-13).
    ProducerByteRate,
    /// Bytes of Fetch responses per second (KIP-13).
    ConsumerByteRate,
    /// Percent of one thread's time (KIP-124).
    RequestPercentage,
    /// Partitions that are created or deleted per second (KIP-599).
    ControllerMutationRate,
    /// New connections per second (KIP-612). It is the only quota of an address, and only addresses have it.
    ConnectionCreationRate,
}

impl QuotaKind {
    /// All kinds, in the order of their declaration.
    pub const ALL: [QuotaKind; 5] = [
        QuotaKind::ProducerByteRate,
        QuotaKind::ConsumerByteRate,
        QuotaKind::RequestPercentage,
        QuotaKind::ControllerMutationRate,
        QuotaKind::ConnectionCreationRate,
    ];

    /// The kind that Kafka calls `name`.
    pub fn by_name(name: &str) -> Option<QuotaKind> {
        QuotaKind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            QuotaKind::ProducerByteRate => "producer_byte_rate",
            QuotaKind::ConsumerByteRate => "consumer_byte_rate",
            QuotaKind::RequestPercentage => "request_percentage",
            QuotaKind::ControllerMutationRate => "controller_mutation_rate",
            QuotaKind::ConnectionCreationRate => "connection_creation_rate",
        }
    }
}

/// The value of a quota: a floating-point number, kept as its bits so that it is compared and sent exactly.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaValue(pub(crate) u64);

impl QuotaValue {
    /// Wraps `value`.
    pub fn new(value: f64) -> QuotaValue {
        QuotaValue(value.to_bits())
    }

    /// The number.
    pub fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl fmt::Debug for QuotaValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}
