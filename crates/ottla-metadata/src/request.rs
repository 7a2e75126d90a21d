//! [`Request`]: any request to the active controller, as a value that travels between nodes.
//!
//! **This shapes bytes between nodes**, not on disk. The encoding is JSON, so that nodes of two versions understand each other while a
//! cluster is upgraded: a field that the receiver does not know is ignored. A new field is an `Option` or has `#[serde(default)]`, and a
//! field is never renamed.

use serde::{Deserialize, Serialize};

use crate::{
    AddInitialUsers, AddMissingReplicas, AdoptPartitions, AllocateProducerIds, AlterBackup, AlterClientQuotas,
    AlterConfigs, AlterMirror, AlterMirroredTopics, AlterPartition, AlterPartitionReassignments,
    AlterUserScramCredentials, AssignDirectories, Balance, Bootstrap, Context, CreateAcls, CreateDelegationToken,
    CreateMirror, CreatePartitions, CreateTopics, Decide, Decision, DeleteAcls, DeleteTopics, ElectLeaders,
    FenceBroker, OfflineDirectories, RaiseStartCounter, RecoverQuorum, RegisterBroker, RegisterController,
    RemoveExpiredTokens, ReportCopies, ReportReplicas, ResignReplicas, RestoreCluster, SetTokenExpiry, ShutDownBroker,
    UnfenceBroker, UnregisterBroker, UnregisterController, UpdateFeatures,
};

/// A type of request that [`Request`] has a variant for.
pub trait RequestType: Decide + Into<Request> {
    /// The response to a request of this type; `None` if `response` answers one of another type.
    fn response_from(response: Response) -> Option<Self::Response>;
}

