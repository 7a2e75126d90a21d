//! Metrics of the quotas of clients.

use ottla_broker::QuotaMetrics;
use ottla_http::monitoring::{Exposition, Kind};

use super::cap::Cap;
use crate::admin::NodeView;

pub(super) fn write(text: &mut Exposition, cap: &mut Cap, node: &NodeView) {
    let mut accounts = node.server.quotas.metrics();
    cap.keep_worst("quota", &mut accounts, |account| [account.throttled.as_secs_f64()]);
    let mut write = |name, kind, help, value: fn(&QuotaMetrics) -> f64| {
        let mut family = text.family(name, kind, help);
        for account in &accounts {
            let (entity, QuotaMetrics { kind, user, client, .. }) = (account.entity.to_string(), account);
            family.sample(
                &[("quota", kind.name()), ("entity", &entity), ("user", user), ("client", client)],
                value(account),
            );
        }
    };
    let help = "Limit of an active quota. For a default quota, the labels user and client (an id or an address) identify the entity.";
    write("ottla_quota_limit", Kind::Gauge, help, |account| account.limit);
    let help = "Quota usage. Its per-second rate has the unit of the limit.";
    write("ottla_quota_used_total", Kind::Counter, help, |account| account.used);
    let help = "Time for which clients were throttled by a quota.";
    write("ottla_quota_throttled_seconds_total", Kind::Counter, help, |account| account.throttled.as_secs_f64());
}
