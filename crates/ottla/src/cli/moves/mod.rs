//! The work that all commands share which move many partitions.
//!
//! ```text
//!   survey.rs, sizes.rs ──► plan/ ──► summary.rs, ask ──► cordon.rs, throttle.rs ──► reassign
//!                                                                          ──► progress.rs ──► leaders, throttle.rs
//! ```
//!
//! The cluster gets all moves at once and carries them out by itself. A command keeps no state: run again, it plans from the replicas that
//! moving partitions will have, so that it finds nothing new to move and follows what is under way.

mod cordon;
mod plan;
mod progress;
mod proposal;
mod sizes;
mod summary;
mod survey;
pub(super) mod throttle;

use anyhow::{Context as _, bail};
use ottla_protocol::ErrorCode;
use serde::Serialize;

pub(super) use self::plan::Goal;
pub(super) use self::proposal::propose;
use self::sizes::Sizes;
use self::summary::Summary;
pub(super) use self::survey::Survey;
use self::throttle::Throttle;
use super::confirm::confirm;
use super::connect::Session;
use super::output::{Output, counted, note, write_to_stdout};
use super::partition::{Election, Name, Outcomes, elect, reassign};
use super::stop_signal::StopSignal;

/// The most partitions or topics in one request.
const REQUEST_ITEMS_MAX: usize = 500;

const GOING_ON: &str = "the cluster goes on moving partitions: run the same command again to follow them and to remove their throttle, or \
                        stop them with `ottla partition reassign --cancel`";

/// The arguments of commands that plan moves.
#[derive(Debug, clap::Args)]
pub(super) struct Moving {
    /// The bytes a second that each broker may send, and receive, for the copies: 50M, 1GiB [default: no limit]
    #[arg(long, value_name = "RATE", allow_negative_numbers = true, value_parser = throttle::rate)]
    pub(super) throttle: Option<u64>,

    /// Only check and show what would be done
    #[arg(long)]
    pub(super) dry_run: bool,

    /// Do not ask
    #[arg(short, long)]
    pub(super) yes: bool,
}

/// A change of one partition's replicas.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Move {
    #[serde(flatten)]
    name: Name,
    from: Vec<i32>,
    /// The new replicas, the preferred leader first.
    to: Vec<i32>,
    /// True if the cluster is carrying it out already.
    under_way: bool,
}

impl Move {
    /// The brokers that have to copy the partition.
    fn adding(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }
}

impl Moving {
    /// Plans the moves to `goal`, shows them, asks, and carries them out. `sequel` is what the caller will do afterwards, for the question.
    pub(super) async fn reach(
        &self,
        session: &Session,
        survey: &Survey,
        goal: &Goal,
        sequel: Option<&str>,
        output: Output,
    ) -> anyhow::Result<()> {
        let sizes = Sizes::measure(session, survey).await;
        let moves = moves_to(goal, survey, &sizes)?;
        let summary = Summary::new(survey, &sizes, &moves, self.throttle);
        output.show(&summary, &summary)?;
        summary.warnings().for_each(note);
        if self.dry_run {
            return Ok(());
        }
        let new = moves.iter().filter(|it| !it.under_way).count();
        let moving = (new > 0).then(|| format!("moves {}", counted(new, "partition", "partitions")));
        let steps: Vec<&str> = moving.as_deref().into_iter().chain(sequel).collect();
        if !self.yes && !steps.is_empty() {
            confirm(&format!("This {}", steps.join(", and ")))?;
        }
        if let Goal::Drain(brokers) = goal {
            cordon::set(session, survey, brokers).await;
        }
        let (outcomes, throttle) = begin(session, survey, &moves, self.throttle).await?;
        let refused: Vec<_> = outcomes.iter().filter_map(|(name, refusal)| Some((name, refusal.as_ref()?))).collect();
        refused.iter().for_each(|(name, refusal)| note(format_args!("{name}: {refusal}")));
        finish(session, &moves, &outcomes, throttle).await?;
        if !refused.is_empty() {
            bail!("the cluster has refused to move {}", counted(refused.len(), "partition", "partitions"));
        }
        let concerned = survey.partitions.iter().filter(|(name, it)| goal.concerns(name, &it.all_replicas()));
        elect_preferred(session, &concerned.map(|(name, _)| name.clone()).collect::<Vec<_>>()).await?;
        if !output.json && !moves.is_empty() {
            write_to_stdout(format!("moved {}\n", counted(moves.len(), "partition", "partitions")).as_bytes())?;
        }
        Ok(())
    }
}

