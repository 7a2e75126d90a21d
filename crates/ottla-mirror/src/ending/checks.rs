//! [`Checks`]: the steps before a promotion.
//!
//! Nothing can fence the source, so it is looked at twice. If its logs and groups are the same both times, and equal to
//! those here, its clients have stopped.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_admin::mirrors::{GroupObstacle, Obstacle, Problem, ProblemKind};
use ottla_metadata::Mirror;
use ottla_net::timer;

use super::end_offsets::EndOffsets;
use super::{Scope, rules};
use crate::context::Context;
use crate::{groups, state, topics, verify};

/// The least time for which the source must not change.
const QUIET_MIN: Duration = Duration::from_secs(1);

/// One attempt.
pub(super) struct Checks<'a> {
    pub(super) context: &'a Context,
    pub(super) mirror: &'a Mirror,
    pub(super) scope: &'a Scope,
    pub(super) ignores_active_groups: bool,
}

impl Checks<'_> {
    /// Makes the last copy of all but the records, and returns the obstacles.
    pub(super) async fn run(&self) -> Result<Vec<Obstacle>, Problem> {
        let Checks { context, mirror, ignores_active_groups, .. } = *self;
        let (before, mut obstacles) = self.end_offsets().await?;
        let topics = BTreeSet::from_iter(before.topics.keys().cloned());
        if obstacles.is_empty() {
            let holes = Box::pin(verify::check_losses(context, mirror, &topics)).await?;
            let splices = Box::pin(verify::check_beginnings(context, mirror, &topics)).await?;
            obstacles.extend(holes.into_iter().chain(splices).map(Obstacle::Problem));
        }
        match groups::sync_finally(context, mirror, &topics, ignores_active_groups).await {
            Ok(final_sync) => obstacles.extend(final_sync.obstacles),
            Err(problem) => obstacles.push(Obstacle::Problem(problem)),
        }
        if obstacles.is_empty() {
            obstacles.extend(topics::copy_extras(context, mirror).await.into_iter().map(Obstacle::Problem));
        }
        let mut states = state::Copier::default();
        if obstacles.is_empty() {
            obstacles = self.copy_states(&mut states, &topics, false).await?;
        }
        if !obstacles.is_empty() {
            return Ok(obstacles);
        }

        timer::sleep(QUIET_MIN).await;
        let final_sync = groups::sync_finally(context, mirror, &topics, ignores_active_groups).await?;
        let of_states = self.copy_states(&mut states, &topics, true).await?;
        let (after, mut obstacles) = self.end_offsets().await?;
        obstacles.extend(of_states);
        obstacles.extend(rules::changes(&before, &after));
        obstacles.extend(final_sync.obstacles);
        let committing = |group| Obstacle::Group { group, cause: GroupObstacle::Committing };
        obstacles.extend(final_sync.changed.into_iter().map(committing));
        Ok(obstacles)
    }

    /// Copies the state of queues and streams. The last time, it must not have changed.
    async fn copy_states(
        &self,
        copier: &mut state::Copier,
        topics: &BTreeSet<String>,
        is_last: bool,
    ) -> Result<Vec<Obstacle>, Problem> {
        let mut outcome = Box::pin(copier.round(self.context, self.mirror, topics)).await?;
        if !self.ignores_active_groups {
            outcome.problems.extend(outcome.in_use);
            outcome.behind.extend(outcome.changed.into_iter().filter(|_| is_last));
        }

        let changing = outcome.behind.iter().map(|partition| {
            let message =
                format!("the queues or Redis groups of {partition} still change in the source: stop their workers");
            Problem::new(ProblemKind::Other, message)
        });
        Ok(outcome.problems.into_iter().chain(changing).map(Obstacle::Problem).collect())
    }

    /// Brings the topics up to date, and compares their ends.
    async fn end_offsets(&self) -> Result<(EndOffsets, Vec<Obstacle>), Problem> {
        let unmirrored = topics::sync(self.context, self.mirror).await?;
        let end_offsets =
            EndOffsets::fetch(self.context, self.mirror, self.scope.topics(self.context, self.mirror)).await?;
        let mut obstacles = rules::differences(&end_offsets);
        // Other topics do not hold up those that are named.
        if matches!(self.scope, Scope::Mirror) {
            // A named topic that neither side has leaves nothing behind.
            let left_behind = unmirrored.into_iter().filter(|problem| problem.kind != ProblemKind::TopicMissing);
            obstacles.extend(left_behind.map(Obstacle::Problem));
        }
        Ok((end_offsets, obstacles))
    }
}
