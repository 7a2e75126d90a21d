//! Warns if a point is not from the cluster that one would expect: the newest may be that of an earlier attempt, or of a staging copy.
//!
//! ```text
//!   original   ── 3 ── 4 ── 5 (kept)
//!                  └──────────────── 6 (handover) ── 7 ── 8 (chosen)
//! ```
//!
//! Cluster ids do not tell these apart, because they can be configured. The handovers do.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_admin::backup::RestoreRequest;
use ottla_admin::text::time;
use ottla_base::Offset;
use ottla_broker::topics::internal::is_internal;

use crate::context::Context;
use crate::error::{Result, unless_damaged};
use crate::format::{Catalog, Kept, PartitionKey, Root, RootKind, Summary};

/// The offsets of the partitions of users' topics.
type Offsets = BTreeMap<PartitionKey, Range<Offset>>;

/// The last point of a former owner, beside the chosen one.
struct Comparison<'a> {
    kept: &'a Offsets,
    chosen: &'a Offsets,
    /// The records with which the chosen point's cluster has begun; `None` if that has expired.
    inherited: Option<&'a Offsets>,
    /// True if the kept point is within the retention anyway.
    is_recent: bool,
}

/// The warnings about a point that the operator has not chosen by its number.
pub(super) async fn warnings(
    context: &Context,
    catalog: &Catalog,
    chosen: &Root,
    request: &RestoreRequest,
) -> Result<Vec<String>> {
    if request.topic.is_some() {
        let Some(own) = context.image().backup.confirmed else { return Ok(Vec::new()) };
        let is_successor = chosen.catalog.last_handover > own.number && catalog.retains(own.number);
        return Ok(Vec::from_iter(is_successor.then(|| of_successor(chosen, own.number))));
    }

    let handover = chosen.catalog.last_handover;
    let former = catalog.kept.range(..handover).filter(|(_, kept)| !matches!(kept, Kept::LostRecords(_)));
    let former = Vec::from_iter(former.map(|(number, _)| *number));
    if former.is_empty() {
        return Ok(Vec::new());
    }

    let mut kept_roots = Vec::new();
    for number in former.into_iter().rev() {
        kept_roots.extend(read(context, number).await?);
    }

    // A cluster that has attached its own disks has inherited no point. If it has written one of the kept ones, it has only taken its
    // bucket back, and the others are those of copies.
    let restored = read(context, handover).await?.filter(|root| root.contents.point.is_some());
    let is_own = |root: &Root| root.summary.cluster_id == chosen.summary.cluster_id;
    let is_taken_back = restored.is_none() && kept_roots.iter().any(is_own);
    kept_roots.retain(|root| !is_taken_back || is_own(root));

    let chosen_offsets = offsets_of(context, chosen)?;
    let inherited = restored.map(|root| offsets_of(context, &root)).transpose()?;
    let mut warnings = Vec::new();
    for kept in kept_roots {
        let comparison = Comparison {
            kept: &offsets_of(context, &kept)?,
            chosen: &chosen_offsets,
            inherited: inherited.as_ref(),
            is_recent: kept.number() >= catalog.oldest && !is_taken_back,
        };
        if comparison.has_other_records() {
            warnings.push(of_former_owner(&chosen.summary, &kept.summary));
        }
    }
    Ok(warnings)
}

impl Comparison<'_> {
    /// True if the kept point has records that the chosen one lacks, unless ordinary deletion explains that.
    fn has_other_records(&self) -> bool {
        let mut filled = self.kept.iter().filter(|(_, offsets)| !offsets.is_empty());
        if self.is_recent {
            // A cluster that began with fewer records may have assigned their offsets again.
            let inherited = self.inherited.unwrap_or(self.chosen);
            return filled.any(|(key, kept)| !covers(self.chosen.get(key), kept) || !covers(inherited.get(key), kept));
        }

        // By now, retention and deletions have removed records from any cluster. But they never move an end back.
        let earliest = self.inherited.unwrap_or(self.chosen);
        let is_related = self.kept.keys().any(|key| earliest.contains_key(key));
        filled.any(|(key, kept)| !is_related || earliest.get(key).is_some_and(|offsets| offsets.end < kept.end))
    }
}

fn covers(offsets: Option<&Range<Offset>>, kept: &Range<Offset>) -> bool {
    offsets.is_some_and(|offsets| offsets.start <= kept.start && offsets.end >= kept.end)
}

