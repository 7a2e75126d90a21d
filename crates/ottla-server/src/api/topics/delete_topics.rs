//! DeleteTopics (key 20): deletes topics, by name or by id.
//!
//! Versions 1 to 6. 3 has a code for deletion that is switched off, 4 is flexible, 5 adds error messages (KIP-599), 6 topic ids (KIP-516).
//!
//! The backup saves the last records, and then the active controller decides. The response comes when this broker has dropped the topics,
//! so that the client can create a new topic of the same name at once. The files are deleted after `file.delete.delay.ms`, which lets
//! readers finish, or at once if the disk is short of room. Results are in the order of the request, one for each topic that it names.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{TopicId, TopicName};
use ottla_broker::audit::Attempts;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, DeleteTopics, DeletedTopic, Error, Image, Topic, TopicReference};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_topics_response::DeletableTopicResult;
use ottla_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, Uuid};
use ottla_security::acl::{Resource, Rights};
use ottla_security::audit::Change;

use crate::api::access::Access;
use crate::api::common::by_topic::{TopicChange, outcomes, valid_changes};
use crate::api::common::mutations::Mutations;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The first version that knows THROTTLING_QUOTA_EXCEEDED (KIP-599).
const QUOTA_ERROR_FROM: i16 = 5;

impl Handler for DeleteTopicsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

/// A topic as the request names it: by its name, by its id, or invalidly by both or neither.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TopicKey {
    name: Option<String>,
    topic_id: Option<TopicId>,
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DeleteTopicsRequest) -> Outcome<DeleteTopicsResponse> {
    let keys = topic_keys(&request);
    let is_enabled = broker.settings().topics.delete_topic_enable;
    let image = broker.image();
    let references = match is_enabled {
        true => topic_references(&image, &keys, |key| authorize(&call.rights, &image, key)),
        false => keys.iter().map(|_| Err(deletion_is_disabled(call.version))).collect(),
    };
    let distinct = wire::distinct_by(keys.into_iter().zip(references), |(key, _)| key.clone());
    let mut changes: Vec<_> = distinct.into_iter().map(|(topic, change)| TopicChange { topic, change }).collect();
    changes.iter_mut().for_each(|change| name_refused(&call.rights, &image, change));
    let mut mutations = Mutations::new(&broker.quotas, &call, QUOTA_ERROR_FROM);
    mutations.charge(&mut changes, |topic| partitions(&broker.image(), topic));
    let topics = valid_changes(&changes);
    if topics.is_empty() {
        mutations.settle::<()>(&[]);
        return Outcome::Done(response(changes, Ok(Vec::new())));
    }

    let mut attempts = Attempts::new(&broker.authorization, call.connection);
    for (position, TopicChange { topic: key, .. }) in changes.iter().enumerate().filter(|(_, it)| it.change.is_ok()) {
        attempts.add(position, Change::TopicDeleted { topic: name_of(&image, key) });
    }

    let topic_ids = Vec::from_iter(topics.iter().filter_map(|topic| find(&image, topic)).map(|topic| topic.topic_id));
    let broker = broker.clone();
    let (timeout, memory) = (wire::millis(request.timeout_ms), call.memory);
    Outcome::later(async move {
        // The changes were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        let timeout = broker.backup.before_deletion(topic_ids, timeout).await;
        let decided = broker.controller.decide(DeleteTopics { topics }, timeout).await;
        mutations.settle(decided.as_deref().unwrap_or_default());

        let response = response(changes, decided);
        attempts.settle(response.responses.iter().map(|it| it.error_code).enumerate().collect()).await;
        response
    })
}

fn partitions(image: &Image, topic: &TopicReference) -> usize {
    find(image, topic).map_or(0, |topic| topic.partitions.len())
}

fn find<'a>(image: &'a Image, topic: &TopicReference) -> Option<&'a Arc<Topic>> {
    match topic {
        TopicReference::Name(name) => image.topics.by_name(name.as_str()),
        TopicReference::Id(topic_id) => image.topics.by_id(*topic_id),
    }
}

