//! The table of *internal calls*: Ottla's own requests, which travel in a tagged field of an empty ShareAcknowledge.
//! The reply is in the response's field with the same tag.
//!
//! To add a call, register its tag in [`tags`], write the function that serves it, and add a row to [`CALLS`]. The previous
//! release responds to an unknown tag with INVALID_REQUEST.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ottla_broker::{Broker, ClusterView, queues, registry, streams};
use ottla_metadata::AclOperation;
use ottla_net::ConnectionInfo;
use ottla_protocol::messages::ShareAcknowledgeResponse;
use ottla_protocol::{ErrorCode, queue, tags};
use ottla_security::acl::{Resource, Rights};

use super::handler::{Call, Outcome};

const CALLS: &[InternalCall] = &[
    InternalCall {
        tag: tags::QUEUE_CALLS,
        permission: Permission::Broker,
        schedule: Outcome::begun,
        serve: |broker, _, _, body| broker.state_store.clone().serve_calls(body).boxed(),
    },
    InternalCall {
        tag: tags::STREAM_CALL,
        permission: Permission::Broker,
        schedule: Outcome::Later,
        serve: |broker, _, _, body| streams::serve_call(broker.streams.clone(), body).boxed(),
    },
    InternalCall {
        tag: tags::QUEUE_COMMANDS,
        permission: Permission::BrokerOrAcls,
        schedule: Outcome::LaterAlone,
        serve: |broker, client, rights, body| {
            queues::serve_commands(broker.queues.clone(), client.clone(), rights, body).boxed()
        },
    },
    InternalCall {
        tag: tags::REGISTRY_CALL,
        permission: Permission::BrokerOrAcls,
        schedule: Outcome::begun,
        serve: |broker, client, _, body| registry::serve_call(broker.registry.clone(), client.clone(), body).boxed(),
    },
    InternalCall {
        tag: tags::REGISTRY_LEADER_CALL,
        permission: Permission::Broker,
        schedule: Outcome::begun,
        serve: |broker, _, _, body| broker.registry.clone().serve_leader_call(body).boxed(),
    },
    InternalCall {
        tag: tags::MIRROR_CALL,
        permission: Permission::BrokerOrAcls,
        schedule: Outcome::LaterAlone,
        serve: |broker, client, _, body| broker.mirrors.call(|it| it.serve(client.clone(), body)),
    },
    InternalCall {
        tag: tags::BACKUP_CALL,
        permission: Permission::BrokerOrAcls,
        schedule: Outcome::LaterAlone,
        serve: |broker, client, _, body| broker.backup.call(|it| it.serve(client.clone(), body)),
    },
    InternalCall {
        tag: tags::BACKUP_STEP,
        permission: Permission::Broker,
        schedule: Outcome::Later,
        serve: |broker, _, _, body| broker.backup.call(|it| it.serve_broker(body)),
    },
    InternalCall {
        tag: tags::STATE_EXPORT,
        permission: Permission::BrokerOrAcls,
        schedule: Outcome::LaterAlone,
        serve: |broker, _, rights, body| {
            broker.state_copy.clone().export(rights.unwrap_or(Rights::UNLIMITED), body).boxed()
        },
    },
    InternalCall {
        tag: tags::STRAY_CALL,
        permission: Permission::BrokerOrAcls,
        schedule: Outcome::LaterAlone,
        serve: |broker, client, rights, body| {
            broker.strays.clone().serve_call(client.session.principal().clone(), rights, body).boxed()
        },
    },
];

/// A row of the table.
pub(super) struct InternalCall {
    tag: i32,
    permission: Permission,
    /// Orders the call among the other requests of its connection.
    schedule: fn(BoxFuture<'static, ShareAcknowledgeResponse>) -> Outcome<ShareAcknowledgeResponse>,
    serve: ServeFn,
}

/// Turns the request's field into the response's. It gets the rights of a client, and `None` for a broker.
type ServeFn = fn(&Broker, &ConnectionInfo, Option<Rights>, Bytes) -> BoxFuture<'static, Result<Bytes, ErrorCode>>;

type TaggedFields = BTreeMap<i32, Bytes>;

#[derive(PartialEq, Eq)]
enum Permission {
    /// Only brokers may call: see [`check_broker`].
    Broker,
    /// Clients may call too, and the function checks their ACLs.
    BrokerOrAcls,
}

impl InternalCall {
    /// The call that a request with these `fields` makes, if any.
    pub(super) fn find(fields: &TaggedFields) -> Option<&'static InternalCall> {
        CALLS.iter().find(|row| fields.contains_key(&row.tag))
    }

