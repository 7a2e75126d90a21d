//! The throughput and the latency of the cluster over the last hours.

use std::collections::BTreeMap;

use ottla_protocol::report::ReportRequest;
use schemars::JsonSchema;
use serde::Serialize;

use super::{Listing, Rates};
use crate::admin::Gathered;
use crate::{Admin, Result};

/// The traffic of the cluster in an interval of ten seconds.
#[derive(Clone, Copy, Debug, Default, Serialize, JsonSchema)]
pub struct Sample {
    /// The end of the interval, in milliseconds since 1970.
    pub timestamp: i64,
    /// The sums over all brokers.
    #[serde(flatten)]
    pub rates: Rates,
    /// The median duration of Produce requests on the slowest broker.
    pub produce_p50_ms: Option<f32>,
    /// The 99th percentile of the duration of Produce requests on the slowest broker.
    pub produce_p99_ms: Option<f32>,
}

impl Admin {
    /// Fetches the samples that brokers keep in memory, oldest first. A broker that restarts loses its share of them.
    pub async fn traffic_history(&self) -> Result<Listing<Sample>> {
        let Gathered { results, unresponsive } =
            self.reports(ReportRequest { history: true, ..Default::default() }).await?;
        let worse = |one: Option<f32>, other: Option<f32>| one.into_iter().chain(other).reduce(f32::max);
        let mut samples = BTreeMap::new();
        for part in results.into_iter().flat_map(|(_, report)| report.history) {
            let sample = samples.entry(part.at).or_insert(Sample { timestamp: part.at, ..Sample::default() });
            let (p50, p99) = part.produce_ms.unzip();
            sample.rates.add(part.rates);
            sample.produce_p50_ms = worse(sample.produce_p50_ms, p50);
            sample.produce_p99_ms = worse(sample.produce_p99_ms, p99);
        }
        Ok(Listing { items: samples.into_values().collect(), unresponsive })
    }
}
