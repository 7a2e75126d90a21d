//! `ottla queue create`.

use std::time::Duration;

use anyhow::anyhow;
use ottla_admin::queues::{self, NewQueue, QueueName, Rate};
use ottla_admin::text::counted;
use ottla_admin::{Error, Rejection};
use ottla_protocol::ErrorCode;

use super::describe::settings_text;
use super::{Named, advise, title};
use crate::cli::args::duration;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};

/// The group configs that options set.
const OPTIONS: [(&str, &str); 7] = [
    ("share.delivery.count.limit", "--attempts"),
    ("share.retry.backoff.ms", "--backoff"),
    ("share.retry.backoff.max.ms", "--backoff-max"),
    ("share.record.lock.duration.ms", "--lock"),
    ("share.delivery.rate.max", "--rate"),
    ("share.active.records.max", "--concurrency"),
    ("errors.deadletterqueue.topic.name", "--dead-letter-topic"),
];

/// The arguments of `ottla queue create`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Creates the topic NAME, the dead-letter topic and the share group, as far as they are missing. It is safe to repeat: the
settings that you name are changed, and the others stay. The records that an existing topic has become jobs.

Examples:
    ottla queue create mail --attempts 3 --backoff 2s
    ottla queue create signups --group welcome-mail --rate 10/m
    ottla queue create payments --order-by-key"
)]
pub(super) struct Create {
    #[command(flatten)]
    queue: Named,

    /// Deliveries of a job before it is dead; brokers allow up to 10 by default [default: 5]
    #[arg(
        short,
        long,
        value_name = "NUMBER",
        allow_negative_numbers = true,
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    attempts: Option<u16>,

    /// Pause before the second attempt, which doubles with each further one [default: 2s]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true, value_parser = duration::parse)]
    backoff: Option<Duration>,

    /// The longest pause [default: 1h]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true, value_parser = duration::parse)]
    backoff_max: Option<Duration>,

    /// Time after which a silent worker loses its job; brokers allow 15s to 1h by default [default: 30s]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true, value_parser = duration::parse)]
    lock: Option<Duration>,

    /// The most deliveries to all workers together, as in 100 (a second), 10/m or 5/30s; 0 for no limit [default: 0]
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true)]
    rate: Option<Rate>,

    /// The most jobs that all workers together run at a time; 0 for no limit [default: 0]
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    concurrency: Option<u32>,

    /// Run the jobs of one key one at a time and in order, retries included; jobs without a key stay unordered
    #[arg(long)]
    order_by_key: bool,

    /// Switch the order by key off again
    #[arg(long, conflicts_with = "order_by_key")]
    no_order_by_key: bool,

    /// The topic for dead jobs [default: dlq.GROUP]
    #[arg(long, value_name = "TOPIC")]
    dead_letter_topic: Option<String>,

    /// Number of partitions of a new topic; any number of workers can share one [default: 1]
    #[arg(short, long, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,

    /// Replicas per partition of new topics [default: as for `ottla topic create`]
    #[arg(short, long, allow_negative_numbers = true, value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(create: &Create) -> anyhow::Result<()> {
    let queue = NewQueue {
        name: create.queue.name(),
        partitions: create.partitions,
        replication_factor: create.replication_factor,
        attempts: create.attempts,
        backoff: create.backoff,
        backoff_max: create.backoff_max,
        lock: create.lock,
        rate: create.rate,
        concurrency: create.concurrency,
        order_by_key: (create.order_by_key || create.no_order_by_key).then_some(create.order_by_key),
        dead_letter_topic: create.dead_letter_topic.clone(),
        may_convert: true,
    };
    create.connect.run(async |admin| {
        let created = admin.create_queue(&queue).await.map_err(|error| explain(error, &queue.name))?;
        let (topic, partitions, factor) = (&queue.name.topic, created.partitions, created.replication_factor);
        if create.partitions.is_some_and(|wanted| usize::try_from(wanted) != Ok(partitions)) {
            note(format_args!(
                "topic {topic} keeps its {}: see `ottla topic alter`",
                counted(partitions, "partition", "partitions")
            ));
        }
        if create.replication_factor.is_some_and(|wanted| usize::try_from(wanted) != Ok(factor)) {
            note(format_args!(
                "topic {topic} keeps its replication factor of {factor}: see `ottla partition reassign`"
            ));
        }
        if let Err(Error::Queue(queues::Error::UnknownQueue(_))) = admin.describe_queue(&queue.name).await {
            note("the group has workers, so this queue is listed, and retention waits for it, only once one of them reads the topic");
        }
        for warning in &created.warnings {
            note(format_args!("warning: {warning}"));
        }
        let name = title(&queue.name);
        let heading = if created.created { format!("created {name}") } else { format!("{name} exists") };
        let settings = settings_text(&created.settings);
        create.output.show(
            &created,
            &format_args!("{heading}: partitions {partitions}, replication factor {factor}\n{settings}\n"),
        )
    })
}

