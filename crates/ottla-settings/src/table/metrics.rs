//! Metrics and their reporters.

use super::reasons::{NO_JVM, NO_SAMPLES};
use super::settings;
use crate::spec::Setting;

settings! {
    /// The metrics of clients.
    pub struct Metrics {
        /// Maximum size of one push of client metrics (KIP-714), both before and after decompression.
        telemetry_max_bytes: usize = Setting::int("telemetry.max.bytes").default("1048576").at_least(1);
    }

    names {
        /// Java classes that receive metrics.
        _ = Setting::list("metric.reporters").default("org.apache.kafka.common.metrics.JmxReporter").cluster_wide()
            .without_effect(NO_JVM);

        /// Java classes that receive metrics in their older form.
        _ = Setting::list("kafka.metrics.reporters").default("").without_effect(NO_JVM);

        /// Interval at which `kafka.metrics.reporters` read the metrics.
        _ = Setting::int("kafka.metrics.polling.interval.secs").default("10").at_least(1).without_effect(NO_JVM);

        /// Number of samples from which a metric is computed.
        _ = Setting::int("metrics.num.samples").default("2").at_least(1).without_effect(NO_SAMPLES);

        /// Length of a sample.
        _ = Setting::long("metrics.sample.window.ms").default("30000").at_least(1).without_effect(NO_SAMPLES);

        /// Amount of metrics: INFO, DEBUG or TRACE.
        _ = Setting::string("metrics.recording.level").default("INFO").without_effect(NO_SAMPLES);
    }
}
