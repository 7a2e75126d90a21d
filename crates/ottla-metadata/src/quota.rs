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