/// Names the option whose value a broker has rejected, or the ACLs that may be missing.
fn explain(error: Error, name: &QueueName) -> anyhow::Error {
    let QueueName { topic, group } = name;
    let message = error.rejection().and_then(Rejection::message).unwrap_or_default();
    let names_option = OPTIONS.iter().any(|(config, _)| message.contains(*config));

    match error.code() {
        Some(ErrorCode::InvalidConfig) if names_option => anyhow!(with_options(message)),
        Some(ErrorCode::GroupAuthorizationFailed) => {
            anyhow!("{error}: you need READ and ALTER_CONFIGS on group {group}")
        }
        Some(ErrorCode::TopicAuthorizationFailed) => anyhow!(
            "{error}: you need CREATE and ALTER_CONFIGS on topic {topic} and its dead-letter topic, and READ on {topic}"
        ),
        _ => advise(error, name),
    }
}

/// A broker's `message`, which has Kafka's words, with options in place of configs and spans in place of milliseconds.
fn with_options(message: &str) -> String {
    let has_millis = message.contains(".ms");
    let message = message.replace("for configuration ", "for ");
    let words = message.split(' ').map(|word| {
        let term = word.trim_matches(|c: char| "():;".contains(c));
        let option = OPTIONS.iter().find(|(config, _)| *config == term);
        match (option, term.parse::<u64>()) {
            (Some((_, option)), _) => word.replace(term, option),
            (None, Ok(millis)) if has_millis => word.replace(term, &duration::format(millis)),
            _ if term.starts_with("group.share.") || term.ends_with(".prefix") => format!("the broker setting {word}"),
            _ => word.to_owned(),
        }
    });
    Vec::from_iter(words).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_config_is_named_by_its_option() {
        for (message, expected) in [
            (
                "share.delivery.count.limit must be less than or equal to group.share.max.delivery.count.limit (10)",
                "--attempts must be less than or equal to the broker setting group.share.max.delivery.count.limit (10)",
            ),
            (
                "share.retry.backoff.ms (3660000) must be at most share.retry.backoff.max.ms (3600000)",
                "--backoff (61m) must be at most --backoff-max (1h)",
            ),
            (
                "Invalid value 0 for configuration share.record.lock.duration.ms: Value must be at least 1000",
                "Invalid value 0ms for --lock: Value must be at least 1s",
            ),
        ] {
            assert_eq!(with_options(message), expected);
        }
    }

    #[test]
    fn a_denial_names_the_acls_and_their_resource() {
        let name = QueueName::new("mail", Some("senders"));
        let explained = |code| explain(Rejection::from(code).into(), &name).to_string();

        assert!(explained(ErrorCode::GroupAuthorizationFailed).ends_with("ALTER_CONFIGS on group senders"));
        assert!(explained(ErrorCode::TopicAuthorizationFailed).contains("ALTER_CONFIGS on topic mail and"));
    }
}
