//! Begins the end of a mirror, or of some of its topics. The leaders of the partitions complete it.
//!
//! - `checks.rs`: the steps before a promotion. `end_offsets.rs`: the ends of both sides, which `rules.rs` compares.
//! - `watch.rs`: the records that the source gets afterwards.

mod checks;
mod end_offsets;
mod rules;
mod watch;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join3;
use ottla_admin::mirrors::{CallError, Obstacle, Problem, ProblemKind, Reply};
use ottla_base::TopicName;
use ottla_metadata::{AlterMirror, Ending, Mirror, MirrorChange, MirrorError, MirrorState, TopicState};
use ottla_net::timer;
use ottla_settings::TopicSettings;

use self::checks::Checks;
pub(crate) use self::watch::watch;
use crate::context::Context;
use crate::groups;
use crate::topics::{copy_last_acls, copy_last_settings, pause_deletion};

/// The time for the checks of one attempt, unless the caller waits longer. Its request times out after 30 s.
const CHECKS_MAX: Duration = Duration::from_secs(20);

/// Begins the promotion of `topics`, or of the whole mirror if there are none, unless that could lose or repeat records.
pub(crate) async fn promote(
    context: &Arc<Context>,
    mirror: Arc<Mirror>,
    topics: Vec<String>,
    ignores_active_groups: bool,
    wait: Duration,
) -> Result<Reply, CallError> {
    let Some(scope) = Scope::of(context, &mirror, &topics)? else { return Ok(Reply::Done) };
    if mirror.state == MirrorState::Paused {
        return Ok(Reply::NotReady(vec![Obstacle::Paused]));
    }
    let checks = Checks { context, mirror: &mirror, scope: &scope, ignores_active_groups };
    let time_max = CHECKS_MAX.max(wait);
    let obstacles = timer::timeout(time_max, checks.run()).await.unwrap_or_else(|_| {
        let message = format!(
            "the checks of the source and this cluster take over {} s; a longer --wait allows more",
            time_max.as_secs()
        );
        Err(Problem::new(ProblemKind::SourceUnreachable, message))
    });
    match obstacles {
        Ok(obstacles) if obstacles.is_empty() => stop(context, &mirror, scope, Ending::Promote).await,
        Ok(obstacles) => Ok(Reply::NotReady(rules::bounded(obstacles))),
        Err(problem) => Ok(Reply::NotReady(vec![Obstacle::Problem(problem)])),
    }
}

/// Begins the promotion of `topics`, or of the whole mirror if there are none, whatever the source has.
pub(crate) async fn failover(
    context: &Arc<Context>,
    mirror: Arc<Mirror>,
    topics: Vec<String>,
) -> Result<Reply, CallError> {
    let Some(scope) = Scope::of(context, &mirror, &topics)? else { return Ok(Reply::Done) };
    let topics = scope.topics(context, &mirror);
    let (confirmed, are_groups_confirmed, ()) = join3(
        copy_last_settings(context, &mirror, &topics),
        groups::salvage(context, &mirror, &topics),
        copy_last_acls(context, &mirror),
    )
    .await;

    let (image, layers) = (context.cluster.image(), context.config.layers());
    let mut in_doubt = Vec::new();
    for topic in topics.iter().filter_map(|name| image.topics.by_name(name)) {
        let deletes = !TopicSettings::of_existing(&layers, &topic.configs).0.deleting_settings().is_empty();
        if (deletes && !confirmed.contains(&topic.name)) || (topic.keeps_unfinished_jobs() && !are_groups_confirmed) {
            in_doubt.push(topic.name.clone());
        }
    }

    pause_deletion(context, &mirror, &in_doubt).await?;
    stop(context, &mirror, scope, Ending::Failover).await
}

async fn stop(context: &Context, mirror: &Mirror, scope: Scope, ending: Ending) -> Result<Reply, CallError> {
    let topics = match scope {
        Scope::Mirror => Vec::new(),
        Scope::Topics(topics) => topics,
    };
    context.decide(AlterMirror { mirror_id: mirror.mirror_id, change: MirrorChange::Stop { topics, ending } }).await?;
    Ok(Reply::Done)
}

/// The part of a mirror that is to end.
enum Scope {
    Mirror,
    /// At least one.
    Topics(Vec<TopicName>),
}

impl Scope {
    /// The part that `names` ask for; `None` if all of it is stopping or promoted.
    fn of(context: &Context, mirror: &Mirror, names: &[String]) -> Result<Option<Scope>, MirrorError> {
        if names.is_empty() {
            return Ok(mirror.state.is_open().then_some(Scope::Mirror));
        }
        let image = context.cluster.image();
        let mut topics = Vec::new();
        for name in names {
            let name = TopicName::new(name).map_err(|error| MirrorError::Invalid(error.to_string()))?;
            let copy = image.topics.by_name(name.as_str()).and_then(|topic| topic.mirror.as_deref());
            match copy.filter(|copy| copy.topic.mirror_id == mirror.mirror_id) {
                Some(copy) if copy.topic.state == TopicState::Mirroring => topics.push(name),
                None if !mirror.promoted.contains(&name) => return Err(MirrorError::ForeignTopic(name)),
                Some(_) | None => {}
            }
        }
        Ok((!topics.is_empty()).then_some(Scope::Topics(topics)))
    }

    /// Its topics at this moment.
    fn topics(&self, context: &Context, mirror: &Mirror) -> BTreeSet<String> {
        match self {
            Scope::Mirror => groups::mirroring_topics(context, mirror),
            Scope::Topics(topics) => topics.iter().map(ToString::to_string).collect(),
        }
    }
}
