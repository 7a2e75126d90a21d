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
        if !obstacles.is_empty() {
            obstacles.extend(self.copy_groups(&topics).await);
            return Ok(obstacles);
        }

        // Each step takes many round trips, so those that are independent run together.
        let mut states = state::Copier::default();
        let (holes, splices, extras, of_readers) = tokio::join!(
            biased;
            Box::pin(verify::check_losses(context, mirror, &topics)),
            Box::pin(verify::check_beginnings(context, mirror, &topics)),
            Box::pin(topics::copy_extras(context, mirror)),
            Box::pin(self.copy_readers(&mut states, &topics)),
        );
        obstacles.extend([holes?, splices?, extras].into_iter().flatten().map(Obstacle::Problem));
        obstacles.extend(of_readers?);
        if !obstacles.is_empty() {
            return Ok(obstacles);
        }

        timer::sleep(QUIET_MIN).await;
        let (final_sync, of_states) = tokio::try_join!(
            biased;
            groups::sync_finally(context, mirror, &topics, ignores_active_groups),
            self.copy_states(&mut states, &topics, true),
        )?;
        let (after, mut obstacles) = self.end_offsets().await?;
        obstacles.extend(of_states);
        obstacles.extend(rules::changes(&before, &after));
        obstacles.extend(final_sync.obstacles);
        let committing = |group| Obstacle::Group { group, cause: GroupObstacle::Committing };
        obstacles.extend(final_sync.changed.into_iter().map(committing));
        Ok(obstacles)
    }

    /// Copies the groups, and then the state of their queues.
    async fn copy_readers(
        &self,
        states: &mut state::Copier,
        topics: &BTreeSet<String>,
    ) -> Result<Vec<Obstacle>, Problem> {
        let obstacles = self.copy_groups(topics).await;
        if !obstacles.is_empty() {
            return Ok(obstacles);
        }
        self.copy_states(states, topics, false).await
    }

    async fn copy_groups(&self, topics: &BTreeSet<String>) -> Vec<Obstacle> {
        match groups::sync_finally(self.context, self.mirror, topics, self.ignores_active_groups).await {
            Ok(final_sync) => final_sync.obstacles,
            Err(problem) => vec![Obstacle::Problem(problem)],
        }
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
