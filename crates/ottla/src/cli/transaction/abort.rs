//! `ottla transaction abort`.

use ottla_admin::TopicPartition;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla transaction abort`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "With an id, the coordinator aborts the transaction in all its partitions, and fences the producer, which must restart.

With --topic, a hanging transaction is aborted in one partition. `ottla transaction find-hanging` shows the three values. With
ACLs, both need DESCRIBE on the topic __transaction_state and on all transactional ids: a transaction that is hidden appears to hang.

Examples:
    ottla transaction abort payments-1
    ottla transaction abort --topic orders --partition 3 --start-offset 1520"
)]
pub(super) struct Abort {
    /// The transactional id
    #[arg(required_unless_present = "topic", conflicts_with_all = ["topic", "partition", "start_offset"])]
    id: Option<String>,

    /// The topic of a hanging transaction
    #[arg(long, requires_all = ["partition", "start_offset"])]
    topic: Option<String>,

    /// Its partition
    #[arg(short, long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,

    /// The offset of its first record
    #[arg(long, value_name = "OFFSET", allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(0..))]
    start_offset: Option<i64>,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(abort: &Abort) -> anyhow::Result<()> {
    abort.connect.run(async |admin| match (&abort.id, &abort.topic, abort.partition.zip(abort.start_offset)) {
        (Some(id), ..) => {
            let aborted = admin.abort_transaction(id).await?;
            abort.output.show(&aborted, &format!("aborted the transaction of {id}, and fenced its producer\n"))
        }
        (None, Some(topic), Some((partition, start_offset))) => {
            let aborted = admin.abort_hanging_transaction(&TopicPartition::new(topic, partition), start_offset).await?;
            let producer = aborted.producer_id;
            let done = format!("aborted the transaction of producer {producer} in partition {partition} of {topic}\n");
            abort.output.show(&aborted, &done)
        }
        _ => unreachable!("clap requires an id or all three options"),
    })
}
