//! The check that no loss of records, here or in the source, has left a hole in a copy.
//!
//! A mirror only appends. So it fills no gap of its own, and does not return to a gap of the source whose files are put
//! back. It does not wait at one either, because a source that loses files needs a current copy the most.
//!
//! | loss | is an obstacle |
//! |---|---|
//! | any, even if it is acknowledged or its files are back | while the source has records there that the copy lacks |
//! | one that the source still reports | also unless the copy has its records, because they may come back |

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use ottla_admin::Partitions;
use ottla_admin::losses::Loss;
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::offsets::OffsetSpec;
use ottla_base::{CollectMap as _, PartitionIndex};
use ottla_metadata::{Mirror, Topic};
use ottla_net::timer;
use ottla_records::Header;

use super::holes::{self, Batches, Markers};
use super::reader::Reader;
use super::window::Side;
use super::{Clusters, Fault};
use crate::context::Context;
use crate::problem;

/// The most losses that are checked at a time. A log directory that loses its journal has one in every partition.
pub(super) const CHECKS_MAX: usize = 32;

/// The size of a read, which needs one header.
pub(super) const PROBE_BYTES: i32 = 16 << 10;

/// The time for the comparison of a compacted partition. All checks of a promotion have at least twice as much.
const COMPARISON_TIME_MAX: Duration = Duration::from_secs(10);

/// The obstacles to a promotion of the topics with these `names`, whose copies have caught up.
pub(crate) async fn check_losses(
    context: &Context,
    mirror: &Mirror,
    names: &BTreeSet<String>,
) -> Result<Vec<Problem>, Problem> {
    let image = context.cluster.image();
    let topics: Vec<Arc<Topic>> = names.iter().filter_map(|name| image.topics.by_name(name).cloned()).collect();
    if topics.is_empty() {
        return Ok(Vec::new());
    }

    let clusters = Clusters::look_up(context, mirror, &topics).await?;
    let partitions = partitions_of(&topics);
    let here = clusters.here.losses(&partitions).await;
    let here =
        here.map_err(|error| Problem::new(ProblemKind::Other, format!("failed to list losses here: {error}")))?;
    let source = clusters.source.losses(&partitions).await.map_err(|error| problem::of_admin(&error))?;

    let mut checks = Vec::new();
    for (side, losses) in [(Side::Here, &here), (Side::Source, &source)] {
        for loss in losses {
            let Some(topic) = image.topics.by_name(&loss.partition.topic) else { continue };
            checks.push(clusters.check_loss(topic, side, loss));
        }
    }

    let mut problems = Vec::new();
    let mut results = stream::iter(checks).buffered(CHECKS_MAX);
    while let Some(result) = results.next().await {
        problems.extend(result.map_err(|fault| Problem::new(ProblemKind::Other, fault))?);
    }
    Ok(problems)
}

fn partitions_of(topics: &[Arc<Topic>]) -> Partitions {
    let indexes = |topic: &Topic| topic.indexed_partitions().map(|(index, _)| index.0).collect();
    topics.iter().map(|topic| (topic.name.to_string(), indexes(topic))).collect_map()
}

impl Clusters<'_> {
    /// The obstacle that a `loss` on `side` has left.
    async fn check_loss(&self, topic: &Topic, side: Side, loss: &Loss) -> Result<Option<Problem>, Fault> {
        let partition = loss.partition.partition;
        let here = Reader { window_bytes: PROBE_BYTES, ..self.reader(Side::Here, topic, partition) };
        let source = Reader { window_bytes: PROBE_BYTES, ..self.reader(Side::Source, topic, partition) };
        let start = here.find(OffsetSpec::Earliest).await?.max(source.find(OffsetSpec::Earliest).await?);
        let offsets = loss.from.max(start)..loss.to.min(here.find(OffsetSpec::Latest).await?);
        if offsets.is_empty() {
            return Ok(None);
        }

        let name = format!("partition {partition} of {}", topic.name);
        let lost = format!("the offsets {} to {}", loss.from, loss.to - 1);
        let markers = if side == Side::Here { Markers::Compared } else { Markers::Ignored };
        if let Some(offset) = holes::find_missing(&here, &source, offsets.clone(), markers).await?
            && !self.differs_only_by_compaction(topic, partition).await?
        {
            let message =
                format!("{name} lacks records that the source has, from offset {offset} on: {side} had lost {lost}");
            return Ok(Some(Problem::new(ProblemKind::RecordsMissing, message)));
        }

        if side == Side::Source && loss.is_reported && !holes::has_both_ends(&here, offsets).await? {
            let message = format!("{name} may lack records: the source has lost {lost}, and their files may come back");
            return Ok(Some(Problem::new(ProblemKind::SourceLoss, message)));
        }
        Ok(None)
    }

    /// False also if the partition is too large to tell in time.
    async fn differs_only_by_compaction(&self, topic: &Topic, partition: i32) -> Result<bool, Fault> {
        if !self.context.is_compacted(topic) {
            return Ok(false);
        }

        let comparison = Box::pin(self.run_to_end(topic, PartitionIndex(partition)));
        let Ok(differences) = timer::timeout(COMPARISON_TIME_MAX, comparison).await else { return Ok(false) };
        Ok(differences?.is_empty())
    }
}

impl Batches for Reader<'_> {
    async fn first_in(&self, mut offsets: Range<i64>) -> Result<Option<Header>, Fault> {
        while !offsets.is_empty() {
            let window = self.fetch(offsets.start, false).await?;
            if let Some(found) = window.headers().find(|it| it.record_count > 0 && it.next_offset().0 > offsets.start) {
                return Ok((found.base_offset.0 < offsets.end).then_some(found));
            }
            offsets.start = window.offsets.end;
        }
        Ok(None)
    }
}