/// The moves that lead to `goal`, with those that are under way.
fn moves_to(goal: &Goal, survey: &Survey, sizes: &Sizes) -> anyhow::Result<Vec<Move>> {
    let placements = survey.partitions.iter().map(|(name, partition)| plan::Placement {
        name: name.clone(),
        replicas: partition.target().to_vec(),
        in_sync: partition.in_sync.clone(),
        bytes: sizes.of_partition(name),
    });
    let planned = plan::plan(&survey.brokers, &placements.collect::<Vec<_>>(), goal)?;
    let moves = survey.partitions.iter().zip(planned).filter(|((name, partition), to)| {
        goal.concerns(name, &partition.all_replicas()) && (partition.moving_to.is_some() || partition.replicas != *to)
    });
    moves.map(|((name, _), to)| survey.move_of(name, to)).collect()
}

/// Throttles `moves` to `rate`, and begins those that are not under way. Each succeeds or fails by itself.
pub(super) async fn begin(
    session: &Session,
    survey: &Survey,
    moves: &[Move],
    rate: Option<u64>,
) -> anyhow::Result<(Outcomes, Option<Throttle>)> {
    let throttle = match rate {
        Some(rate) => Some(throttle::set(session, survey, moves, rate).await?),
        None => None,
    };
    let (under_way, new): (Vec<_>, Vec<_>) = moves.iter().partition(|it| it.under_way);
    let mut outcomes: Outcomes = under_way.iter().map(|it| (it.name.clone(), None)).collect();
    for moves in new.chunks(REQUEST_ITEMS_MAX) {
        outcomes
            .extend(reassign(session, moves.iter().map(|it| (it.name.clone(), Some(it.to.clone()))).collect()).await?);
    }
    Ok((outcomes, throttle))
}

/// Follows the `moves` that [`begin`] has begun to their end, and removes the throttles that are needed no more. Errors: the command is
/// interrupted, the cluster is out of reach, or somebody else has changed a move.
pub(super) async fn finish(
    session: &Session,
    moves: &[Move],
    begun: &Outcomes,
    mut throttle: Option<Throttle>,
) -> anyhow::Result<()> {
    let refused: Vec<&Name> = begun.iter().filter(|(_, refusal)| refusal.is_some()).map(|(name, _)| name).collect();
    let followed: Vec<&Move> = moves.iter().filter(|it| !refused.contains(&&it.name)).collect();
    let mut stop = StopSignal::listen()?;
    let diverted = tokio::select! {
        followed = progress::follow(session, &followed, throttle.as_mut()) => {
            followed.map_err(|error| session.advise(error)).context(GOING_ON)?
        }
        () = stop.received() => bail!("interrupted; {GOING_ON}"),
    };
    throttle::remove_unneeded(session, if throttle.is_some() { moves } else { &[] }).await?;
    if diverted > 0 {
        bail!("another command has cancelled or changed {}", counted(diverted, "move", "moves"));
    }
    Ok(())
}

/// Has the first replica of each partition lead it now, and not only at the cluster's next check.
async fn elect_preferred(session: &Session, partitions: &[Name]) -> anyhow::Result<()> {
    let mut waiting = 0;
    for partitions in partitions.chunks(REQUEST_ITEMS_MAX) {
        let outcomes = elect(session, Election::Preferred, Some(partitions.to_vec())).await?;
        let refusals = outcomes.iter().filter_map(|(_, refusal)| refusal.as_ref()?.code());
        waiting += refusals.filter(|code| *code == ErrorCode::PreferredLeaderNotAvailable).count();
    }
    if waiting > 0 {
        let partitions = counted(waiting, "partition", "partitions");
        note(format_args!("the preferred leader of {partitions} is not in sync, so another replica leads for now"));
    }
    Ok(())
}
