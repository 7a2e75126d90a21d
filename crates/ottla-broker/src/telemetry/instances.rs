//! [`Instances`]: the clients that take part in telemetry. Each makes one request in its interval, and its first push
//! may follow at once. Source: Kafka `ClientMetricsInstance`.
//!
//! A client for which there is no space is answered like a new one each time, and its metrics are dropped.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Uuid, memory};
use ottla_net::timer::Instant;
use ottla_protocol::ErrorCode;

use super::Report;
use super::subscriptions::Terms;

const INSTANCES_MAX: usize = 10_000;

/// The memory of all reports.
const BYTES_MAX: usize = 32 << 20;

/// A client is forgotten after three of its intervals, but not before this time, in which its last report is scraped.
const KEPT_MIN: Duration = Duration::from_secs(60);

/// The clients that have made a request lately.
#[derive(Default)]
pub struct Instances {
    by_id: BTreeMap<Uuid, Instance>,
    bytes: usize,
    dropped_values: u64,
    swept_at: Option<Instant>,
}

struct Instance {
    subscription_id: i32,
    step: Step,
    expires_at: Instant,
    report: Option<Arc<Report>>,
}

/// The last accepted request of a client under its present terms.
#[derive(Clone, Copy)]
enum Step {
    None,
    Subscribed(Instant),
    Pushed(Instant),
    Terminated,
}

impl Instances {
    /// Notes that a client asks for its terms. Errors: THROTTLING_QUOTA_EXCEEDED if it does so too early.
    pub fn on_subscribe(&mut self, terms: &Terms, now: Instant) -> Result<(), ErrorCode> {
        let Some(instance) = self.find_or_add(terms, now) else { return Ok(()) };
        instance.step = match instance.step {
            Step::Subscribed(at) | Step::Pushed(at) if now - at < terms.interval => {
                return Err(ErrorCode::ThrottlingQuotaExceeded);
            }
            _ => Step::Subscribed(now),
        };
        Ok(())
    }

    /// Notes a push. Errors: THROTTLING_QUOTA_EXCEEDED if it is too early and not the last; INVALID_REQUEST after the
    /// last.
    pub fn on_push(&mut self, terms: &Terms, is_last: bool, now: Instant) -> Result<(), ErrorCode> {
        let Some(instance) = self.find_or_add(terms, now) else { return Ok(()) };
        instance.step = match instance.step {
            Step::Terminated => return Err(ErrorCode::InvalidRequest),
            _ if is_last => Step::Terminated,
            Step::Pushed(at) if now - at < terms.interval => return Err(ErrorCode::ThrottlingQuotaExceeded),
            _ => Step::Pushed(now),
        };
        if is_last {
            instance.expires_at = now + KEPT_MIN;
        }
        Ok(())
    }

    /// Lets a client that has pushed on other terms than its own ask for them at once.
    pub fn on_wrong_terms(&mut self, instance_id: Uuid) {
        self.by_id.entry(instance_id).and_modify(|instance| instance.step = Step::None);
    }

    /// Replaces the report of a client. If there is no space for it, the client has none.
    pub fn store(&mut self, report: Report) {
        self.dropped_values += report.dropped_values;
        if let Some(instance) = self.by_id.get_mut(&report.instance_id) {
            self.bytes -= instance.report.take().map_or(0, |earlier| earlier.bytes);
            if self.bytes + report.bytes <= memory::scaled(BYTES_MAX) {
                self.bytes += report.bytes;
                instance.report = Some(Arc::new(report));
                return;
            }
        }
        self.dropped_values += report.values.len() as u64;
    }

    pub(super) fn report_of(&self, instance_id: Uuid) -> Option<Arc<Report>> {
        self.by_id.get(&instance_id)?.report.clone()
    }

    pub(super) fn reports(&mut self, now: Instant) -> Vec<Arc<Report>> {
        self.sweep(now);
        self.by_id.values().filter_map(|instance| instance.report.clone()).collect()
    }

    pub(super) fn dropped_values(&self) -> u64 {
        self.dropped_values
    }

    fn find_or_add(&mut self, terms: &Terms, now: Instant) -> Option<&mut Instance> {
        let Terms { instance_id, subscription_id, interval, .. } = *terms;
        self.sweep(now);
        if self.by_id.len() >= INSTANCES_MAX && !self.by_id.contains_key(&instance_id) {
            return None;
        }
        let new = Instance { subscription_id, step: Step::None, expires_at: now, report: None };
        let instance = self.by_id.entry(instance_id).or_insert(new);
        if instance.subscription_id != subscription_id {
            // The report goes too: the new terms may ask for nothing that would replace it.
            self.bytes -= instance.report.take().map_or(0, |report| report.bytes);
            (instance.subscription_id, instance.step) = (subscription_id, Step::None);
        }
        instance.expires_at = now + KEPT_MIN.max(3 * interval);
        Some(instance)
    }

    /// Forgets the clients that are gone, and those without a report if space is short. Does so at most once a second.
    fn sweep(&mut self, now: Instant) {
        if self.swept_at.is_none_or(|at| now - at >= Duration::from_secs(1)) {
            self.swept_at = Some(now);
            let has_space = self.by_id.len() < INSTANCES_MAX;
            self.by_id.retain(|_, instance| instance.expires_at > now && (has_space || instance.report.is_some()));
            self.bytes = self.by_id.values().filter_map(|instance| Some(instance.report.as_ref()?.bytes)).sum();
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::timer;

    use super::*;

    #[test]
    fn clients_and_their_reports_are_bounded_and_free_their_space_when_they_are_gone() {
        let mut instances = Instances::default();
        let now = timer::now();
        let mut push = |number: usize, now| {
            let instance_id = Uuid((number as u128).to_be_bytes());
            let terms = Terms { instance_id, metrics: [].into(), interval: Duration::from_secs(1), subscription_id: 1 };
            assert_eq!(instances.on_push(&terms, false, now), Ok(()));
            instances.store(Report { values: BTreeMap::new(), instance_id, bytes: BYTES_MAX / 4, dropped_values: 0 });
            (instances.by_id.len(), instances.bytes)
        };
        assert_eq!((0..INSTANCES_MAX + 5).map(|number| push(number, now)).max(), Some((INSTANCES_MAX, BYTES_MAX)));
        assert_eq!(push(usize::MAX, now + KEPT_MIN), (1, BYTES_MAX / 4));
    }
}
