//! Copies the state of queues, schedules and Redis groups from an Ottla source. A job may run again, but none is skipped.
//!
//! `copier.rs` makes the rounds, and `source.rs` the requests. The brokers' part is in [`ottla_broker::state_copy`].

mod copier;
mod source;

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::Mirror;
use ottla_net::timer;

pub(crate) use self::copier::Copier;
pub(crate) use self::source::is_copied;
use crate::context::Context;
use crate::groups;
use crate::health::Subject;

/// The pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(5);

/// Copies the state of a mirror's topics for as long as the future lives.
pub(crate) async fn run(context: Arc<Context>, mirror: Arc<Mirror>) {
    let mut copier = Copier::default();
    let mut had_problems = false;
    loop {
        let topics = groups::mirroring_topics(&context, &mirror);
        // The copy of the topics reports a source that cannot be used.
        let outcome = copier.round(&context, &mirror, &topics).await.unwrap_or_default();

        // Every election on either side fails one round.
        let is_lasting = std::mem::replace(&mut had_problems, !outcome.problems.is_empty());
        let problems = outcome.problems.into_iter().filter(|_| is_lasting).chain(outcome.in_use);
        context.health.set_problems(mirror.mirror_id, Subject::State, problems.collect());
        timer::sleep(INTERVAL).await;
    }
}
