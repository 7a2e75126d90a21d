//! The dialogue of all commands that plan reassignments: preview, confirm, execute, and report progress.

mod events;
mod preview;

use anyhow::{Context as _, anyhow, bail, ensure};
use ottla_admin::reassignments::{self, Execution, Goal, Outcomes, Topology};
use ottla_admin::text::counted;
use ottla_admin::{Admin, Error};

pub(super) use self::events::report;
use self::preview::Preview;
use super::connect::Session;
use super::terminal::confirm::confirm;
use super::terminal::output::{Output, note, write_to_stdout};
use super::terminal::stop_signal::StopSignal;
pub(super) use ottla_admin::text::parse_rate;

const STILL_RUNNING: &str = "the reassignments continue: run the same command again to track them and remove their throttle, or cancel \
                             them with `ottla partition reassign --cancel`";

/// The options of commands that plan reassignments.
#[derive(Debug, clap::Args)]
pub(super) struct PlanOptions {
    /// Limit each broker's reassignment traffic, in bytes per second: 50M, 1GiB [default: no limit]
    #[arg(long, value_name = "RATE", allow_negative_numbers = true, value_parser = parse_rate)]
    pub(super) throttle: Option<u64>,

    /// Validate and show the changes without making them
    #[arg(long)]
    pub(super) dry_run: bool,

    /// Do not prompt for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
}

impl PlanOptions {
    /// Shows the plan for `goal`, and executes it once confirmed. `next_step` describes, for the prompt, what the caller does afterwards.
    pub(super) async fn execute(
        &self,
        session: &Session,
        topology: Topology,
        goal: Goal,
        next_step: Option<&str>,
        output: Output,
    ) -> anyhow::Result<()> {
        let is_drain = matches!(goal, Goal::Drain(_));
        let plan = session.plan_reassignment(topology, goal).await.map_err(|error| advise(error, is_drain))?;
        output.show(&plan, &Preview { plan: &plan, throttle: self.throttle })?;
        plan.warnings.iter().map(preview::warning).for_each(note);
        if self.dry_run {
            return Ok(());
        }
        let (total, new) = (plan.moves.len(), plan.moves.len() - plan.moves_in_progress());
        let moves = (new > 0).then(|| format!("moves {}", partitions(new)));
        let steps: Vec<&str> = moves.as_deref().into_iter().chain(next_step).collect();
        if !self.yes && !steps.is_empty() {
            confirm(&format!("This {}", steps.join(", and ")))?;
        }

        let execution = session.start_plan(plan, self.throttle, report).await?;
        let rejections = execution.outcomes().iter().filter_map(|(partition, it)| Some((partition, it.as_ref()?)));
        let rejections: Vec<_> = rejections.map(|(partition, rejection)| format!("{partition}: {rejection}")).collect();
        rejections.iter().for_each(note);
        complete(session, execution).await?;
        ensure!(rejections.is_empty(), "the controller rejected the reassignment of {}", partitions(rejections.len()));
        if !output.json && total > 0 {
            write_to_stdout(format!("moved {}\n", partitions(total)).as_bytes())?;
        }
        Ok(())
    }
}

/// Fetches the topology for a plan, and names the brokers that are or may be cordoned.
pub(super) async fn topology(admin: &Admin) -> anyhow::Result<Topology> {
    let topology = admin.topology_with_cordons().await?;
    for (id, broker) in topology.brokers.iter().filter(|(_, broker)| broker.is_running) {
        match broker.is_cordoned {
            Some(true) => note(events::cordoned(*id)),
            Some(false) => {}
            None => {
                note(format_args!("broker {id} did not report its configs: the plan may use it even if it is cordoned"))
            }
        }
    }
    Ok(topology)
}

/// Waits for `execution` and finishes it. A signal ends the wait, but not the reassignments.
pub(super) async fn complete(session: &Session, mut execution: Execution<'_>) -> anyhow::Result<Outcomes> {
    let mut stop = StopSignal::listen()?;
    tokio::select! {
        outcome = execution.wait() => outcome.map_err(|error| session.advise(error.into())).context(STILL_RUNNING)?,
        () = stop.received() => bail!("interrupted; {STILL_RUNNING}"),
    }
    Ok(execution.finish().await?)
}

/// Adds the advice that depends on the goal: only a drain can be rescued by a lower replication factor.
fn advise(error: Error, is_drain: bool) -> anyhow::Error {
    match &error {
        Error::Reassignment(reassignments::Error::NotEnoughBrokers { topic, available: available @ 1.., .. })
            if is_drain =>
        {
            anyhow!(
                "{error}: start another broker, and wait until `ottla cluster describe` lists it; only to shrink the cluster, run \
                 `ottla topic alter {topic} --replication-factor {available}`"
            )
        }
        _ => error.into(),
    }
}

fn partitions(count: usize) -> String {
    counted(count, "partition", "partitions")
}
