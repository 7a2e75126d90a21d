//! `ottla topic`: creates, lists, describes, alters and deletes topics.

mod alter;
mod create;
mod delete;
mod delete_records;
mod describe;
mod list;

use anyhow::bail;
use ottla_client::Topics;
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;
use ottla_protocol::messages::{StrBytes, TopicName};

pub(super) use self::delete_records::delete_records;
use super::connect::Session;
use super::refusal::Refusal;

/// The arguments of `ottla topic`.
#[derive(Debug, clap::Args)]
pub(super) struct Topic {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Create a topic
    Create(create::Create),
    /// List the topics
    List(list::List),
    /// Show partitions, leaders, offsets and settings of topics
    Describe(describe::Describe),
    /// Change the settings of a topic, add partitions, or change the number of replicas
    Alter(alter::Alter),
    /// Delete topics, with all their records
    Delete(delete::Delete),
    /// Delete the oldest records of a topic
    DeleteRecords(delete_records::DeleteRecords),
}

pub(super) fn run(topic: Topic) -> anyhow::Result<()> {
    match topic.action {
        Action::Create(create) => create::run(&create),
        Action::List(list) => list::run(&list),
        Action::Describe(describe) => describe::run(&describe),
        Action::Alter(alter) => alter::run(&alter),
        Action::Delete(delete) => delete::run(&delete),
        Action::DeleteRecords(delete) => delete_records::run(&delete),
    }
}

/// A topic's name as messages carry it.
pub(super) fn topic_name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.to_owned()))
}

/// The partitions of a topic, ascending. Errors: the topic does not exist.
pub(super) async fn partitions(session: &Session, topic: &str) -> anyhow::Result<Vec<i32>> {
    let found = find(session, topic).await?;
    let mut partitions: Vec<i32> = found.partitions.iter().map(|partition| partition.partition_index).collect();
    partitions.sort_unstable();
    Ok(partitions)
}

/// The error message about a partition that is not among the `count` partitions of its topic.
pub(super) fn no_partition(topic: &str, partition: i32, count: usize) -> String {
    format!("topic {topic} has no partition {partition}: it has {count}, counted from 0")
}

/// The metadata of one topic. Errors: the topic does not exist.
pub(super) async fn find(session: &Session, topic: &str) -> anyhow::Result<MetadataResponseTopic> {
    session
        .retrying(async || {
            let response = session.cluster.metadata(Topics::Named(&[topic])).await?;
            let Some(found) = response.topics.into_iter().next() else { bail!("the broker does not tell of {topic}") };
            match Refusal::of(found.error_code, None) {
                None => Ok(found),
                Some(refusal) if refusal.is_retriable() && !refusal.is_transient() => {
                    bail!("there is no topic {topic}: `ottla topic create {topic}` creates it")
                }
                Some(refusal) => Err(refusal.into()),
            }
        })
        .await
}
