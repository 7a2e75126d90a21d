//! FindCoordinator (key 10): the broker that coordinates a group or a transactional id.
//!
//! Versions 0 to 6. 1 adds the type of key, 4 takes several keys at once (KIP-699). The first lookup of a type creates its topic. The
//! response waits until the topic exists and, if this node is the coordinator, until the key's shard is loaded. So a first consumer or
//! producer is not delayed by its retry backoff.
//!
//! The members of a share group look up its id like that of any group. Version 6 adds only the keys of Kafka's share coordinators, which
//! its brokers use among themselves, and which are refused. kafka-python sends that version unasked if its `api_version` is 3.9 or later
//! and it takes the broker for as new.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::PartitionIndex;
use ottla_broker::cluster::endpoints::EndpointResolver;
use ottla_broker::coordinators::{Coordinator as Kind, Shards, create_topic, partition_of};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, Coordinators, wire};
use ottla_metadata::{AclOperation, Image};
use ottla_net::timer;
use ottla_net::transport::Endpoint;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::find_coordinator_response::Coordinator;
use ottla_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// Kafka's `CoordinatorType.GROUP`.
const GROUP: i8 = 0;
/// Kafka's `CoordinatorType.TRANSACTION`.
const TRANSACTION: i8 = 1;
/// Kafka's `CoordinatorType.SHARE`.
const SHARE: i8 = 2;

/// The first version that has a list of keys, and of coordinators in the response.
const MANY_KEYS_FROM: i16 = 4;

/// The longest time that the response waits for shards of this node to be loaded.
const LOADED_WAIT_MAX: Duration = Duration::from_secs(1);

impl Handler for FindCoordinatorRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut FindCoordinatorResponse) -> impl Iterator<Item = &mut i16> {
        let coordinators = response.coordinators.iter_mut();
        coordinators.map(|coordinator| &mut coordinator.error_code).chain([&mut response.error_code])
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: FindCoordinatorRequest) -> Outcome<FindCoordinatorResponse> {
    let version = call.version;
    let keys: Vec<String> = match version {
        MANY_KEYS_FROM.. => request.coordinator_keys.iter().map(ToString::to_string).collect(),
        _ => vec![request.key.to_string()],
    };
    let failure = match request.key_type {
        GROUP => return look_up(broker, &call, keys, |key| Resource::group(key), |all| &all.groups),
        TRANSACTION => {
            return look_up(broker, &call, keys, |key| Resource::transactional_id(key), |all| &all.transactions);
        }
        SHARE => Failure::new(ErrorCode::InvalidRequest, "there are no share coordinators: look up the group's id"),
        other => Failure::new(ErrorCode::InvalidRequest, format!("unknown coordinator key type {other}")),
    };
    Outcome::Done(response(version, keys.into_iter().map(|key| (key, Err(failure.clone()))).collect()))
}

/// Looks for the coordinators of `keys`, which are the names of a `resource`, among the `shards` of one kind.
fn look_up<K: Kind>(
    broker: &Arc<Broker>,
    call: &Call<'_>,
    keys: Vec<String>,
    resource: fn(&str) -> Resource<'_>,
    shards: fn(&Coordinators) -> &Shards<K>,
) -> Outcome<FindCoordinatorResponse> {
    let verdicts: Vec<_> = keys.iter().map(|key| call.rights.check(AclOperation::Describe, resource(key))).collect();
    let allowed: Vec<_> = keys.iter().zip(&verdicts).filter(|(_, it)| it.is_ok()).map(|(key, _)| key.clone()).collect();
    let image = broker.image();
    let mut partitions = allowed.iter().filter_map(|key| partition_of(K::TOPIC, key, &image));
    if partitions.any(|partition| broker.cluster.may_have_lost(&image, K::TOPIC, partition)) {
        // After an error, librdkafka would ask this broker again and again. Without the connection, it asks another one.
        return Outcome::Close;
    }
    let endpoints = EndpointResolver::new(broker.broker_id(), broker.settings(), call.connection);
    let (broker, version) = (broker.clone(), call.version);
    Outcome::later(async move {
        let mut found = find_all(&broker, shards(&broker.coordinators), &endpoints, allowed).await.into_iter();
        let lookups = keys.into_iter().zip(verdicts).map(|(key, verdict)| match verdict {
            Ok(()) => (key, found.next().expect("there is a lookup for each allowed key")),
            Err(code) => (key, Err(Failure::unauthorized(code))),
        });
        response(version, lookups.collect())
    })
}

