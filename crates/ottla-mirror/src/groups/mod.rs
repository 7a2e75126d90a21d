//! Copies the offsets of consumer groups and share groups. A group may read records again, but skips none.
//!
//! - `round.rs`: one copy of all offsets, with the decisions of `rules.rs`. `settings.rs`: those of share and streams groups.
//! - `listing.rs`: the groups of either cluster. `fetch.rs`: their offsets. `members.rs`: the topics that they read.
//! - `local.rs`: the requests to this cluster. `renewal.rs`: keeps copied offsets usable without the source.
//! - `plan.rs`: the dry run. `final_sync.rs`: the groups' part in a promotion.

mod fetch;
mod final_sync;
mod listing;
mod local;
mod members;
mod plan;
mod renewal;
mod round;
mod rules;
mod settings;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_base::Uuid;
use ottla_metadata::{Mirror, MirrorState, Selection, TopicState};
use ottla_net::timer::{self, Instant};

pub(crate) use self::final_sync::{salvage, sync_finally};
use self::listing::Query;
pub(crate) use self::local::Local;
pub(crate) use self::plan::plan;
use self::round::Round;
use crate::context::Context;
use crate::health::Subject;
use crate::selection::Matcher;

/// The pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(5);

/// The time after which a round or a renewal is dropped, because its offsets are old.
const ROUND_MAX: Duration = Duration::from_secs(60);

/// The interval at which the settings of groups are copied while no group is new.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(30);

/// Copies the groups of a mirror for as long as the future lives.
pub(crate) async fn run(context: Arc<Context>, mirror_id: Uuid) {
    let mut copier = Copier { context, configured: None, renew_at: timer::now() };
    loop {
        let mirror = copier.context.cluster.image().mirror_by_id(mirror_id).cloned();
        if let Some(mirror) = mirror {
            copier.step(&mirror).await;
        }
        timer::sleep(INTERVAL).await;
    }
}

/// The state that one round leaves to the next.
struct Copier {
    context: Arc<Context>,
    /// The groups whose settings were last copied, and the time at which that is due again.
    configured: Option<(BTreeSet<String>, Instant)>,
    renew_at: Instant,
}

impl Copier {
    async fn step(&mut self, mirror: &Mirror) {
        let topics = mirroring_topics(&self.context, mirror);
        let mut problems = Vec::new();
        if !topics.is_empty() && timer::now() >= self.renew_at {
            problems.extend(self.renew(mirror, &topics).await.err());
        }
        if !topics.is_empty() && mirror.state == MirrorState::Mirroring {
            problems.extend(self.copy(mirror, &topics).await.unwrap_or_else(|problem| vec![problem]));
        } else {
            self.configured = None;
            self.context.health.set_problems(mirror.mirror_id, Subject::GroupSettings, Vec::new());
        }
        // The round may have waited for a source that a failover has left behind.
        if !problems.is_empty() && mirroring_topics(&self.context, mirror).is_empty() {
            problems.clear();
        }
        self.context.health.set_problems(mirror.mirror_id, Subject::Groups, problems);
    }

    async fn renew(&mut self, mirror: &Mirror, topics: &BTreeSet<String>) -> Result<(), Problem> {
        in_time(renewal::renew(&self.context, mirror, topics)).await?;
        self.renew_at = timer::now() + renewal::interval(&self.context);
        Ok(())
    }

    async fn copy(&mut self, mirror: &Mirror, topics: &BTreeSet<String>) -> Result<Vec<Problem>, Problem> {
        let outcome = in_time(Round::new(&self.context, mirror, topics)?.run()).await?;
        if outcome.problems.is_empty() {
            self.context.health.on_groups_copied(mirror.mirror_id, outcome.followed);
        }
        let groups = outcome.configured;
        let has_new = |known: &BTreeSet<String>| groups.keys().any(|group| !known.contains(group));
        if self.configured.as_ref().is_none_or(|(known, due)| has_new(known) || timer::now() >= *due) {
            let problems = in_time(settings::copy(&self.context, mirror, &groups)).await?;
            self.context.health.set_problems(mirror.mirror_id, Subject::GroupSettings, problems);
            self.configured = Some((groups.into_keys().collect(), timer::now() + SETTINGS_INTERVAL));
        }
        Ok(outcome.problems.into_iter().chain(outcome.in_use.keys().map(|group| in_use(group))).collect())
    }
}

/// The names of the topics that `mirror` has not begun to promote.
pub(crate) fn mirroring_topics(context: &Context, mirror: &Mirror) -> BTreeSet<String> {
    let image = context.cluster.image();
    let topics = image.topics_of_mirror(mirror.mirror_id).filter(|(_, copy)| copy.topic.state == TopicState::Mirroring);
    topics.map(|(topic, _)| topic.name.to_string()).collect()
}

/// The groups here that have offsets or members in `topics`; `None` if they cannot all be found.
pub(crate) async fn readers(context: &Context, mirror: &Mirror, topics: &BTreeSet<String>) -> Option<BTreeSet<String>> {
    if topics.is_empty() {
        return Some(BTreeSet::new());
    }
    let all = matcher(&Selection::default()).ok()?;
    let local = Local::now(context, mirror).await.ok()?;
    let listed = local.list_groups(Query { groups: &all, topics, requires_stable: false }).await;
    let active = members::active(&listed, topics).await.ok().filter(|_| listed.failures.is_empty())?;

    let may_have_offsets = listed
        .groups
        .iter()
        .filter(|(_, group)| !group.offsets.as_ref().is_ok_and(|offsets| offsets.positions.is_empty()));
    Some(may_have_offsets.map(|(id, _)| id.clone()).chain(active.into_keys()).collect())
}

fn matcher(groups: &Selection) -> Result<Matcher, Problem> {
    Matcher::new(groups).map_err(|error| Problem::new(ProblemKind::Other, error))
}

async fn in_time<T>(work: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
    let late = || Problem::new(ProblemKind::Other, format!("the copy of groups takes over {} s", ROUND_MAX.as_secs()));
    timer::timeout(ROUND_MAX, work).await.map_err(|_| late())?
}

fn in_use(group: &str) -> Problem {
    let message = format!("group {group} has been used here, so its offsets in the source are no longer copied");
    Problem::new(ProblemKind::GroupInUse, message)
}

/// Names the group that `problem` concerns.
fn about(group: &str, problem: Problem) -> Problem {
    Problem::new(problem.kind, format!("group {group}: {}", problem.message))
}
