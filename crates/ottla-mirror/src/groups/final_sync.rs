//! The last copy of groups, before a promotion or a failover.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join;
use ottla_admin::mirrors::{GroupObstacle, Obstacle, Problem};
use ottla_metadata::{Mirror, MirrorState};
use ottla_net::timer;

use super::round::Round;
use super::{members, renewal, settings};
use crate::context::Context;
use crate::{problem, state};

/// The time for each of the steps of [`salvage`].
const SALVAGE_MAX: Duration = Duration::from_secs(2);

/// The result of [`sync_finally`].
pub(crate) struct FinalSync {
    pub(crate) obstacles: Vec<Obstacle>,
    /// The groups whose offsets were not yet those of the source.
    pub(crate) changed: BTreeSet<String>,
}

/// Copies the groups in `topics`. Without obstacles and lag, each of them now has the offsets of the source.
pub(crate) async fn sync_finally(
    context: &Context,
    mirror: &Mirror,
    topics: &BTreeSet<String>,
    ignores_active_groups: bool,
) -> Result<FinalSync, Problem> {
    let mut round = Round::new(context, mirror, topics)?;
    round.requires_stable = !ignores_active_groups;
    let outcome = round.run().await?;
    // The mirror has reported the settings that are not valid here. Only one that loses jobs is an obstacle.
    let rejected = settings::copy(context, mirror, &outcome.configured).await?;
    let mut obstacles = Vec::from_iter(outcome.problems.into_iter().map(Obstacle::Problem));
    obstacles.extend(rejected.into_iter().filter(settings::drops_dead_jobs).map(Obstacle::Problem));
    if ignores_active_groups {
        return Ok(FinalSync { obstacles, changed: BTreeSet::new() });
    }
    let active = members::active(&outcome.source, topics).await.map_err(|error| problem::of_client(&error))?;
    let active = active.into_iter().map(|(group, topic)| (group, GroupObstacle::Active { topic }));
    let behind = outcome.in_use.into_iter().filter_map(|(group, behind)| Some((group, behind?)));
    obstacles
        .extend(active.chain(behind).chain(outcome.orphaned).map(|(group, cause)| Obstacle::Group { group, cause }));
    Ok(FinalSync { obstacles, changed: outcome.changed })
}

/// Copies the groups in `topics` if the source responds at once, and then corrects the offsets that are out of range.
/// Returns true if all groups have got their settings.
pub(crate) async fn salvage(context: &Context, mirror: &Mirror, topics: &BTreeSet<String>) -> bool {
    let mut is_complete = false;
    // A paused mirror leaves its source alone.
    if mirror.state == MirrorState::Mirroring {
        let mut states = state::Copier::default();
        let both = join(sync_finally(context, mirror, topics, true), states.round(context, mirror, topics));
        let copied = timer::timeout(SALVAGE_MAX, Box::pin(both)).await;
        is_complete = matches!(copied, Ok((Ok(sync), _)) if sync.obstacles.is_empty());
    }

    if !matches!(timer::timeout(SALVAGE_MAX, renewal::clamp(context, mirror, topics)).await, Ok(Ok(()))) {
        tracing::warn!(
            code = "mirror-problem",
            mirror = mirror.name,
            "failed to check the copied offsets before a failover; compare them with the logs in `ottla group describe`"
        );
    }
    is_complete
}
