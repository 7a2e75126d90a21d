//! Metadata (key 3): brokers, topics, partitions and their leaders. It may create requested topics that do not exist.
//!
//! Versions 0 to 13. 0 requests all topics by an empty list, later versions by null. 1 adds the controller, racks and internal topics, 2
//! the cluster id, 4 lets the client decline auto-creation, 5 adds offline replicas (KIP-112), 6 tells a missing listener from a missing
//! leader, 7 adds leader epochs (KIP-320), 8 authorized operations (KIP-430; 11 removes those of the cluster), 9 is flexible, 10 adds topic
//! ids (KIP-516), by which 12 can request topics, 13 has an error for the whole response (KIP-1102), which is never used.
//!
//! Everything in a response comes from one image: the one that this broker has applied. Unlike in Kafka, the response waits for topics that
//! it creates (see `auto_creation.rs`), and for the successor of a leader that has just died (`lost_leaders.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, TopicId, TopicName};
use ottla_broker::topics::auto_creation::is_creatable;
use ottla_broker::topics::internal::{is_internal, is_internal_in};
use ottla_broker::topics::{auto_creation, propagation};
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, Image, Topic};
use ottla_net::{ConnectionInfo, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use ottla_protocol::messages::{self, MetadataRequest, MetadataResponse};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::common::client_view::ClientView;
use crate::api::common::mutations::charge_auto_creation;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The time for which a broker that is cut off answers a client that looks for leaders. An operator's command is done by then.
const CUT_OFF_PATIENCE: Duration = Duration::from_millis(500);

impl Handler for MetadataRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut MetadataResponse) -> impl Iterator<Item = &mut i16> {
        response.topics.iter_mut().map(|topic| &mut topic.error_code)
    }
}

/// The requested topics, without repetitions.
#[derive(Debug, PartialEq, Eq)]
enum RequestedTopics {
    All,
    Names(BTreeSet<String>),
    Ids(BTreeSet<TopicId>),
}

/// A Metadata request: all that its response depends on besides the image.
struct Query {
    view: ClientView,
    rights: Rights,
    topics: RequestedTopics,
    /// The missing topics that the client would create and may not.
    forbidden: BTreeSet<String>,
    /// The fenced brokers that the response has all the same.
    departed: BTreeSet<BrokerId>,
    cluster_operations: bool,
    topic_operations: bool,
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: MetadataRequest) -> Outcome<MetadataResponse> {
    if let Some(applied) = propagation::requested_wait(&request, &broker.cluster) {
        return Outcome::later(async move {
            applied.await;
            MetadataResponse::default()
        });
    }
    let Some(topics) = requested_topics(call.version, request.topics.as_deref()) else {
        return Outcome::Done(invalid_request(&request));
    };
    let image = broker.image();
    let mut query = Query {
        view: ClientView::new(broker, &call, call.version),
        rights: call.rights.clone(),
        topics,
        forbidden: BTreeSet::new(),
        departed: broker.liveness.known_brokers.departed(timer::now(), &image),
        cluster_operations: request.include_cluster_authorized_operations,
        topic_operations: request.include_topic_authorized_operations,
    };
    let auto_create = request.allow_auto_topic_creation && broker.settings().topics.auto_create_topics_enable;
    if auto_create {
        query.forbidden = query.forbidden(&image);
    }
    let missing = if auto_create { query.missing(&image) } else { Vec::new() };
    if missing.is_empty() {
        return respond_with_live_leaders(broker, call, query, &image);
    }
    charge_auto_creation(&broker.quotas, &broker.config, &call, missing.len());
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::later(async move {
        // The query was read from the request and lives until the response, so its memory stays charged as long.
        let _memory = memory;
        let refused = auto_creation::create(&broker.topic_creator, missing).await;
        query.response(&broker.image(), &refused)
    })
}

