//! [`BrokerConfig`]: the static and the dynamic settings of this broker.

use std::sync::Arc;

use ottla_settings::{BrokerSettings, Layers, LiveSettings};

use super::Loggers;

/// The settings and log levels of this broker.
#[derive(Clone)]
pub struct BrokerConfig {
    at_startup: Arc<BrokerSettings>,
    live: LiveSettings,
    loggers: Option<Arc<dyn Loggers>>,
}

impl BrokerConfig {
    /// `loggers` is `None` if the broker may not change the log levels of its process.
    pub fn new(at_startup: Arc<BrokerSettings>, live: LiveSettings, loggers: Option<Arc<dyn Loggers>>) -> BrokerConfig {
        BrokerConfig { at_startup, live, loggers }
    }

    /// The settings at startup. Those that can be altered must be read from [`BrokerConfig::live`].
    #[inline]
    pub fn at_startup(&self) -> &BrokerSettings {
        &self.at_startup
    }

    /// The settings that are in effect now.
    pub fn live(&self) -> &LiveSettings {
        &self.live
    }

    /// The layers that the settings in effect come from.
    pub fn layers(&self) -> Arc<Layers> {
        self.live.layers()
    }

    /// The log levels of the process.
    pub fn loggers(&self) -> Option<&dyn Loggers> {
        self.loggers.as_deref()
    }

    /// `num.partitions`.
    pub fn default_partitions(&self) -> usize {
        usize::try_from(self.live.get().topics.num_partitions).unwrap_or(1)
    }
}
