//! The check that a copy begins like its source. Without topic ids, a topic that is created again between two fetches looks the same,
//! and the copy goes on in the middle of it.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, stream};
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::offsets::OffsetSpec;
use ottla_base::PartitionIndex;
use ottla_metadata::{Mirror, Topic};

use super::holes::Batches as _;
use super::losses::{CHECKS_MAX, PROBE_BYTES};
use super::reader::Reader;
use super::{Clusters, Fault, Side};
use crate::context::Context;
use crate::copy::contradicts;

/// The obstacles to a promotion of the topics with these `names`, whose copies have caught up.
pub(crate) async fn check_beginnings(
    context: &Context,
    mirror: &Mirror,
    names: &BTreeSet<String>,
) -> Result<Vec<Problem>, Problem> {
    let image = context.cluster.image();
    let mut topics = Vec::from_iter(names.iter().filter_map(|name| image.topics.by_name(name).cloned()));
    topics.retain(|topic| topic.mirror.as_ref().is_some_and(|copy| copy.topic.source_topic_id.is_none()));
    if topics.is_empty() {
        return Ok(Vec::new());
    }

    let clusters = Clusters::look_up(context, mirror, &topics).await?;
    let mut checks = Vec::new();
    for topic in &topics {
        checks.extend(topic.indexed_partitions().map(|(index, _)| clusters.check_beginning(topic, index.0)));
    }
    let results: Vec<_> = stream::iter(checks).buffered(CHECKS_MAX).collect().await;
    Ok(results.into_iter().filter_map(Result::err).map(|fault| Problem::new(ProblemKind::Other, fault)).collect())
}

impl Clusters<'_> {
    async fn check_beginning(&self, topic: &Topic, partition: i32) -> Result<(), Fault> {
        let [here, source] = [Side::Here, Side::Source]
            .map(|side| Reader { window_bytes: PROBE_BYTES, ..self.reader(side, topic, partition) });
        let own_start = here.find(OffsetSpec::Earliest).await?;
        let seam = topic.mirror.as_ref().and_then(|copy| copy.partition(PartitionIndex(partition)).seam);
        if let Some(seam) = seam.filter(|seam| own_start < seam.0) {
            return Err(format!(
                "partition {partition} of {} keeps records before offset {seam} that may be of an earlier topic of that name, because \
                 the source has no topic ids: look at them, and then fail the topic over, or delete it here",
                topic.name
            ));
        }

        let start = own_start.max(source.find(OffsetSpec::Earliest).await?);
        let Some(copied) = here.first_in(start..here.find(OffsetSpec::Latest).await?).await? else { return Ok(()) };

        let end = copied.next_offset().0;
        if source.first_in(end - 1..end).await?.is_some_and(|found| contradicts(&copied, &found)) {
            let (name, offset) = (&topic.name, copied.base_offset);
            let cause = "as if the source had created the topic again";
            return Err(format!("partition {partition} of {name} differs at offset {offset}, {cause}: delete it here"));
        }
        Ok(())
    }
}
