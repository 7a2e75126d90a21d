//! [`Mutations`]: charges the partitions that a request creates or deletes to its client's `controller_mutation_rate`
//! (KIP-599).
//!
//! A topic of any size is let through while the client has no debt. After that, versions that know
//! THROTTLING_QUOTA_EXCEEDED get it, with the time after which to try again. Older versions are served, and then muted.

use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::quotas::{Account, Receipt};
use ottla_broker::{BrokerConfig, Quotas};
use ottla_metadata::{Error, QuotaKind};
use ottla_net::{Session, timer};
use ottla_protocol::ErrorCode;

use crate::api::common::by_topic::TopicChange;
use crate::api::handler::Call;

/// The charges of one request.
pub(crate) struct Mutations {
    account: Option<Arc<Account>>,
    session: Session,
    may_reject: bool,
    has_rejected: bool,
    /// One for each change that goes to the controller.
    receipts: Vec<Receipt>,
}

impl Mutations {
    /// No charges yet for `call`, whose API knows the error from the version `rejects_from` on.
    pub(crate) fn new(quotas: &Quotas, call: &Call<'_>, rejects_from: i16) -> Mutations {
        Mutations {
            account: call.account(quotas, QuotaKind::ControllerMutationRate),
            session: call.connection.session.clone(),
            may_reject: call.version >= rejects_from,
            has_rejected: false,
            receipts: Vec::new(),
        }
    }

    /// Charges the `partitions` of each valid change, or rejects it.
    pub(crate) fn charge<K, T>(&mut self, changes: &mut [TopicChange<K, T>], partitions: impl Fn(&T) -> usize) {
        let Some(account) = &self.account else { return };
        let now = timer::now();
        for TopicChange { change, .. } in changes {
            let Ok(valid) = change else { continue };
            if self.may_reject && !account.debt(now).is_zero() {
                *change =
                    Err(Failure::new(ErrorCode::ThrottlingQuotaExceeded, "The throttling quota has been exceeded."));
                self.has_rejected = true;
            } else {
                self.receipts.push(account.charge(partitions(valid) as f64, now));
            }
        }
    }

    /// Refunds the changes that the controller has rejected, and has the client pause if it must. `decided` is empty if
    /// nothing was decided.
    pub(crate) fn settle<R>(self, decided: &[Result<R, Error>]) {
        let Some(account) = self.account else { return };
        let rejected = self.receipts.into_iter().zip(decided).filter(|(_, result)| result.is_err());
        rejected.for_each(|(receipt, _)| account.refund(receipt));
        if self.has_rejected || !self.may_reject {
            account.throttle(&self.session, timer::now());
        }
    }
}

/// Charges `topics` that a Metadata request creates. It has no error for the quota, so its client pauses.
pub(crate) fn charge_auto_creation(quotas: &Quotas, config: &BrokerConfig, call: &Call<'_>, topics: usize) {
    if let Some(account) = call.account(quotas, QuotaKind::ControllerMutationRate) {
        account.charge(topics.saturating_mul(config.default_partitions()) as f64, timer::now());
        account.throttle(&call.connection.session, timer::now());
    }
}
