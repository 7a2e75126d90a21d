//! The schema registry, through the handler of its calls.

use futures_util::future::join_all;
use ottla_base::{BrokerId, Offset, Principal};
use ottla_broker::topics::internal::is_internal_in;
use ottla_broker::wire;
use ottla_metadata::AclOperation::{self, Alter, AlterConfigs, Delete, Describe, Write};
use ottla_metadata::{Acl, AclPermission, CreateAcls, PatternType, REGISTRY_TOPIC};
use ottla_net::{Authenticated, ConnectionInfo};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_topics_request::CreatableTopic;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, ProduceRequest};
use ottla_protocol::registry::{
    Call, Candidate, Config, Definition, Deleted, Error, ErrorKind, Imported, Level, Mode, Page, Reference, Reply,
    SchemaId, SchemaKey, VersionSelector,
};
use ottla_records::BatchBuilder;
use ottla_security::acl::Resource;
use ottla_security::audit::Stream;

use crate::testing::{LedPartition, TestBroker, connection_to, run};

const SECURED: &[&str] = &[
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:root",
    "audit.log.topic=audit",
];

/// A broker that leads `__schemas`.
struct Story {
    broker: TestBroker,
    led: LedPartition,
}

impl Story {
    async fn begin(overrides: &[&str]) -> Story {
        let broker = TestBroker::start(overrides).await;
        broker.upgrade().await;
        Story::of(broker.lead_registry().await, broker)
    }

    /// The metadata has a second replica, which could have become the leader.
    async fn replicated() -> Story {
        let broker = TestBroker::start(&[]).await;
        broker.register(BrokerId(2)).await;
        Story::of(broker.lead_registry_on(&[BrokerId(1), BrokerId(2)]).await, broker)
    }

    fn of(led: LedPartition, broker: TestBroker) -> Story {
        // A new schema waits until the reservation of its id is applied.
        broker.follow_metadata();
        Story { broker, led }
    }

    async fn call(&self, call: Call) -> Result<Reply, Error> {
        self.broker.registry(&self.led, call).await
    }

    async fn call_as(&self, user: &str, call: Call) -> Result<Reply, Error> {
        self.led.syncing(self.broker.call_registry(&connection_of(user), call)).await
    }

    async fn allow(&self, user: &str, operation: AclOperation, Resource { resource_type, name }: Resource<'_>) {
        let acl = Acl {
            resource_type,
            resource_name: name.into(),
            pattern_type: PatternType::Literal,
            principal: Principal::user(user),
            host: "*".into(),
            operation,
            permission: AclPermission::Allow,
        };
        self.broker.decide(CreateAcls { acls: vec![acl], mirror: None }).await.unwrap();
        self.broker.apply_metadata();
    }

    /// Produces a record to `__schemas`, and returns the error code.
    async fn produce(&self) -> i16 {
        let mut batch = BatchBuilder::default();
        batch.append(self.broker.broker().clock().wall(), Some(b"key"), Some(b"value"));
        let partition = PartitionProduceData::default().with_records(Some(batch.build().bytes()));
        let topic = TopicProduceData::default().with_name(wire::topic_name(REGISTRY_TOPIC));
        let request = ProduceRequest::default().with_topic_data(vec![topic.with_partition_data(vec![partition])]);
        let response = self.led.syncing(self.broker.call(9, request.with_acks(1))).await;
        response.responses[0].partition_responses[0].error_code
    }

    fn log_end_offset(&self) -> Offset {
        self.led.partition.log().log_end_offset()
    }
}

fn connection_of(user: &str) -> ConnectionInfo {
    let connection = connection_to("127.0.0.1:9092");
    connection.session.begin(Authenticated { principal: Principal::user(user), mechanism: "PLAIN", by_token: false });
    connection
}

