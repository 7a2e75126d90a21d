//! The requests for the state of an Ottla source.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use futures_util::future::join_all;
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::{Admin, ByPartition, TopicPartition};
use ottla_base::{CollectMap as _, LeaderEpoch};
use ottla_broker::state_copy::{ExportRequest, Exported, exports_of};
use ottla_protocol::messages::{BrokerId, ShareAcknowledgeRequest};

use crate::queries::{self, LogEnd, Target};
use crate::{problem, topics};

const VERSIONS: RangeInclusive<i16> = 1..=2;

/// True if `source` exports its state.
pub(crate) async fn is_copied(source: &Admin) -> Result<bool, Problem> {
    if !topics::is_ottla(source).await? {
        return Ok(false);
    }
    match source.client().call_any(VERSIONS, &ExportRequest::for_versions(std::iter::empty())).await {
        Ok(response) => Ok(exports_of(&response).is_some()),
        Err(error) => match problem::of_cluster(&error) {
            Problem { kind: ProblemKind::SourceTooOld, .. } => Ok(false),
            problem => Err(problem),
        },
    }
}

/// Sends `request`, which names `count` states, and returns the outcome of each.
pub(super) async fn export(
    source: &Admin,
    request: &ShareAcknowledgeRequest,
    count: usize,
) -> Result<Vec<Result<Exported, Problem>>, Problem> {
    let response = source.client().call_any(VERSIONS, request).await.map_err(|error| problem::of_cluster(&error))?;
    let exports =
        exports_of(&response).filter(|all| all.len() == count).ok_or_else(|| problem::of_code(response.error_code))?;

    let checked = |it: Exported| if it.error_code == 0 { Ok(it) } else { Err(problem::of_code(it.error_code as i16)) };
    Ok(exports.into_iter().map(checked).collect())
}

/// The high watermarks of those partitions whose leaders are still in these `epochs`.
pub(super) async fn high_watermarks(source: &Admin, epochs: &ByPartition<LeaderEpoch>) -> ByPartition<i64> {
    let mut by_leader: BTreeMap<Option<BrokerId>, Vec<Target<'_>>> = BTreeMap::new();
    for (name, epoch) in epochs {
        let target = Target { topic: &name.topic, partition: name.partition, leader_epoch: *epoch };
        by_leader.entry(source.client().leader(&name.topic, name.partition)).or_default().push(target);
    }

    let calls = Vec::from_iter(by_leader.into_iter().map(|(leader, targets)| ask(source, leader, targets)));
    join_all(calls).await.into_iter().flatten().flatten().collect_map()
}

async fn ask(source: &Admin, leader: Option<BrokerId>, targets: Vec<Target<'_>>) -> Option<ByPartition<i64>> {
    let broker = source.client().leader_connection(leader).await.ok()?;
    let ends = queries::offsets(&broker, &targets, LogEnd::HighWatermark).await.ok()?;
    let names = targets.iter().map(|target| TopicPartition::new(target.topic, target.partition));
    Some(names.zip(ends).filter_map(|(name, end)| Some((name, end.ok()?.0))).collect_map())
}
