//! Tests of rights over several requests, and of the audit log's view of them.

use std::time::Duration;

use futures_util::FutureExt;
use ottla_broker::wire::{text, topic_name};
use ottla_metadata::AclOperation::{All, Create, Read};
use ottla_metadata::AclPermission::{Allow, Deny};
use ottla_net::{Reply, timer};
use ottla_protocol::messages::*;
use ottla_protocol::{ApiKey, ErrorCode};
use ottla_security::acl::Resource;
use ottla_security::audit::Stream;

use crate::api::access::cases::cases;
use crate::api::access::testing::{ANONYMOUS, SUPER_USER, TOPIC, World, batch, message, topic};
use crate::testing::{connection_to, run};

const REFUSED: i16 = ErrorCode::TopicAuthorizationFailed.code();

fn fetch(session_epoch: i32) -> FetchRequest {
    message!(FetchRequest { session_epoch = session_epoch; topics [topic = topic(); partitions [partition_max_bytes = 1000]] })
}

fn in_session(session_id: i32, epoch: i32) -> FetchRequest {
    FetchRequest::default().with_session_id(session_id).with_session_epoch(epoch)
}

#[test]
fn a_fetch_session_is_its_owners_and_hears_of_a_lost_right_at_once() {
    run(async {
        let world = World::new().await;
        world.set(Allow, "*", &[(Read, TOPIC)]).await;
        let id = world.call("alice", 12, fetch(0)).await.session_id;
        assert_eq!(world.call("bob", 12, in_session(id, 1)).await.error_code, ErrorCode::FetchSessionIdNotFound.code());
        world.call("bob", 12, in_session(id, -1)).await;
        assert_eq!(world.call("alice", 12, in_session(id, 1)).await, FetchResponse::default().with_session_id(id));

        world.set(Deny, "alice", &[(Read, TOPIC)]).await;
        assert_eq!(world.call("alice", 12, in_session(id, 2)).await.responses[0].partitions[0].error_code, REFUSED);
    });
}

#[test]
fn a_waiting_fetch_gets_no_record_after_its_right_is_gone() {
    for session_epoch in [-1, 0] {
        run(async {
            let world = World::new().await;
            world.set(Allow, "alice", &[(Read, TOPIC)]).await;
            let mut waiting =
                Box::pin(world.call("alice", 12, fetch(session_epoch).with_min_bytes(1).with_max_wait_ms(60_000)));
            assert!(timer::timeout(Duration::from_secs(1), &mut waiting).await.is_err());
            world.set(Deny, "alice", &[(Read, TOPIC)]).await;
            let produce =
                message!(ProduceRequest { acks = 1; topic_data [name = topic(); partition_data [records = batch()]] });
            world.call(SUPER_USER, 9, produce).await;
            let partition = &waiting.await.responses[0].partitions[0];
            assert_eq!((partition.error_code, partition.records.as_deref()), (REFUSED, Some(&[][..])));
        });
    }
}

#[test]
fn an_expression_is_matched_with_a_right_that_was_granted_after_its_heartbeat_arrived() {
    run(async {
        let world = World::new().await;
        let broker = world.broker.broker();
        let rights = broker
            .authorization
            .rights(&connection_to("127.0.0.1:9092"), ottla_protocol::ApiKey::ConsumerGroupHeartbeat);
        let may_describe = crate::api::groups::consumer_group_heartbeat::may_describe(broker, &rights);
        world.set(Allow, "*", &[(Read, TOPIC)]).await;
        assert!(may_describe(TOPIC.name) && !may_describe("other"));
    });
}

#[test]
fn a_refusal_does_not_tell_whether_the_topic_exists() {
    run(async {
        let (with, without) = (World::new().await, World::new().await);
        without.call(SUPER_USER, 5, DeleteTopicsRequest::default().with_topic_names(vec![topic()])).await;
        without.settle().await;
        for case in cases().iter().filter(|case| case.first_version == 0 && case.needs.iter().any(|it| it.1 == TOPIC)) {
            // The oldest version names topics, except in the requests of share groups. Kafka reports unknown ids too.
            if case.api == ApiKey::ShareAcknowledge {
                continue;
            }
            let version = *crate::api::table::served_versions(case.api).start();
            assert_eq!((case.send)(&with, "eve", version).await, (case.send)(&without, "eve", version).await);
        }
    });
}

