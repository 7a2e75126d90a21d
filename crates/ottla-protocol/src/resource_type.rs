//! [`ResourceType`]: the kinds of things that have settings.

/// The type of a resource in the APIs for settings. Source: Kafka `ConfigResource.Type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum ResourceType {
    /// A topic.
    Topic = 2,
    /// A broker by its id, or all brokers by the empty name.
    Broker = 4,
    /// The loggers of a broker.
    BrokerLogger = 8,
    /// A subscription to clients' metrics.
    ClientMetrics = 16,
    /// A group.
    Group = 32,
}

impl ResourceType {
    /// All types, in the order in which Kafka lists resources.
    pub const ALL: [ResourceType; 5] =
        [Self::Group, Self::ClientMetrics, Self::BrokerLogger, Self::Broker, Self::Topic];

    /// The type that has this number in messages.
    pub fn of(code: i8) -> Option<ResourceType> {
        ResourceType::ALL.into_iter().find(|known| known.code() == code)
    }

    /// The type's number in messages.
    pub const fn code(self) -> i8 {
        self as i8
    }
}