    /// Authorizes and serves the call that was found in `fields`.
    pub(super) fn handle(
        &self,
        broker: &Broker,
        call: Call<'_>,
        fields: &TaggedFields,
    ) -> Outcome<ShareAcknowledgeResponse> {
        let tag = self.tag;
        let response = move |reply: Result<Bytes, ErrorCode>| match reply {
            Ok(reply) => ShareAcknowledgeResponse::default().with_unknown_tagged_field(tag, reply),
            Err(code) => ShareAcknowledgeResponse::default().with_error_code(code.code()),
        };
        let is_client = self.permission == Permission::BrokerOrAcls && !fields.contains_key(&tags::QUEUE_PROOF);
        if !is_client && let Err(code) = check_broker(&broker.cluster, &call, fields) {
            return Outcome::Done(response(Err(code)));
        }
        let reply = (self.serve)(broker, call.connection, is_client.then_some(call.rights), fields[&tag].clone());
        (self.schedule)(reply.map(response).boxed())
    }
}

/// Returns true if the `fields` of a request prove that a broker of this cluster has sent it.
pub(super) fn is_proven(cluster: &ClusterView, fields: &TaggedFields) -> bool {
    queue::proof_of(fields).is_some_and(|proof| cluster.accepts(&proof))
}

/// Checks that the caller has CLUSTER_ACTION and the proof of a broker. Errors: CLUSTER_AUTHORIZATION_FAILED.
pub(super) fn check_broker(cluster: &ClusterView, call: &Call<'_>, fields: &TaggedFields) -> Result<(), ErrorCode> {
    call.rights.check(AclOperation::ClusterAction, Resource::CLUSTER)?;
    if !is_proven(cluster, fields) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    call.connection.session.mark_as_broker();
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_broker::MirrorService;
    use ottla_net::MemoryPermit;
    use ottla_protocol::messages::ShareAcknowledgeRequest;
    use ottla_protocol::{ApiKey, BrokerProof};

    use super::*;
    use crate::api::tests::reports::{AUTHORIZER, clustered, proof_of_another_cluster};
    use crate::testing::{connection_to, run};

    const PURGE: &[u8] = br#"[{"group_id":"g","topic_id":"AQEBAQEBAQEBAQEBAQEBAQ","partition":0,"action":"Purge"}]"#;

    const NOT_LEADER: &[u8] = br#"{"Err":{"kind":"Unavailable","message":"The schema registry is not available: the leader of __schemas is changing, or has not loaded it"}}"#;

    /// The tag of each call, a request about no existing partition, and the reply of released brokers.
    const RELEASED: [(i32, &[u8], &[u8]); CALLS.len()] = [
        (10_000, PURGE, br#"[{"Err":100}]"#),
        (10_001, b"\x0a\x00", b"\x0a\x02\x08\x2a"),
        (10_003, b"\x10\x01", b"\x18\x01"),
        (10_005, br#""IsInUse""#, br#"{"Ok":{"IsInUse":false}}"#),
        (10_006, br#"{"Schemas":[1]}"#, NOT_LEADER),
        (10_007, b"echo", b"echo"),
        (10_008, b"", b""),
        (
            10_020,
            br#"{"List":{"source":"t","target":"__schemas"}}"#,
            br#"{"Err":"__schemas is the name of an internal topic"}"#,
        ),
        (10_021, b"", b"operator"),
        (10_022, b"", b"broker"),
    ];

    const DENIED: Result<&[u8], i16> = Err(31);

    /// Stands in for the services of mirrors and of the backup, which lie above this crate.
    struct Echo;

    impl MirrorService for Echo {
        fn serve(self: Arc<Self>, _: ConnectionInfo, body: Bytes) -> BoxFuture<'static, Bytes> {
            async move { body }.boxed()
        }
    }

    impl ottla_broker::BackupService for Echo {
        fn serve(self: Arc<Self>, _: ConnectionInfo, _: Bytes) -> BoxFuture<'static, Bytes> {
            async { "operator".into() }.boxed()
        }

        fn serve_broker(self: Arc<Self>, _: Bytes) -> BoxFuture<'static, Bytes> {
            async { "broker".into() }.boxed()
        }

        fn save_topics(self: Arc<Self>, _: Vec<ottla_base::TopicId>, _: std::time::Duration) -> BoxFuture<'static, ()> {
            async {}.boxed()
        }

        fn problems(&self) -> Vec<String> {
            Vec::new()
        }
    }

    fn request(tag: i32, body: &'static [u8], proof: Option<&BrokerProof>) -> ShareAcknowledgeRequest {
        let mut request = ShareAcknowledgeRequest::default().with_unknown_tagged_field(tag, body.into());
        if let Some(proof) = proof {
            queue::prove(&mut request.unknown_tagged_fields, proof);
        }
        request
    }

    fn reply(tag: i32, response: &ShareAcknowledgeResponse) -> Result<&[u8], i16> {
        response.unknown_tagged_fields.get(&tag).map(|field| &field[..]).ok_or(response.error_code)
    }

    #[test]
    fn each_call_keeps_its_bytes_and_its_permission() {
        run(async {
            let (broker, proof) = clustered(&[]).await;
            let (with_acls, proof_without_acl) = clustered(&[AUTHORIZER]).await;
            let services = Arc::new(Echo);
            broker.broker().mirrors.attach(services.clone());
            broker.broker().backup.attach(services.clone());
            for (tag, body, released) in RELEASED {
                let is_for_clients = matches!(
                    tag,
                    tags::QUEUE_COMMANDS
                        | tags::REGISTRY_CALL
                        | tags::MIRROR_CALL
                        | tags::BACKUP_CALL
                        | tags::STRAY_CALL
                        | tags::STATE_EXPORT
                );
                let cases = [
                    (&broker, Some(&proof), Ok(released)),
                    (&broker, None, if is_for_clients { Ok(released) } else { DENIED }),
                    (&broker, Some(&proof_of_another_cluster()), DENIED),
                    (&with_acls, Some(&proof_without_acl), DENIED),
                ];
                for (broker, proof, expected) in cases {
                    assert_eq!(reply(tag, &broker.call(1, request(tag, body, proof)).await), expected, "tag {tag}");
                }
            }
        });
    }

    #[test]
    fn a_client_without_acls_cannot_adopt_strays() {
        run(async {
            let (broker, _) = clustered(&[AUTHORIZER]).await;
            let call = request(tags::STRAY_CALL, br#"{"List":{"source":"t","target":"t"}}"#, None);
            assert_eq!(reply(tags::STRAY_CALL, &broker.call(1, call).await), DENIED);
        });
    }

    #[test]
    fn a_new_call_is_one_row_and_one_function() {
        let echo = InternalCall {
            tag: 19_999,
            permission: Permission::Broker,
            schedule: Outcome::begun,
            serve: |_, _, _, body| async move { Ok(body) }.boxed(),
        };
        run(async {
            let (node, proof) = clustered(&[]).await;
            let connection = &connection_to("127.0.0.1:9092");
            for (proof, expected) in [(None, DENIED), (Some(&proof), Ok(&b"hello"[..]))] {
                let rights = node.broker().authorization.rights(connection, ApiKey::ShareAcknowledge);
                let memory = MemoryPermit::none();
                let call = Call { connection, version: 1, correlation_id: 0, client_id: None, rights, memory };
                let fields = request(echo.tag, b"hello", proof).unknown_tagged_fields;
                let Outcome::Done(response) = echo.handle(node.broker(), call, &fields) else { panic!("it waits") };
                assert_eq!(reply(echo.tag, &response), expected);
            }
        });
    }
}