macro_rules! requests {
    ($($name:ident),+ $(,)?) => {
        /// Any request to the active controller.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Request {
            $(#[doc = concat!("See [`", stringify!($name), "`].")] $name($name)),+
        }

        /// The response to a [`Request`].
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Response {
            $(#[doc = concat!("Answers [`", stringify!($name), "`].")] $name(<$name as Decide>::Response)),+
        }

        impl Decide for Request {
            type Response = Response;

            fn decide(&self, context: &Context<'_>) -> Decision<Response> {
                match self {
                    $(Request::$name(request) => {
                        let Decision { records, response } = request.decide(context);
                        Decision { records, response: Response::$name(response) }
                    })+
                }
            }

            fn is_slow(&self) -> bool {
                match self {
                    $(Request::$name(request) => request.is_slow()),+
                }
            }
        }

        $(
            impl From<$name> for Request {
                fn from(request: $name) -> Request {
                    Request::$name(request)
                }
            }

            impl RequestType for $name {
                fn response_from(response: Response) -> Option<Self::Response> {
                    if let Response::$name(response) = response { Some(response) } else { None }
                }
            }
        )+
    };
}

requests! {
    AddInitialUsers,
    AddMissingReplicas,
    AdoptPartitions,
    AllocateProducerIds,
    AlterBackup,
    AlterClientQuotas,
    AlterConfigs,
    AlterMirror,
    AlterMirroredTopics,
    AlterPartition,
    AlterPartitionReassignments,
    AlterUserScramCredentials,
    AssignDirectories,
    Balance,
    Bootstrap,
    CreateAcls,
    CreateDelegationToken,
    CreateMirror,
    CreatePartitions,
    CreateTopics,
    DeleteAcls,
    DeleteTopics,
    ElectLeaders,
    FenceBroker,
    OfflineDirectories,
    RaiseStartCounter,
    RecoverQuorum,
    RegisterBroker,
    RegisterController,
    RemoveExpiredTokens,
    ReportCopies,
    ReportReplicas,
    ResignReplicas,
    RestoreCluster,
    SetTokenExpiry,
    ShutDownBroker,
    UnfenceBroker,
    UnregisterBroker,
    UnregisterController,
    UpdateFeatures,
}

/// The cause for which bytes from another node are no [`Request`] or [`Response`]: damage, or a type that this version does not know.
#[derive(Debug, thiserror::Error)]
#[error("message from another node: {0}")]
pub struct MalformedMessage(#[from] serde_json::Error);

macro_rules! json {
    ($($name:ident),+) => {
        $(impl $name {
            /// The message to another node.
            pub fn encode(&self) -> Vec<u8> {
                serde_json::to_vec(self).expect("all keys are strings")
            }

            /// Decodes the output of `encode`, also that of another version.
            pub fn decode(bytes: &[u8]) -> Result<$name, MalformedMessage> {
                Ok(serde_json::from_slice(bytes)?)
            }
        })+
    };
}

json!(Request, Response);

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ottla_base::{BrokerId, PartitionIndex};
    use proptest::prelude::*;

    use super::*;
    use crate::record::strategies;
    use crate::testing::{name, new_topic};
    use crate::{
        ConfigChange, Error, LeaderRecoveryState, PartitionAlteration, Reassignment, Record, ReplicaCondition,
        ReplicaReport, ResourceChange,
    };

    /// A request with the fields of `record`. Records have every type of field that requests have.
    fn request_from(record: Record) -> Option<Request> {
        Some(match record {
            Record::RegisterBroker(r) => Request::from(RegisterBroker {
                broker_id: r.broker_id,
                incarnation: r.incarnation,
                start_counter: r.start_counter,
                clean_shutdown: r.fenced,
                directories: r.directories,
                listeners: r.listeners,
                rack: r.rack,
                features: r.features,
                is_dialable: r.is_dialable,
                deletion_defaults: r.deletion_defaults.as_ref().map(|it| (*it.configured).clone()),
            }),
            Record::RegisterController(registration) => RegisterController { registration }.into(),
            Record::Config(r) => {
                let changes = vec![ConfigChange { name: r.name, value: r.value }];
                let resources = vec![ResourceChange { resource: r.resource, changes, based_on: None }];
                AlterConfigs { resources, validate_only: true }.into()
            }
            Record::Partition(r) => {
                let report = |candidate: crate::Candidate| ReplicaReport {
                    topic_id: r.topic_id,
                    partition: r.partition,
                    leader_epoch: r.state.leader_epoch,
                    position: candidate.position,
                    condition: ReplicaCondition::Suspect,
                };
                let replicas = r.state.candidates.into_iter().map(report).collect();
                ReportReplicas { broker_id: BrokerId(1), broker_epoch: ottla_base::BrokerEpoch(i64::MIN), replicas }
                    .into()
            }
            Record::PartitionChange(r) => {
                let reassignment = Reassignment { topic_id: r.topic_id, partition: r.partition, replicas: r.replicas };
                AlterPartitionReassignments { partitions: vec![reassignment] }.into()
            }
            Record::FeatureLevel(r) => {
                UpdateFeatures { levels: BTreeMap::from([(r.name, r.level)]), validate_only: false }.into()
            }
            _ => return None,
        })
    }

    proptest! {
        #[test]
        fn requests_round_trip(record in strategies::record()) {
            if let Some(request) = request_from(record) {
                prop_assert_eq!(Request::decode(&request.encode()).expect("encoded a moment ago"), request);
            }
        }

        #[test]
        fn arbitrary_text_is_an_error_and_no_panic(text in ".*") {
            prop_assert!(Request::decode(text.as_bytes()).is_err());
        }
    }

    #[test]
    fn fields_of_another_version_are_no_obstacle() {
        let request = Request::from(CreateTopics { topics: vec![new_topic("t", 1, 1)], validate_only: false });
        let newer = String::from_utf8(request.encode())
            .expect("JSON is text")
            .replace("\"validate_only\":", "\"invented_later\":{\"a\":[1]},\"validate_only\":");
        assert!(newer.contains("invented_later"));
        assert_eq!(Request::decode(newer.as_bytes()).expect("an unknown field is ignored"), request);

        let older = r#"{"UnfenceBroker":{"broker_id":1,"broker_epoch":2,"metadata_offset":3}}"#;
        let Request::UnfenceBroker(unfence) = Request::decode(older.as_bytes()).expect("a missing list is empty")
        else {
            panic!("it is another request");
        };
        assert_eq!((unfence.broker_id, unfence.replicas), (BrokerId(1), Vec::new()));
    }

    #[test]
    fn errors_keep_their_type_or_at_least_their_message() {
        let error = Error::TopicExists { name: name("t") };
        let response = Response::DeleteTopics(vec![Err(error.clone())]);
        let text = String::from_utf8(response.encode()).expect("JSON is text");
        assert_eq!(Response::decode(text.as_bytes()).expect("encoded a moment ago"), response);
        let newer = text.replace("TopicExists", "InventedLater");
        let unknown = Error::Unknown { message: error.to_string() };
        let response = Response::decode(newer.as_bytes()).expect("an unknown error is no obstacle");
        assert_eq!(response, Response::DeleteTopics(vec![Err(unknown)]));
    }

    #[test]
    fn response_of_another_request_is_noticed() {
        let response = Response::FenceBroker(Ok(()));
        assert_eq!(FenceBroker::response_from(response.clone()), Some(Ok(())));
        assert_eq!(UnfenceBroker::response_from(response), None);
    }

    #[test]
    fn leaders_ask_for_partitions_by_number() {
        let alteration = r#"{"topic_id":"AAAAAAAAAAAAAAAAAAAAAQ","partition":3,"leader_epoch":1,"partition_epoch":2,"isr":[],
            "recovery_state":"Recovered","make_durable":false}"#;
        let decoded: PartitionAlteration = serde_json::from_str(alteration).expect("the form that nodes send");
        assert_eq!((decoded.partition, decoded.recovery_state), (PartitionIndex(3), LeaderRecoveryState::Recovered));
    }
}