/// The coordinator of one key.
type Lookup = Result<(ottla_base::BrokerId, Endpoint), Failure>;

async fn find_all<K: Kind>(
    broker: &Broker,
    shards: &Shards<K>,
    endpoints: &EndpointResolver,
    keys: Vec<String>,
) -> Vec<Lookup> {
    if !keys.is_empty()
        && let Err(failure) = create_topic(&broker.topic_creator, broker.settings(), K::TOPIC).await
    {
        return vec![Err(Failure { code: ErrorCode::CoordinatorNotAvailable, ..failure }); keys.len()];
    }
    let image = broker.image();
    let partitions: BTreeSet<_> = keys.iter().filter_map(|key| partition_of(K::TOPIC, key, &image)).collect();
    let loaded = async {
        for partition in partitions {
            if let Ok(shard) = shards.of_partition(partition) {
                shard.loaded().await;
            }
        }
    };
    // If a shard is not loaded in time, its clients get COORDINATOR_LOAD_IN_PROGRESS from it.
    let _ = timer::timeout(LOADED_WAIT_MAX, loaded).await;
    let find = |key: &String| -> Lookup {
        let found = coordinator_of(K::TOPIC, key, endpoints, &image);
        let (partition, leader, endpoint) = found.ok_or(ErrorCode::CoordinatorNotAvailable)?;
        // This node could not open the partition, perhaps because the disk is full. The client would be sent back here for ever.
        if leader == broker.broker_id() && shards.of_partition(partition).is_err() {
            let message = format!("the broker cannot open partition {partition} of {}: its log says why", K::TOPIC);
            return Err(Failure::new(ErrorCode::CoordinatorNotAvailable, message));
        }
        Ok((leader, endpoint))
    };
    keys.iter().map(find).collect()
}

fn coordinator_of(
    topic: &str,
    key: &str,
    endpoints: &EndpointResolver,
    image: &Image,
) -> Option<(PartitionIndex, ottla_base::BrokerId, Endpoint)> {
    let partition = partition_of(topic, key, image)?;
    let leader = image.topics.by_name(topic)?.partition(partition)?.leader?;
    Some((partition, leader, endpoints.endpoint(image.brokers.get(leader)?)?))
}

fn response(version: i16, lookups: Vec<(String, Lookup)>) -> FindCoordinatorResponse {
    let mut coordinators = lookups.into_iter().map(|(key, lookup)| coordinator(key, lookup));
    if version >= MANY_KEYS_FROM {
        return FindCoordinatorResponse::default().with_coordinators(coordinators.collect());
    }
    let Some(Coordinator { node_id, host, port, error_code, error_message, .. }) = coordinators.next() else {
        unreachable!("below version {MANY_KEYS_FROM} there is one key");
    };
    // Kafka sends the message "NONE" on success, and some clients check for it.
    let is_found = version >= 1 && error_code == ErrorCode::None.code();
    FindCoordinatorResponse::default()
        .with_error_code(error_code)
        .with_error_message(if is_found { Some(wire::text("NONE")) } else { error_message })
        .with_node_id(node_id)
        .with_host(host)
        .with_port(port)
}

fn coordinator(key: String, lookup: Lookup) -> Coordinator {
    let coordinator = Coordinator::default().with_key(wire::text(key));
    match lookup {
        Ok((broker_id, Endpoint { host, port })) => {
            coordinator.with_node_id(BrokerId(broker_id.0)).with_host(wire::text(host)).with_port(port.into())
        }
        Err(Failure { code, message, .. }) => coordinator
            .with_node_id(BrokerId(-1))
            .with_port(-1)
            .with_error_code(code.code())
            .with_error_message(message.map(wire::text)),
    }
}
