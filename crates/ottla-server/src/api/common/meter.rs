//! [`Meter`]: charges the bytes and the time of one request to its client.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Clock;
use ottla_broker::quotas::{Account, Quotas, percent_seconds};
use ottla_metadata::QuotaKind;
use ottla_net::{Session, timer};
use ottla_protocol::ApiKey;

use crate::api::Call;

/// The accounts that one request is charged to. The default has none, and does nothing.
#[derive(Default)]
pub(crate) struct Meter {
    request_bytes: Option<Arc<Account>>,
    response_bytes: Option<Arc<Account>>,
    thread_time: Option<Arc<Account>>,
}

impl Meter {
    /// The meter for `call`, a request of `api`. `is_exempt` is asked only if there are quotas.
    pub(crate) fn new(quotas: &Quotas, api: ApiKey, call: &Call<'_>, is_exempt: impl FnOnce() -> bool) -> Meter {
        if quotas.is_empty() || is_exempt() {
            return Meter::default();
        }
        let only_for =
            |charged: &[ApiKey], kind| if charged.contains(&api) { call.account(quotas, kind) } else { None };
        Meter {
            request_bytes: only_for(&[ApiKey::Produce], QuotaKind::ProducerByteRate),
            response_bytes: only_for(&[ApiKey::Fetch, ApiKey::ShareFetch], QuotaKind::ConsumerByteRate),
            thread_time: call.account(quotas, QuotaKind::RequestPercentage),
        }
    }

    /// Charges a request of `bytes` whose ordered part `took` some time. A client in debt is muted now, and not only
    /// with the response, because it may have sent many more requests already.
    pub(crate) fn on_request(&self, session: &Session, bytes: usize, took: impl FnOnce() -> Duration) {
        if let Some(account) = &self.request_bytes {
            charge(account, bytes as f64, session);
        }
        if let Some(account) = &self.thread_time {
            charge(account, percent_seconds(took()), session);
        }
    }

    /// Charges a response of `bytes`.
    pub(crate) fn on_response(&self, session: &Session, bytes: usize) {
        if let Some(account) = &self.response_bytes {
            charge(account, bytes as f64, session);
        }
    }

    /// Runs `work`, which follows the ordered part, and charges its time. The client pauses for it after its next
    /// request.
    pub(crate) fn timed<T>(&self, clock: &dyn Clock, work: impl FnOnce() -> T) -> T {
        let Some(account) = &self.thread_time else { return work() };
        let began_at = clock.now();
        let result = work();
        account.charge(percent_seconds(clock.now() - began_at), timer::now());
        result
    }
}

fn charge(account: &Account, amount: f64, session: &Session) {
    let now = timer::now();
    account.charge(amount, now);
    account.throttle(session, now);
}
