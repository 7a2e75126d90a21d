//! Creating and deleting topics with retries.

use std::time::Duration;

use ottla_protocol::ErrorCode;

use super::cluster::ClusterClient;
use super::messages;
use crate::journal::Journal;

/// Time limit for a response before the request is sent again.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);

/// Creates a topic. Retries until the topic exists; the caller sets a deadline.
pub(crate) async fn create(
    cluster: &mut ClusterClient,
    journal: &Journal,
    name: &str,
    partitions: i32,
    configs: &[(&str, String)],
) {
    let request = messages::create_topic(name, partitions, configs);
    loop {
        let answer = cluster.call(messages::CREATE_TOPICS, &request, RESPONSE_TIMEOUT).await;
        let result = answer.ok().and_then(|response| response.topics.into_iter().next());
        // While all brokers are fenced, the answer is INVALID_REPLICATION_FACTOR, as from Kafka. Only its message says that this passes.
        let result =
            result.filter(|result| !result.error_message.as_ref().is_some_and(|message| message.contains("fenced")));
        let code = result.map(|result| result.error_code);
        match code.and_then(ErrorCode::from_code) {
            // An earlier attempt may have succeeded although its response was lost.
            Some(ErrorCode::None | ErrorCode::TopicAlreadyExists) => return,
            Some(code) if is_refusal(code) => {
                return journal.violation(format_args!("CreateTopics of {name} is answered {code}"));
            }
            _ => cluster.back_off().await,
        }
    }
}

/// Deletes a topic. Retries until the topic is gone; the caller sets a deadline.
pub(crate) async fn delete(cluster: &mut ClusterClient, journal: &Journal, name: &str) {
    let request = messages::delete_topic(name);
    loop {
        let answer = cluster.call(messages::DELETE_TOPICS, &request, RESPONSE_TIMEOUT).await;
        let code = answer.ok().and_then(|response| response.responses.first().map(|topic| topic.error_code));
        match code.and_then(ErrorCode::from_code) {
            Some(ErrorCode::None | ErrorCode::UnknownTopicOrPartition) => return,
            Some(code) if is_refusal(code) => {
                return journal.violation(format_args!("DeleteTopics of {name} is answered {code}"));
            }
            _ => cluster.back_off().await,
        }
    }
}

/// Returns true if the topic exists, and `None` if no usable response arrived.
pub(crate) async fn exists(cluster: &mut ClusterClient, name: &str) -> Option<bool> {
    let answer = cluster.call(messages::METADATA, &messages::metadata(name), RESPONSE_TIMEOUT).await;
    match ErrorCode::from_code(answer.ok()?.topics.first()?.error_code)? {
        ErrorCode::None => Some(true),
        ErrorCode::UnknownTopicOrPartition => Some(false),
        _ => None,
    }
}

fn is_refusal(code: ErrorCode) -> bool {
    // A node that stops or has a full disk answers with these codes.
    let is_passing = matches!(code, ErrorCode::BrokerNotAvailable | ErrorCode::KafkaStorageError);
    !code.is_retriable() && !is_passing
}