/// An Avro record whose fields have no defaults.
fn record(name: &str, fields: &[(&str, &str)]) -> String {
    let fields = Vec::from_iter(fields.iter().map(|(name, kind)| format!(r#"{{"name": "{name}", "type": "{kind}"}}"#)));
    format!(r#"{{"type": "record", "name": "{name}", "fields": [{}]}}"#, fields.join(", "))
}

/// Each reference is a name and a subject.
fn candidate(subject: &str, text: &str, references: &[(&str, &str)]) -> Candidate {
    let reference =
        |&(name, subject): &(&str, &str)| Reference { name: name.into(), subject: subject.into(), version: 1 };
    let references = references.iter().map(reference).collect();
    let definition = Definition { text: text.to_owned(), references, ..Definition::default() };
    Candidate { subject: subject.to_owned(), definition, normalize: None }
}

fn register(subject: &str, text: &str, references: &[(&str, &str)]) -> Call {
    Call::Register { candidate: candidate(subject, text, references), imported: Imported::default() }
}

fn by_id(id: i32) -> Call {
    Call::GetSchema(SchemaKey::Id(SchemaId(id)))
}

fn get(subject: &str, version: VersionSelector) -> Call {
    Call::GetVersion { subject: subject.to_owned(), version, deleted: Deleted::Exclude }
}

fn set_level(subject: Option<&str>, level: Level) -> Call {
    Call::SetConfig { subject: subject.map(str::to_owned), config: Config { level: Some(level), normalize: None } }
}

fn list(offset: usize, limit: Option<usize>) -> Call {
    let page = Page { offset, limit };
    Call::ListSchemas { prefix: String::new(), deleted: Deleted::Exclude, latest_only: false, page }
}

fn subjects(reply: Result<Reply, Error>) -> Vec<String> {
    let Ok(Reply::Versions(versions)) = reply else { panic!("{reply:?}") };
    versions.into_iter().map(|version| version.subject).collect()
}

fn kind(reply: Result<Reply, Error>) -> Option<ErrorKind> {
    reply.err().map(|error| error.kind)
}

#[test]
fn a_returned_schema_is_found_and_an_incompatible_one_is_explained() {
    run(async {
        let story = Story::begin(&[]).await;
        let first = story.call(register("s", &record("R", &[("a", "int")]), &[])).await.unwrap();
        let Ok(Reply::Schema(resolved)) = story.call(by_id(1)).await else { panic!("it is registered") };
        let candidate = candidate("s", &resolved.schema.definition.text, &[]);
        assert_eq!(story.call(Call::LookUp { candidate, deleted: Deleted::Exclude }).await, Ok(first));

        story.call(set_level(Some("s"), Level::Full)).await.unwrap();
        let error = story.call(register("s", &record("R", &[("b", "int")]), &[])).await.unwrap_err();
        let lines = Vec::from_iter(error.message.lines());
        assert_eq!((error.kind, lines.len()), (ErrorKind::Incompatible, 3), "{error}");
        assert!(lines[1].starts_with("The new schema (reader) cannot read version 1 (writer): R.b"), "{error}");
        assert!(lines[2].starts_with("Version 1 (reader) cannot read the new schema (writer): R.a"), "{error}");
        assert_eq!(kind(story.call(register("s", "{", &[])).await), Some(ErrorKind::InvalidSchema));
        assert_eq!(kind(story.call(register(":.test:s", r#""int""#, &[])).await), Some(ErrorKind::InvalidSubject));
    });
}

#[test]
fn an_import_keeps_a_text_that_does_not_parse() {
    run(async {
        let story = Story::begin(&[]).await;
        story.call(Call::SetMode { subject: None, mode: Mode::Import, force: false }).await.unwrap();
        let imported = Imported { id: Some(SchemaId(7)), version: Some(2), guid: None };
        story.call(Call::Register { candidate: candidate("s", "no Avro", &[]), imported }).await.unwrap();
        story.call(Call::DeleteMode { subject: None }).await.unwrap();
        let Ok(Reply::Schema(resolved)) = story.call(by_id(7)).await else { panic!("it is imported") };
        assert_eq!(resolved.schema.definition.text, "no Avro");
        let error = story.call(register("s", r#""int""#, &[])).await.unwrap_err();
        assert!(error.message.contains("Version 2 does not parse"), "{error}");
    });
}

#[test]
fn nothing_is_shown_before_it_is_durable() {
    run(async {
        let story = Story::begin(&[]).await;
        for call in [register("s", r#""int""#, &[]), by_id(1)] {
            let unsynced = story.broker.call_registry(&connection_of("a"), call).await;
            assert_eq!(kind(unsynced), Some(ErrorKind::Unavailable));
        }
        assert_eq!(kind(story.call(by_id(1)).await), None);
    });
}

#[test]
fn replies_that_could_be_stale_wait_for_a_shared_record() {
    run(async {
        let story = Story::replicated().await;
        story.call(register("s", r#""int""#, &[])).await.unwrap();
        let connection = connection_of("a");
        let unreplicated = |call| story.broker.call_registry(&connection, call);
        let before = story.log_end_offset();
        let stale = [by_id(2), get("s", VersionSelector::Latest), get("t", VersionSelector::Number(1)), list(0, None)];
        for reply in join_all(stale.map(unreplicated)).await {
            assert_eq!(kind(reply), Some(ErrorKind::Unavailable));
        }
        assert_eq!(kind(unreplicated(by_id(1)).await), None);

        let replies = story.led.syncing(join_all((2..100).map(by_id).map(unreplicated))).await;
        assert!(replies.into_iter().all(|reply| kind(reply) == Some(ErrorKind::SchemaNotFound)));
        assert_eq!(story.log_end_offset() - before, 2);
    });
}

#[test]
fn validation_and_look_ups_miss_a_schema_only_after_the_leadership_is_confirmed() {
    run(async {
        let story = Story::replicated().await;
        story.call(register("s", r#""int""#, &[])).await.unwrap();
        let registry = &story.broker.broker().registry;
        let missing = SchemaKey::Id(SchemaId(2));
        assert!(registry.resolve(missing, "s").await.is_err(), "a newer leader may have it");
        assert!(story.led.syncing(registry.resolve(missing, "s")).await.unwrap().is_none());

        let look_up = Call::LookUp { candidate: candidate("s", r#""long""#, &[]), deleted: Deleted::Exclude };
        let unconfirmed = story.broker.call_registry(&connection_of("a"), look_up.clone()).await;
        assert_eq!(kind(unconfirmed), Some(ErrorKind::Unavailable));
        assert_eq!(kind(story.call(look_up).await), Some(ErrorKind::SchemaNotFound));
    });
}

#[test]
fn the_first_call_creates_the_topic_which_clients_cannot_create_or_delete() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        let connection = connection_of("a");
        let name = wire::topic_name(REGISTRY_TOPIC);
        let topic = CreatableTopic::default().with_name(name.clone()).with_num_partitions(1).with_replication_factor(1);
        let created = broker.call(5, CreateTopicsRequest::default().with_topics(vec![topic])).await;
        assert_eq!(created.topics[0].error_code, ErrorCode::InvalidRequest.code());
        assert_eq!(broker.call_registry(&connection, Call::IsInUse).await, Ok(Reply::IsInUse(false)));

        // The broker does not apply the topic, and so cannot know that the schema is missing.
        assert_eq!(kind(broker.call_registry(&connection, by_id(1)).await), Some(ErrorKind::Unavailable));
        broker.apply_metadata();
        assert_eq!(broker.call_registry(&connection, Call::IsInUse).await, Ok(Reply::IsInUse(true)));
        assert_eq!(broker.image().registry_topic().unwrap().configs["cleanup.policy"], "compact");
        assert_eq!(broker.image().registry_topic().unwrap().configs["write.caching"], "false");
        assert!(is_internal_in(&broker.image(), REGISTRY_TOPIC));
        let deleted = broker.call(5, DeleteTopicsRequest::default().with_topic_names(vec![name])).await;
        assert_eq!(deleted.responses[0].error_code, ErrorCode::InvalidRequest.code());
    });
}

#[test]
fn an_older_topic_of_the_same_name_gets_a_clear_error() {
    run(async {
        let story = Story::begin(&[]).await;
        assert_eq!(story.produce().await, ErrorCode::InvalidTopic.code());
        story.broker.edit_features(|features| _ = features.remove("ottla.registry.topic"));
        assert_eq!(story.produce().await, ErrorCode::None.code(), "the user's topic stays an ordinary one");
        let error = story.call(by_id(1)).await.unwrap_err();
        assert!(error.kind == ErrorKind::NotPermitted && error.message.contains("an older topic"), "{error}");
        assert_eq!(story.log_end_offset(), Offset(1), "the registry has written nothing");
    });
}

#[test]
fn a_leader_that_cannot_be_reached_is_not_taken_for_a_missing_schema() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.register(BrokerId(2)).await;
        broker.create_topic(REGISTRY_TOPIC, 1, &[BrokerId(2)]).await;
        broker.apply_metadata();
        assert_eq!(kind(broker.call_registry(&connection_of("a"), by_id(1)).await), Some(ErrorKind::Unavailable));
        assert!(broker.broker().registry.resolve(SchemaKey::Id(SchemaId(1)), "s").await.is_err());
    });
}

#[test]
fn validation_caches_a_schema_for_its_subject_until_it_is_deleted() {
    run(async {
        let story = Story::begin(&[]).await;
        let registry = &story.broker.broker().registry;
        let key = SchemaKey::Id(SchemaId(1));
        let resolves = async |subject| story.led.syncing(registry.resolve(key, subject)).await.unwrap().is_some();
        assert!(!resolves("s").await);
        story.call(register("s", r#""int""#, &[])).await.unwrap();
        assert!(resolves("s").await);
        assert!(!resolves("t").await);
        assert!(registry.cached(key, "s").unwrap().schema().is_ok());
        assert!(registry.cached(key, "t").is_none());
        story.call(Call::DeleteSubject { subject: "s".into(), permanent: false }).await.unwrap();
        assert!(!resolves("s").await);
    });
}

#[test]
fn each_call_needs_its_right() {
    run(async {
        let story = Story::begin(SECURED).await;
        let orders = Resource::topic("orders");
        let imported = Imported { id: Some(SchemaId(9)), ..Imported::default() };
        let import = Call::Register { candidate: candidate("orders", r#""long""#, &[]), imported };
        let cases = [
            (register("orders-value", r#""int""#, &[]), Write, orders),
            (by_id(1), Describe, orders),
            (get("orders-value", VersionSelector::Latest), Describe, orders),
            (set_level(Some("orders-key"), Level::None), AlterConfigs, orders),
            (Call::DeleteSubject { subject: "orders-value".into(), permanent: false }, Delete, orders),
            (set_level(None, Level::None), Alter, Resource::CLUSTER),
            (
                Call::SetMode { subject: Some("orders".into()), mode: Mode::Import, force: false },
                Alter,
                Resource::CLUSTER,
            ),
        ];
        for (index, (call, operation, resource)) in cases.into_iter().enumerate() {
            let user = &format!("user-{index}");
            story.allow(user, operation, Resource::topic("other")).await;
            assert_eq!(kind(story.call_as(user, call.clone()).await), Some(ErrorKind::Forbidden), "{call:?}");
            let refusals = story.broker.audit().take(Stream::Refusals);
            assert!(matches!(&*refusals, [line] if line.contains("SchemaRegistry")), "{refusals:?}");
            story.allow(user, operation, resource).await;
            assert_eq!(kind(story.call_as(user, call.clone()).await), None, "{call:?}");
        }
        assert_eq!(kind(story.call_as("user-0", import.clone()).await), Some(ErrorKind::Forbidden));
        story.allow("user-0", Alter, Resource::CLUSTER).await;
        assert_eq!(kind(story.call_as("user-0", import).await), None);
    });
}

#[test]
fn a_schema_gives_access_to_its_references_and_lists_are_filtered() {
    run(async {
        let story = Story::begin(SECURED).await;
        for call in [
            register("a", &record("A", &[]), &[]),
            register("b", &record("B", &[("a", "A")]), &[("A", "a")]),
            register("c-secret", &record("S", &[]), &[]),
            register("orders-key", r#""int""#, &[]),
            register("orders-value", &record("O", &[("b", "B")]), &[("B", "b")]),
        ] {
            story.call_as("root", call).await.unwrap();
        }
        story.allow("app", Write, Resource::topic("orders")).await;
        assert_eq!(kind(story.call_as("app", get("a", VersionSelector::Number(1))).await), None);
        for call in [
            get("a", VersionSelector::Latest),
            get("c-secret", VersionSelector::Number(1)),
            get("missing", VersionSelector::Number(1)),
            register("orders", &record("T", &[("s", "S")]), &[("S", "c-secret")]),
        ] {
            assert_eq!(kind(story.call_as("app", call.clone()).await), Some(ErrorKind::Forbidden), "{call:?}");
        }
        assert_eq!(subjects(story.call_as("app", list(0, None)).await), ["orders-key", "orders-value"]);
        assert_eq!(subjects(story.call_as("app", list(1, Some(1))).await), ["orders-value"]);
        assert_eq!(subjects(story.call_as("nobody", list(0, None)).await), [""; 0]);
    });
}

#[test]
fn any_of_many_subjects_gives_access_to_a_schema() {
    run(async {
        let story = Story::begin(SECURED).await;
        for index in 10..30 {
            story.call_as("root", register(&format!("t{index}-key"), r#""string""#, &[])).await.unwrap();
        }
        story.allow("app", Describe, Resource::topic("t29")).await;
        assert_eq!(kind(story.call_as("app", by_id(1)).await), None);
    });
}

#[test]
fn only_changes_are_in_the_audit_log() {
    run(async {
        let story = Story::begin(SECURED).await;
        let deletion = Call::DeleteSubject { subject: "s".into(), permanent: false };
        for call in [register("s", r#""int""#, &[]), set_level(None, Level::Full), deletion] {
            story.call_as("root", call.clone()).await.unwrap();
            let _ = story.call_as("root", call).await;
        }
        let lines = story.broker.audit().take(Stream::Changes);
        let events = Vec::from_iter(lines.iter().filter_map(|line| Some(line.split_once(r#""event":"#)?.1)));
        let expected = [
            r#""schema_registered","subject":"s","version":1,"id":1,"outcome":"done"}"#,
            r#""settings_altered","of":"the schema registry","changes":"compatibility=FULL","outcome":"done"}"#,
            r#""schemas_deleted","subject":"s","versions":[1],"permanent":false,"outcome":"done"}"#,
        ];
        assert_eq!(events, expected);
    });
}
