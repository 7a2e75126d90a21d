//! [`Link`]: the parts that the fetchers of one mirror share on a broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::memory;
use ottla_client::ClusterClient;
use ottla_metadata::{CopyReport, Mirror, ReportCopies};
use ottla_net::timer::{self, Instant};
use ottla_net::transport::Endpoint;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::quota::Pace;
use crate::context::Context;

/// The most bytes in the responses of all fetchers together, and the bounds on the share of each.
const RESPONSES_BYTES_MAX: usize = 48 << 20;
const RESPONSE_BYTES_MIN: usize = 1 << 20;
pub(super) const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// The time for which a report waits for the controller.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The most reports in one request to the controller.
const REPORTS_MAX: usize = 1000;

/// A mirror, and this broker's client of its source.
pub(super) struct Link {
    pub(super) context: Arc<Context>,
    pub(super) mirror: Arc<Mirror>,
    pub(super) source: ClusterClient,
    /// The time by which the rate limit allows all that was fetched so far.
    paid_until: Mutex<Instant>,
    /// See [`Pace`].
    turns: Mutex<BTreeMap<Endpoint, Arc<Semaphore>>>,
}

impl Link {
    pub(super) fn new(context: Arc<Context>, mirror: Arc<Mirror>, source: ClusterClient) -> Link {
        Link { context, mirror, source, paid_until: Mutex::new(timer::now()), turns: Mutex::default() }
    }

    /// The pace of a new fetcher from `broker`.
    pub(super) fn pace(&self, broker: &Endpoint) -> Pace {
        Pace::new(self.turns.lock().entry(broker.clone()).or_insert_with(|| Arc::new(Semaphore::new(1))).clone())
    }

    /// The size of a response, if so many `fetchers` are at work. Under a rate limit they get a second's worth together.
    pub(super) fn response_bytes_max(&self, fetchers: usize) -> usize {
        let share = (memory::scaled(RESPONSES_BYTES_MAX) / fetchers).clamp(RESPONSE_BYTES_MIN, RESPONSE_BYTES_MAX);
        let rate = self.mirror.spec.rate_max.and_then(|rate| usize::try_from(rate).ok());
        rate.map_or(share, |rate| rate.div_ceil(fetchers).min(share))
    }

    /// Counts `bytes` against the rate limit, and returns the time from which their fetcher may go on.
    pub(super) fn throttle(&self, bytes: usize) -> Instant {
        let now = timer::now();
        let Some(rate) = self.mirror.spec.rate_max.filter(|_| bytes > 0) else { return now };
        let mut paid_until = self.paid_until.lock();
        *paid_until = now.max(*paid_until) + Duration::from_secs_f64(bytes as f64 / rate as f64);
        *paid_until
    }

    /// See [`report`].
    pub(super) async fn report(&self, reports: Vec<CopyReport>) {
        report(&self.context, reports).await;
    }
}

/// Sends `reports` to the controller. The caller reads the outcome from the image, and repeats those that had none.
pub(super) async fn report(context: &Context, reports: Vec<CopyReport>) {
    for part in reports.chunks(REPORTS_MAX) {
        let request = ReportCopies { reports: part.to_vec() };
        if let Err(failure) = context.controller.decide(request, REPORT_TIMEOUT).await {
            tracing::debug!(error = ?failure.code, "failed to report mirrored partitions to the controller");
            return;
        }
    }
}