#[test]
fn rights_on_all_topics_cannot_forge_or_erase_the_audit_log() {
    run(async {
        let world = World::new().await;
        world.set(Allow, "alice", &[(All, Resource::topic("*")), (Create, Resource::CLUSTER)]).await;
        let create = message!(CreateTopicsRequest { topics [name = topic_name("audit"); num_partitions = 1; replication_factor = 1] });
        assert_eq!(world.call("alice", 7, create.clone()).await.topics[0].error_code, REFUSED);
        assert_eq!(world.call(SUPER_USER, 7, create).await.topics[0].error_code, 0);
        let produce = message!(ProduceRequest { acks = 1; topic_data [name = topic_name("audit"); partition_data []] });
        assert_eq!(world.call("alice", 9, produce).await.responses[0].partition_responses[0].error_code, REFUSED);
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("audit")]);
        assert_eq!(world.call("alice", 5, delete).await.responses[0].error_code, REFUSED);
    });
}

#[test]
fn a_change_is_audited_even_if_its_client_hangs_up_and_a_trial_is_not() {
    run(async {
        let world = World::new().await;
        let alter = message!(IncrementalAlterConfigsRequest {
            resources [resource_type = 2; resource_name = topic().0; configs [name = text("retention.ms"); value = Some(text(1))]]
        });
        world.call(SUPER_USER, 1, alter.clone().with_validate_only(true)).await;
        assert!(world.call(SUPER_USER, 1, alter).now_or_never().is_none());
        let lines = world.broker.audit().take(Stream::Changes);
        let end = r#""event":"settings_altered","of":"topic orders","changes":"retention.ms=1","outcome":"unknown"}"#;
        assert!(matches!(&*lines, [line] if line.ends_with(end) && line.contains("User:root")), "{lines:?}");
    });
}

#[test]
fn a_large_request_without_the_right_is_not_decoded() {
    run(async {
        let world = World::new().await;
        let large = message!(CreateAclsRequest { creations [host = text("x".repeat(1 << 20))] });
        assert!(matches!(world.broker.send(&connection_to("127.0.0.1:9092"), 3, large.clone()).await, Reply::Close));
        assert_eq!(world.call(SUPER_USER, 3, large).await.results[0].error_code, ErrorCode::InvalidRequest.code());
    });
}

#[test]
fn a_client_without_any_right_has_no_large_request_decoded_and_gets_no_fetch_session() {
    run(async {
        let world = World::new().await;
        let large = message!(ListOffsetsRequest { topics [name = topic_name("x".repeat(1 << 20)); partitions []] });
        assert!(matches!(world.broker.send(&connection_to("127.0.0.1:9092"), 7, large.clone()).await, Reply::Close));
        let lines = world.broker.audit().take(Stream::Refusals);
        assert!(matches!(&*lines, [line] if line.contains(r#""request_unread","api":"ListOffsets""#)), "{lines:?}");

        let records = Some(vec![0; 2 << 20].into());
        let produce =
            message!(ProduceRequest { acks = 1; topic_data [name = topic(); partition_data [records = records]] });
        assert_eq!(world.call(ANONYMOUS, 9, produce).await.responses[0].partition_responses[0].error_code, REFUSED);
        let fetched = world.call(ANONYMOUS, 12, fetch(0)).await;
        assert_eq!((fetched.session_id, fetched.responses[0].partitions[0].error_code), (0, REFUSED));

        world.set(Allow, ANONYMOUS, &[(Read, TOPIC)]).await;
        assert_eq!(world.call(ANONYMOUS, 7, large).await.topics[0].partitions[0].error_code, REFUSED);
    });
}

#[test]
fn the_metrics_of_a_client_without_any_right_are_not_decompressed() {
    run(async {
        let world = World::new().await;
        let subscription = message!(IncrementalAlterConfigsRequest {
            resources [resource_type = 16; resource_name = text("all"); configs [name = text("metrics"); value = Some(text("*"))]]
        });
        world.call(SUPER_USER, 1, subscription).await;
        world.set(Allow, "alice", &[(Read, TOPIC)]).await;
        for (user, error) in [("eve", ErrorCode::None), ("alice", ErrorCode::InvalidRecord)] {
            let terms = world.call(user, 0, GetTelemetrySubscriptionsRequest::default()).await;
            let push = message!(PushTelemetryRequest {
                client_instance_id = terms.client_instance_id; subscription_id = terms.subscription_id;
                compression_type = 4; metrics = "no zstd".into()
            });
            assert_eq!(world.call(user, 0, push).await.error_code, error.code(), "{user}");
        }
    });
}

/// Nothing writes the audit log here, so a response that waits for it takes seconds.
#[test]
fn every_response_to_a_change_waits_for_the_audit_log() {
    for case in cases() {
        run(async {
            let (world, began_at) = (World::new().await, timer::now());
            world.set(Allow, "allowed", &case.needs).await;
            let version = case.last_version.min(*crate::api::table::served_versions(case.api).end());
            (case.send)(&world, "allowed", version).await;
            let has_changed = !world.broker.audit().take(Stream::Changes).is_empty();
            assert!(!has_changed || began_at.elapsed() >= Duration::from_secs(2), "{} {}", case.api, case.remark);
        });
    }
}
