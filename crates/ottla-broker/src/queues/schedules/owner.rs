//! A schedule adds its jobs as its [`Owner`]: only while that may write to the topic, and within its quota.

use std::time::Duration;

use ottla_metadata::{AclOperation, Image, QuotaKind};
use ottla_net::{ConnectionInfo, timer};
use ottla_protocol::schedule::{Owner, Schedule};
use ottla_security::acl::Resource;

use crate::queues::Queues;

/// The `client.id` by which quotas find the jobs of schedules.
const CLIENT_ID: &str = "ottla-schedule";

/// About the bytes of a job besides its key, its value and its own headers.
const OVERHEAD_BYTES: usize = 64;

/// The owner of a schedule that `client` sets.
pub(in crate::queues) fn of(image: &Image, client: &ConnectionInfo) -> Owner {
    let principal = client.session.principal().clone();
    let is_scram_user = image.credentials.user(principal.name()).is_some();
    Owner { principal, address: client.peer_address.ip(), is_scram_user }
}

/// The reason why `owner` may not add a job to `topic` now.
pub(super) fn denial(host: &Queues, owner: Option<&Owner>, topic: &str) -> Option<String> {
    let Owner { principal, address, is_scram_user } = owner?;
    if *is_scram_user && host.cluster.image().credentials.user(principal.name()).is_none() {
        return Some(format!("its owner {principal} does not exist"));
    }

    let may_write = host.authorization.allows(principal, *address, AclOperation::Write, Resource::topic(topic));
    (!may_write).then(|| format!("its owner {principal} has no WRITE on the topic"))
}

/// Charges a job of `schedule` to `owner`, and returns the time for which the schedule must pause.
pub(super) fn charge(host: &Queues, owner: Option<&Owner>, schedule: &Schedule) -> Option<Duration> {
    let account = host.quotas.account_of_user(QuotaKind::ProducerByteRate, owner?.principal.name(), CLIENT_ID)?;
    let header_bytes: usize = schedule.headers.iter().map(|(name, value)| name.len() + value.len()).sum();

    account.charge((OVERHEAD_BYTES + schedule.name.len() + schedule.value.len() + header_bytes) as f64, timer::now());
    Some(account.debt(timer::now())).filter(|debt| !debt.is_zero())
}
