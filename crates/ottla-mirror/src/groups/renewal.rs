//! Commits the copied offsets again, so that they neither expire nor stay out of range. It needs no source.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join;
use ottla_admin::mirrors::Problem;
use ottla_base::CollectMap as _;
use ottla_metadata::Mirror;

use super::listing::{Kind, Query};
use super::local::{Local, Method, Presence, Write, failure};
use super::round::partitions_of;
use super::{matcher, rules};
use crate::context::Context;

/// The longest interval. Brokers may differ in their `offsets.retention.minutes`.
const INTERVAL_MAX: Duration = Duration::from_secs(3600);

/// The time between two renewals.
pub(super) fn interval(context: &Context) -> Duration {
    let minutes = context.config.at_startup().groups.offsets_retention_minutes;
    (Duration::from_secs(60 * u64::from(minutes)) / 4).min(INTERVAL_MAX)
}

/// Renews all copied offsets in `topics`. Those of share groups never expire.
pub(super) async fn renew(context: &Context, mirror: &Mirror, topics: &BTreeSet<String>) -> Result<(), Problem> {
    rewrite(context, mirror, topics, true).await
}

/// Renews only the offsets that are out of range.
pub(super) async fn clamp(context: &Context, mirror: &Mirror, topics: &BTreeSet<String>) -> Result<(), Problem> {
    rewrite(context, mirror, topics, false).await
}

async fn rewrite(
    context: &Context,
    mirror: &Mirror,
    topics: &BTreeSet<String>,
    takes_all: bool,
) -> Result<(), Problem> {
    let groups = matcher(&mirror.spec.groups)?;
    let local = Local::now(context, mirror).await?;
    let listed = local.list_groups(Query { groups: &groups, topics, requires_stable: false }).await;
    let partitions = Vec::from_iter(partitions_of(&listed));
    let (log_starts, high_watermarks) = join(local.log_starts(&partitions), local.high_watermarks(&partitions)).await;

    let mut problems = Vec::from_iter(listed.failures.iter().map(|error| failure("list the groups", error)));
    let mut writes = Vec::new();
    for (id, group) in listed.groups {
        match group.offsets {
            Ok(offsets) if !rules::is_in_use(Kind::Simple, group.listing.kind, &offsets) => {
                let renewed = offsets.positions.into_iter().filter_map(|(name, position)| {
                    let renewed =
                        rules::renewed(&position, log_starts.get(&name).copied(), high_watermarks.get(&name).copied());
                    (takes_all || renewed != position).then_some((name, renewed))
                });
                writes.push(Write {
                    group: id,
                    method: Method::Commit,
                    presence: Presence::Listed,
                    positions: renewed.collect_map(),
                });
            }
            Err(error) if group.listing.kind == Kind::Simple => {
                problems.push(failure(&format!("read the offsets of group {id}"), error));
            }
            Ok(_) | Err(_) => {}
        }
    }
    problems.extend(local.write_all(writes).await);
    problems.into_iter().next().map_or(Ok(()), Err)
}
