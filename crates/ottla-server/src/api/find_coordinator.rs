//! FindCoordinator (key 10): the broker that coordinates a group.
//!
//! Versions 0 to 6. 1 adds the type of key, 4 takes several keys at once (KIP-699). The first lookup creates `__consumer_offsets`. The
//! response waits until the topic exists and, if this node is the coordinator, until the group's shard is loaded. So a client's first
//! consumer is not delayed by the client's retry backoff.
//!
//! Transactions are not served: a transactional id is refused, as by InitProducerId. So are the keys of share groups, which
//! are all that version 6 adds. kafka-python sends it unasked if its `api_version` is 3.9 or later and it takes the broker for as new.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::{AclOperation, Image};
use ottla_net::timer;
use ottla_net::transport::Endpoint;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::find_coordinator_response::Coordinator;
use ottla_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use ottla_security::acl::Resource;

use super::access::Access;
use super::handler::{Call, HandleFn, Handler, Outcome};
use crate::coordinators::create_offsets_topic;
use crate::endpoints::EndpointResolver;
use crate::error::Failure;
use crate::groups::partition_of;
use crate::internal_topics::CONSUMER_OFFSETS;
use crate::{Broker, wire};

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

const NOT_SERVED: &str = "the broker cannot open the group's partition of __consumer_offsets: its log says why";

pub(super) struct FindCoordinator;

impl Handler for FindCoordinator {
    type Request = FindCoordinatorRequest;

    const ACCESS: Access<FindCoordinatorRequest> = Access::ByHandler;
    const HANDLE: HandleFn<FindCoordinatorRequest> = handle;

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
    if let Err(failure) = check_key_type(request.key_type) {
        let refused = keys.into_iter().map(|key| (key, Err(failure.clone())));
        return Outcome::Done(response(version, refused.collect()));
    }
    let verdicts: Vec<_> =
        keys.iter().map(|key| call.rights.check(AclOperation::Describe, Resource::group(key))).collect();
    let allowed: Vec<_> = keys.iter().zip(&verdicts).filter(|(_, it)| it.is_ok()).map(|(key, _)| key.clone()).collect();
    let image = broker.image();
    let mut partitions = allowed.iter().filter_map(|key| partition_of(key, &image));
    if partitions.any(|partition| broker.may_have_lost(&image, CONSUMER_OFFSETS, partition)) {
        // After an error, librdkafka would ask this broker again and again. Without the connection, it asks another one.
        return Outcome::Close;
    }
    let endpoints = EndpointResolver::new(broker.broker_id(), broker.settings(), call.connection);
    let broker = broker.clone();
    Outcome::later(async move {
        let mut found = find_all(&broker, &endpoints, allowed).await.into_iter();
        let lookups = keys.into_iter().zip(verdicts).map(|(key, verdict)| match verdict {
            Ok(()) => found.next().expect("there is a lookup for each allowed key"),
            Err(code) => (key, Err(Failure::unauthorized(code))),
        });
        response(version, lookups.collect())
    })
}

fn check_key_type(key_type: i8) -> Result<(), Failure> {
    match key_type {
        GROUP => Ok(()),
        TRANSACTION => Err(Failure::new(ErrorCode::TransactionalIdAuthorizationFailed, "transactions are not served")),
        SHARE => Err(Failure::new(ErrorCode::InvalidRequest, "share groups are not served")),
        _ => Err(Failure::new(ErrorCode::InvalidRequest, format!("{key_type} is no type of a coordinator's key"))),
    }
}

/// The coordinator of one key.
type Lookup = Result<(ottla_base::BrokerId, Endpoint), Failure>;

async fn find_all(broker: &Broker, endpoints: &EndpointResolver, keys: Vec<String>) -> Vec<(String, Lookup)> {
    let created = match broker.image().topics.by_name(CONSUMER_OFFSETS) {
        None if !keys.is_empty() => create_offsets_topic(broker).await,
        _ => Ok(()),
    };
    if let Err(failure) = created {
        let failure = Failure { code: ErrorCode::CoordinatorNotAvailable, ..failure };
        return keys.into_iter().map(|key| (key, Err(failure.clone()))).collect();
    }
    let image = broker.image();
    let loaded = async {
        let by_partition = keys.iter().filter_map(|key| Some((partition_of(key, &image)?, key)));
        for (_, key) in by_partition.collect::<BTreeSet<_>>() {
            if let Ok(shard) = broker.coordinators().of_group(key, &image) {
                shard.loaded().await;
            }
        }
    };
    // If a shard is not loaded in time, its clients get COORDINATOR_LOAD_IN_PROGRESS from it.
    let _ = timer::timeout(LOADED_WAIT_MAX, loaded).await;
    let find = |key: String| {
        let lookup = coordinator_of(&key, endpoints, &image).ok_or_else(|| ErrorCode::CoordinatorNotAvailable.into());
        // True if this node leads the partition but could not open it, perhaps because the disk is full. The client would be sent back here
        // for ever.
        let is_missing = |leader| leader == broker.broker_id() && broker.coordinators().of_group(&key, &image).is_err();
        let lookup = match lookup {
            Ok((leader, _)) if is_missing(leader) => Err(Failure::new(ErrorCode::CoordinatorNotAvailable, NOT_SERVED)),
            lookup => lookup,
        };
        (key, lookup)
    };
    keys.into_iter().map(find).collect()
}

fn coordinator_of(
    group_id: &str,
    endpoints: &EndpointResolver,
    image: &Image,
) -> Option<(ottla_base::BrokerId, Endpoint)> {
    let topic = image.topics.by_name(CONSUMER_OFFSETS)?;
    let leader = topic.partition(partition_of(group_id, image)?)?.leader?;
    let endpoint = endpoints.endpoint(image.brokers.get(leader)?)?;
    Some((leader, endpoint))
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