/// Every topic that the request names. Versions up to 5 have them in one list, later versions in another.
fn topic_keys(request: &DeleteTopicsRequest) -> Vec<TopicKey> {
    let by_name = request.topic_names.iter().map(|name| TopicKey { name: Some(name.to_string()), topic_id: None });
    let by_either = request.topics.iter().map(|topic| TopicKey {
        name: topic.name.as_ref().map(|name| name.to_string()),
        topic_id: wire::named_topic_id(topic.topic_id),
    });
    by_name.chain(by_either).collect()
}

fn deletion_is_disabled(version: i16) -> Failure {
    let code = if version < 3 { ErrorCode::InvalidRequest } else { ErrorCode::TopicDeletionDisabled };
    Failure::new(code, "Topic deletion is disabled.")
}

/// The reference to each topic for the controller, or the error if the request names the topic invalidly or repeatedly. Source: Kafka
/// `ControllerApis.deleteTopics`.
fn topic_references(
    image: &Image,
    keys: &[TopicKey],
    authorize: impl Fn(&TopicKey) -> Result<(), Failure>,
) -> Vec<Result<TopicReference, Failure>> {
    let mut key_occurrences = BTreeMap::new();
    let mut id_occurrences = BTreeMap::new();
    for key in keys {
        *key_occurrences.entry(key).or_insert(0) += 1;
        *id_occurrences.entry(id_of(image, key)).or_insert(0) += 1;
    }
    let invalid = |message: &str| Err(Failure::new(ErrorCode::InvalidRequest, message));
    let reference = |key: &TopicKey| {
        let reference = match (&key.name, key.topic_id) {
            (Some(_), Some(_)) => return invalid("You may not specify both topic name and topic id."),
            (None, None) => return invalid("Neither topic name nor id were specified."),
            (Some(_), None) if key_occurrences[key] > 1 => return invalid("Duplicate topic name."),
            (None, Some(_)) if key_occurrences[key] > 1 => return invalid("Duplicate topic id."),
            (None, Some(topic_id)) => Ok(TopicReference::Id(topic_id)),
            // A topic with an invalid name cannot exist.
            (Some(name), None) => TopicName::new(name).map(TopicReference::Name).map_err(|_| Failure::unknown_topic()),
        };
        authorize(key)?;
        if id_of(image, key).is_some_and(|id| id_occurrences[&Some(id)] > 1) {
            return invalid("The provided topic name maps to an ID that was already supplied.");
        }
        reference
    };
    keys.iter().map(reference).collect()
}

/// Checks that the client may delete the topic. One that may describe it is told if it does not exist.
fn authorize(rights: &Rights, image: &Image, key: &TopicKey) -> Result<(), Failure> {
    let may_delete = |name| rights.check_topic_or_cluster(AclOperation::Delete, name).map_err(Failure::unauthorized);
    match (key.topic_id, key.name.as_deref().unwrap_or_default()) {
        _ if rights.is_unlimited() => Ok(()),
        // The controller may know an id that this broker does not, and would delete that topic unchecked.
        (Some(topic_id), _) => {
            may_delete(image.topics.by_id(topic_id).ok_or(Error::UnknownTopicId { topic_id })?.name.as_str())
        }
        (None, name) => {
            if !rights.allows(AclOperation::Delete, Resource::CLUSTER) {
                rights.check(AclOperation::Describe, Resource::topic(name)).map_err(Failure::unauthorized)?;
            }
            may_delete(name)
                .map_err(|refused| image.topics.by_name(name).map_or_else(Failure::unknown_topic, |_| refused))
        }
    }
}

