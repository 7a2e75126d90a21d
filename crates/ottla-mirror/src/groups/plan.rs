//! The groups' part in a dry run.

use std::collections::BTreeSet;

use ottla_admin::Admin;
use ottla_admin::mirrors::Problem;
use ottla_client::Topics;
use ottla_metadata::MirrorSpec;

use super::listing::{Kind, ListedGroups, Query};
use super::matcher;
use crate::problem;

/// The most groups that a caveat names.
const NAMED_MAX: usize = 10;

/// The groups whose offsets a mirror would copy.
#[derive(Debug, Default)]
pub(crate) struct GroupPlan {
    pub(crate) consumer_groups: Vec<String>,
    pub(crate) share_groups: Vec<String>,
    /// The things that do not carry over, in lower case and without a full stop.
    pub(crate) caveats: Vec<String>,
}

/// Finds the groups of `spec` that have offsets in `topics`.
pub(crate) async fn plan(
    source: &Admin,
    spec: &MirrorSpec,
    topics: &BTreeSet<String>,
    copies_state: bool,
) -> Result<GroupPlan, Problem> {
    let groups = matcher(&spec.groups)?;
    let brokers = source.client().metadata(Topics::None).await.map_err(|error| problem::of_cluster(&error))?;
    let listed =
        ListedGroups::fetch(source.client(), &brokers, Query { groups: &groups, topics, requires_stable: false }).await;
    let unlisted =
        listed.failures.first().map(|it| format!("groups may be missing: {}", problem::of_client(it).message));
    let mut plan = GroupPlan::default();
    let mut unreadable = Vec::new();
    for (id, group) in listed.groups {
        match (group.offsets, group.listing.kind) {
            (Err(rejection), _) => unreadable.push(format!("{id} ({rejection})")),
            (Ok(offsets), _) if offsets.positions.is_empty() => {}
            (Ok(_), Kind::Share) => plan.share_groups.push(id),
            (Ok(_), _) => plan.consumer_groups.push(id),
        }
    }
    let caveats = [
        unlisted,
        caveat("the offsets of these groups cannot be read, which blocks a promotion", &unreadable),
        caveat(
            "these share groups resume at their lowest unfinished offset, and get the later records again",
            &plan.share_groups,
        )
        .filter(|_| !copies_state),
    ];
    Ok(GroupPlan { caveats: caveats.into_iter().flatten().collect(), ..plan })
}

fn caveat(text: &str, groups: &[String]) -> Option<String> {
    let (named, others) = groups.split_at(groups.len().min(NAMED_MAX));
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    (!named.is_empty()).then(|| format!("{text}: {}{more}", named.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caveat_names_the_first_groups_and_counts_the_others() {
        let groups = Vec::from_iter((0..12).map(|n| n.to_string()));
        assert_eq!(caveat("lost", &groups).unwrap(), "lost: 0, 1, 2, 3, 4, 5, 6, 7, 8, 9 and 2 more");
        assert_eq!(caveat("lost", &[]), None);
    }
}
