//! `ottla topic delete-records`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use ottla_client::Topics;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::DeleteRecordsRequest;
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use serde::Serialize;

use super::{no_partition, partitions, topic_name};
use crate::cli::confirm::confirm;
use crate::cli::connect::{Connect, Session};
use crate::cli::offsets::{self, Position};
use crate::cli::output::{Output, counted};
use crate::cli::place::Place;
use crate::cli::refusal::Refusal;
use crate::cli::table::{Table, or_dash};

const VERSIONS: RangeInclusive<i16> = 0..=2;

/// The time that a leader gets beyond the request's timeout, to say which partitions have timed out.
const ANSWER_MAX: Duration = Duration::from_secs(6);

/// The arguments of `ottla topic delete-records`.
#[derive(Debug, clap::Args)]
#[command(after_help = "--before takes a word, an offset, a time, or how long ago:
    end    42    2030-01-31T10:00:00Z    12h

Examples:
    ottla topic delete-records orders --before 12h
    ottla topic delete-records orders --partition 3 --before 1500 --yes")]
pub(super) struct DeleteRecords {
    /// The topic's name
    topic: String,

    /// The first record to keep; `end` keeps none
    #[arg(long, value_name = "WHERE", value_parser = Place::parse)]
    before: Place,

    /// Partitions, as in 0,2; all if not given
    #[arg(short, long, value_delimiter = ',')]
    partition: Vec<i32>,

    /// Do not ask
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output for one partition.
#[derive(Debug, Serialize)]
struct Outcome {
    partition: i32,
    old_beginning: i64,
    new_beginning: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// The new first offset of each partition.
type LowWatermarks = BTreeMap<i32, Result<i64, Refusal>>;

pub(super) fn run(delete: &DeleteRecords) -> anyhow::Result<()> {
    delete.connect.run(async |session| {
        let topic = &delete.topic;
        let chosen = delete.chosen(session).await?;
        let beginnings = offsets::find(session, topic, &chosen, Position::Beginning).await?;
        let targets = delete.before.find(session, topic, &chosen).await?;
        let ends = offsets::find(session, topic, &chosen, Position::End).await?;
        let mut records = 0;
        for (((partition, target), beginning), end) in targets.iter().zip(beginnings.values()).zip(ends.values()) {
            ensure!(target <= end, "partition {partition} ends at offset {end}, before {target}: nothing was deleted");
            records += (target - beginning).max(0);
        }
        if records > 0 && !delete.yes {
            confirm(&format!("This deletes up to {} of {topic} for good", counted(records, "record", "records")))?;
        }
        show(&delete_records(session, topic, &targets).await?, &beginnings, delete.output)
    })
}

impl DeleteRecords {
    async fn chosen(&self, session: &Session) -> anyhow::Result<Vec<i32>> {
        let mut all = partitions(session, &self.topic).await?;
        if let Some(missing) = self.partition.iter().find(|partition| !all.contains(partition)) {
            bail!(no_partition(&self.topic, *missing, all.len()));
        }
        all.retain(|partition| self.partition.is_empty() || self.partition.contains(partition));
        Ok(all)
    }
}

fn show(results: &LowWatermarks, beginnings: &BTreeMap<i32, i64>, output: Output) -> anyhow::Result<()> {
    let (mut table, mut outcomes) = (Table::new(["partition", "began at", "begins at"]), Vec::new());
    for ((&partition, result), &old_beginning) in results.iter().zip(beginnings.values()) {
        let (new_beginning, error) = (result.as_ref().ok().copied(), result.as_ref().err().map(explain));
        table.row([partition.to_string(), old_beginning.to_string(), or_dash(new_beginning)]);
        outcomes.push(Outcome { partition, old_beginning, new_beginning, error });
    }
    output.show(&outcomes, &table)?;
    match outcomes.into_iter().find_map(|outcome| Some((outcome.partition, outcome.error?))) {
        Some((partition, error)) => bail!("partition {partition}: {error}"),
        None => Ok(()),
    }
}

fn explain(refusal: &Refusal) -> String {
    let words = match refusal.code() {
        Some(ErrorCode::PolicyViolation) => "the topic's cleanup.policy is compact, without delete",
        Some(ErrorCode::InvalidTopic) => "the cluster's own topics keep their records",
        Some(ErrorCode::RequestTimedOut) => {
            "too few replicas have confirmed the deletion: see `ottla cluster describe`"
        }
        _ => return refusal.to_string(),
    };
    words.to_owned()
}

/// Deletes the records before an offset in each partition of `offsets`; -1 stands for the end. Tries again while leaders change. Errors: a
/// broker cannot be reached.
pub(in crate::cli) async fn delete_records(
    session: &Session,
    topic: &str,
    offsets: &BTreeMap<i32, i64>,
) -> anyhow::Result<LowWatermarks> {
    let mut results: LowWatermarks = offsets.keys().map(|partition| (*partition, Err(Refusal::no_leader()))).collect();
    match session.retrying(async || ask_leaders(session, topic, offsets, &mut results).await).await {
        Err(error) if !error.is::<Refusal>() => Err(error),
        _ => Ok(results),
    }
}

/// Asks for the partitions that have no final result yet. Errors: a transient refusal if some still have none.
async fn ask_leaders(
    session: &Session,
    topic: &str,
    offsets: &BTreeMap<i32, i64>,
    results: &mut LowWatermarks,
) -> anyhow::Result<()> {
    let is_open = |result: &Result<i64, Refusal>| result.as_ref().is_err_and(Refusal::is_transient);
    session.cluster.metadata(Topics::Named(&[topic])).await?;
    let mut led: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (&index, &offset) in offsets.iter().filter(|(index, _)| is_open(&results[index])) {
        let partition = DeleteRecordsPartition::default().with_partition_index(index).with_offset(offset);
        led.entry(session.cluster.leader(topic, index)).or_default().push(partition);
    }
    for (leader, partitions) in led {
        // Any broker tells why a partition has no leader: it may not exist.
        let broker =
            if leader.is_some() { session.leader_broker(leader).await? } else { session.cluster.any().await? };
        let named = DeleteRecordsTopic::default().with_name(topic_name(topic)).with_partitions(partitions);
        let request = DeleteRecordsRequest::default().with_topics(vec![named]).with_timeout_ms(session.timeout_ms());
        let response = broker.call_within(session.timeout.saturating_add(ANSWER_MAX), VERSIONS, &request).await?;
        for answer in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let result = results.get_mut(&answer.partition_index).context("the broker tells of another partition")?;
            *result = Refusal::check(answer.error_code, None).map(|()| answer.low_watermark);
        }
    }
    if results.values().any(is_open) { Err(Refusal::no_leader().into()) } else { Ok(()) }
}