/// Adds the name to the id of a topic that the client may describe and not delete.
fn name_refused(
    rights: &Rights,
    image: &Image,
    TopicChange { topic: key, change }: &mut TopicChange<TopicKey, TopicReference>,
) {
    if let Err(Failure { code: ErrorCode::TopicAuthorizationFailed, .. }) = change
        && let Some(topic) = key.topic_id.and_then(|topic_id| image.topics.by_id(topic_id))
        && rights.allows(AclOperation::Describe, Resource::topic(topic.name.as_str()))
    {
        key.name = Some(topic.name.to_string());
    }
}

/// The topic's name, or its id if this broker does not know it.
fn name_of(image: &Image, key: &TopicKey) -> String {
    let by_id = |id| image.topics.by_id(id).map_or_else(|| id.to_string(), |topic| topic.name.to_string());
    key.name.clone().or(key.topic_id.map(by_id)).unwrap_or_default()
}

fn id_of(image: &Image, key: &TopicKey) -> Option<TopicId> {
    let by_name = || image.topics.by_name(key.name.as_ref()?).map(|topic| topic.topic_id);
    key.topic_id.or_else(by_name)
}

fn response(
    changes: Vec<TopicChange<TopicKey, TopicReference>>,
    decided: Result<Vec<Result<DeletedTopic, Error>>, Failure>,
) -> DeleteTopicsResponse {
    let results = outcomes(changes, decided).map(|(key, outcome)| result(key, outcome));
    DeleteTopicsResponse::default().with_responses(results.collect())
}

fn result(key: TopicKey, deleted: Result<(TopicReference, DeletedTopic), Failure>) -> DeletableTopicResult {
    match deleted {
        Ok((_, deleted)) => DeletableTopicResult::default()
            .with_name(Some(wire::topic_name(&deleted.name)))
            .with_topic_id(wire::topic_id(deleted.topic_id))
            .with_error_message(None),
        Err(failure) => DeletableTopicResult::default()
            .with_name(key.name.map(wire::topic_name))
            .with_topic_id(key.topic_id.map_or(Uuid::nil(), wire::topic_id))
            .with_error_code(failure.code.code())
            .with_error_message(failure.message.map(wire::text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by_name(name: &str) -> TopicKey {
        TopicKey { name: Some(name.to_owned()), topic_id: None }
    }

    fn by_id(byte: u8) -> TopicKey {
        TopicKey { name: None, topic_id: Some(TopicId(ottla_base::Uuid([byte; 16]))) }
    }

    fn messages(keys: &[TopicKey]) -> Vec<Option<String>> {
        let references = topic_references(&Image::empty(), keys, |_| Ok(()));
        references.into_iter().map(|reference| reference.err().map(|failure| failure.message.unwrap())).collect()
    }

    #[test]
    fn a_topic_must_be_named_once_and_either_by_name_or_by_id() {
        let both = TopicKey { name: Some("a".to_owned()), ..by_id(1) };
        let neither = TopicKey { name: None, topic_id: None };
        let keys = [by_name("b"), by_name("c"), by_name("b"), by_id(2), by_id(3), by_id(2), both, neither];
        let messages = messages(&keys);
        let messages: Vec<_> = messages.iter().map(Option::as_deref).collect();
        assert_eq!(
            messages,
            [
                Some("Duplicate topic name."),
                None,
                Some("Duplicate topic name."),
                Some("Duplicate topic id."),
                None,
                Some("Duplicate topic id."),
                Some("You may not specify both topic name and topic id."),
                Some("Neither topic name nor id were specified."),
            ]
        );
    }

    #[test]
    fn a_name_that_no_topic_can_have_is_unknown() {
        let references = topic_references(&Image::empty(), &[by_name("a/b")], |_| Ok(()));
        assert_eq!(references[0].as_ref().map_err(|failure| failure.code), Err(ErrorCode::UnknownTopicOrPartition));
    }

    #[test]
    fn disabled_deletion_has_its_own_error_code_from_version_3_on() {
        assert_eq!(deletion_is_disabled(2).code, ErrorCode::InvalidRequest);
        assert_eq!(deletion_is_disabled(3).code, ErrorCode::TopicDeletionDisabled);
    }
}