fn of_successor(chosen: &Root, own: u64) -> String {
    let Summary { root, cluster_id, .. } = chosen.summary;
    format!(
        "point {} is from cluster {cluster_id}, which has taken the bucket over: --point {own} restores this cluster's last one",
        root.number
    )
}

fn of_former_owner(chosen: &Summary, kept: &Summary) -> String {
    let number = kept.root.number;
    let time = time::format(kept.timestamp);
    let option = if kept.kind == RootKind::Partial { " --allow-partial" } else { "" };
    format!(
        "point {} is from cluster {}, which has taken the bucket over, perhaps as an earlier restore or a staging copy. Point {number} \
         of {time}, from cluster {}, is kept and has records that it lacks: --point {number}{option} restores that one",
        chosen.root.number, chosen.cluster_id, kept.cluster_id
    )
}

/// `None` if the root has expired, or is damaged.
async fn read(context: &Context, number: u64) -> Result<Option<Root>> {
    Ok(unless_damaged(context.bucket()?.root(number).await)?.ok())
}

/// Coordinators and the audit log write all the time, also in a cluster that has no new records.
fn offsets_of(context: &Context, root: &Root) -> Result<Offsets> {
    let image = root.image()?;
    let audit_topic = context.parts.config.at_startup().authorization.audit_log_topic.as_deref();
    let is_users = |name: &str| !is_internal(name) && Some(name) != audit_topic;

    let mut offsets = Offsets::new();
    for (key, archive) in &root.contents.archives {
        if image.topics.by_id(key.0).is_some_and(|topic| is_users(topic.name.as_str())) {
            offsets.insert(*key, archive.offsets.clone());
        }
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use ottla_base::{PartitionIndex, TopicId, Uuid};

    use super::*;

    /// A topic, with its start and its end.
    type Row = (u8, i64, i64);

    fn offsets(rows: &[Row]) -> Offsets {
        let key = |topic| PartitionKey(TopicId(Uuid([topic; 16])), PartitionIndex(0));
        rows.iter().map(|&(topic, start, end)| (key(topic), Offset(start)..Offset(end))).collect()
    }

    fn warns(inherited: Option<&[Row]>, chosen: &[Row], is_recent: bool) -> bool {
        let kept = &offsets(&[(1, 0, 100), (2, 0, 5), (3, 7, 7)]);
        let inherited = inherited.map(offsets);
        Comparison { kept, chosen: &offsets(chosen), inherited: inherited.as_ref(), is_recent }.has_other_records()
    }

    #[test]
    fn a_recent_point_of_a_former_owner_is_named_if_it_has_other_records() {
        let all: &[Row] = &[(1, 0, 100), (2, 0, 5)];
        let early: &[Row] = &[(1, 0, 10), (2, 0, 5)];
        for (story, inherited, chosen, expected) in [
            ("restored in full", all, all, false),
            ("restored in full, and used", all, &[(1, 0, 300), (2, 0, 5), (4, 0, 9)], false),
            ("restored too early", early, early, true),
            ("restored too early, and used", early, &[(1, 0, 300), (2, 0, 5)], true),
            ("a copy has deleted a topic", all, &[(1, 0, 100)], true),
            ("a copy has a shorter retention", all, &[(1, 90, 100), (2, 0, 5)], true),
            ("taken over by a stranger", &[], &[(4, 0, 9)], true),
        ] {
            assert_eq!(warns(Some(inherited), chosen, true), expected, "{story}");
        }
    }

    #[test]
    fn ordinary_deletion_since_an_old_restore_raises_no_alarm() {
        for (story, inherited, chosen, expected) in [
            ("retention has moved on", None, &[(1, 500, 900), (2, 5, 5)][..], false),
            ("a topic was deleted", None, &[(1, 0, 100)], false),
            ("restored once more since", Some(&[(1, 500, 900)][..]), &[(1, 500, 950)], false),
            ("restored too early", None, &[(1, 0, 10), (2, 0, 5)], true),
            ("restored too early, and used", Some(&[(1, 0, 10)]), &[(1, 0, 300)], true),
            ("taken over by a stranger", None, &[(4, 0, 9)], true),
        ] {
            assert_eq!(warns(inherited, chosen, false), expected, "{story}");
        }
    }
}