fn respond_with_live_leaders(
    broker: &Arc<Broker>,
    call: Call<'_>,
    mut query: Query,
    image: &Image,
) -> Outcome<MetadataResponse> {
    let response = query.response(image, &BTreeMap::new());
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let lacks_leader = || partitions.clone().any(|it| it.leader_id.0 < 0 && it.replica_nodes.len() > 1);
    if query.view.is_isolated && lacks_leader() && keeps_asking(call.connection) {
        return Outcome::Close;
    }
    let mut leaders = partitions.map(|partition| BrokerId(partition.leader_id.0));
    let Some(verdict) = broker.liveness.lost_leaders.wait_for_verdict(&mut leaders, broker.cluster.published()) else {
        return Outcome::Done(response);
    };
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::LaterAlone(Box::pin(async move {
        let _memory = memory;
        verdict.await;
        let image = broker.image();
        query.departed = broker.liveness.known_brokers.departed(timer::now(), &image);
        query.response(&image, &BTreeMap::new())
    }))
}

/// Notes that this broker, which is cut off, cannot name a leader to the client of `connection`. Returns true if that was so a while ago
/// too. librdkafka prefers the broker that it has asked last, and asks another one only once the connection is gone.
fn keeps_asking(connection: &ConnectionInfo) -> bool {
    struct FirstRequestAt(timer::Instant);
    connection.session.begin(FirstRequestAt(timer::now()));
    connection.session.get().is_some_and(|FirstRequestAt(at)| at.elapsed() >= CUT_OFF_PATIENCE)
}

/// The topics that a request names; `None` if it names them in a way that `version` does not allow.
fn requested_topics(version: i16, topics: Option<&[MetadataRequestTopic]>) -> Option<RequestedTopics> {
    let topics = match topics {
        None => return Some(RequestedTopics::All),
        Some([]) if version == 0 => return Some(RequestedTopics::All),
        Some(topics) => topics,
    };
    let ids: BTreeSet<_> = topics.iter().filter_map(|topic| wire::named_topic_id(topic.topic_id)).collect();
    if version >= 12 && !ids.is_empty() {
        return Some(RequestedTopics::Ids(ids));
    }
    let names = topics.iter().map(|topic| topic.name.as_ref().map(|name| name.to_string()));
    let names: Option<_> = names.collect();
    names.filter(|_| ids.is_empty()).map(RequestedTopics::Names)
}

/// The response to an invalid request: INVALID_REQUEST for each topic. Source: Kafka `MetadataRequest.getErrorResponse`.
fn invalid_request(request: &MetadataRequest) -> MetadataResponse {
    let topic = |topic: &MetadataRequestTopic| {
        MetadataResponseTopic::default()
            .with_error_code(ErrorCode::InvalidRequest.code())
            .with_name(Some(wire::topic_name(topic.name.as_ref().map_or("", |name| name.as_str()))))
            .with_topic_id(topic.topic_id)
    };
    MetadataResponse::default().with_topics(request.topics.iter().flatten().map(topic).collect())
}

impl Query {
    /// The requested topics that do not exist, as far as the client may know.
    fn absent(&self, image: &Image) -> Vec<&String> {
        let RequestedTopics::Names(names) = &self.topics else { return Vec::new() };
        names.iter().filter(|name| image.topics.by_name(name).is_none() && self.is_visible(name)).collect()
    }

    /// Those of them that the client may not create.
    fn forbidden(&self, image: &Image) -> BTreeSet<String> {
        let is_forbidden = |name: &&String| self.rights.check_topic_or_cluster(AclOperation::Create, name).is_err();
        self.absent(image).into_iter().filter(is_forbidden).cloned().collect()
    }

    /// Those of them that are to be created.
    fn missing(&self, image: &Image) -> Vec<TopicName> {
        let missing = self.absent(image).into_iter().filter(|name| !self.forbidden.contains(*name));
        missing.filter_map(|name| TopicName::new(name).ok()).filter(is_creatable).collect()
    }

    /// The response by `image`. `refused` has the topics whose creation was refused, with the error.
    fn response(&self, image: &Image, refused: &BTreeMap<TopicName, ErrorCode>) -> MetadataResponse {
        let cluster_operations = self.cluster_operations && (8..=10).contains(&self.view.version);
        MetadataResponse::default()
            .with_brokers(self.brokers(image))
            .with_cluster_id(image.cluster_id.map(wire::text))
            .with_controller_id(messages::BrokerId(self.view.endpoints.controller_id(image).map_or(-1, |id| id.0)))
            .with_cluster_authorized_operations(if cluster_operations {
                self.rights.operations(Resource::CLUSTER)
            } else {
                i32::MIN
            })
            .with_topics(self.topics(image, refused))
    }

    fn brokers(&self, image: &Image) -> Vec<MetadataResponseBroker> {
        let known = image.brokers.iter().filter(|it| !it.fenced || self.departed.contains(&it.broker_id));
        let reachable = known.filter_map(|broker| {
            let endpoint = self.view.endpoints.endpoint(broker)?;
            let response = MetadataResponseBroker::default()
                .with_node_id(messages::BrokerId(broker.broker_id.0))
                .with_host(wire::text(endpoint.host))
                .with_port(endpoint.port.into())
                .with_rack(broker.rack.as_ref().map(wire::text));
            Some(response)
        });
        reachable.collect()
    }

    fn topics(&self, image: &Image, refused: &BTreeMap<TopicName, ErrorCode>) -> Vec<MetadataResponseTopic> {
        let is_refused = |name: &str| self.rights.check(AclOperation::Describe, Resource::topic(name)).is_err();
        let refusal = || MetadataResponseTopic::default().with_error_code(ErrorCode::TopicAuthorizationFailed.code());
        match &self.topics {
            RequestedTopics::All => {
                let mut topics: Vec<_> =
                    image.topics.iter().filter(|topic| self.is_visible(topic.name.as_str())).collect();
                topics.sort_unstable_by(|a, b| a.name.cmp(&b.name));
                topics.into_iter().map(|topic| self.topic(image, topic)).collect()
            }
            RequestedTopics::Names(names) => {
                let topic = |name: &String| match image.topics.by_name(name) {
                    _ if is_refused(name) || self.forbidden.contains(name) => {
                        refusal().with_name(Some(wire::topic_name(name)))
                    }
                    Some(topic) => self.topic(image, topic),
                    None => self.missing_topic(name, refused),
                };
                names.iter().map(topic).collect()
            }
            RequestedTopics::Ids(ids) => {
                let topic = |topic_id: &TopicId| match image.topics.by_id(*topic_id) {
                    Some(topic) if is_refused(topic.name.as_str()) => {
                        refusal().with_name(None).with_topic_id(wire::topic_id(*topic_id))
                    }
                    Some(topic) => self.topic(image, topic),
                    None => MetadataResponseTopic::default()
                        .with_error_code(ErrorCode::UnknownTopicId.code())
                        .with_name(None)
                        .with_topic_id(wire::topic_id(*topic_id)),
                };
                ids.iter().map(topic).collect()
            }
        }
    }

    fn is_visible(&self, topic: &str) -> bool {
        self.rights.allows(AclOperation::Describe, Resource::topic(topic))
    }

    fn missing_topic(&self, name: &str, refused: &BTreeMap<TopicName, ErrorCode>) -> MetadataResponseTopic {
        let error = match TopicName::new(name) {
            Ok(name) => refused.get(&name).copied().unwrap_or(ErrorCode::UnknownTopicOrPartition),
            Err(_) => ErrorCode::InvalidTopic,
        };
        self.named(name).with_error_code(error.code())
    }

    fn topic(&self, image: &Image, topic: &Topic) -> MetadataResponseTopic {
        let partitions = self.view.partitions(image, topic, 0..topic.partitions.len());
        self.named(topic.name.as_str())
            .with_is_internal(is_internal_in(image, topic.name.as_str()))
            .with_topic_id(wire::topic_id(topic.topic_id))
            .with_partitions(partitions)
    }

    fn named(&self, name: &str) -> MetadataResponseTopic {
        let operations = self.topic_operations && self.view.version >= 8;
        MetadataResponseTopic::default()
            .with_name(Some(wire::topic_name(name)))
            .with_is_internal(is_internal(name))
            .with_topic_authorized_operations(if operations {
                self.rights.operations(Resource::topic(name))
            } else {
                i32::MIN
            })
    }
}

#[cfg(test)]
mod tests;
