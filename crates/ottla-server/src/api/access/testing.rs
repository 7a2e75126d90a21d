//! [`World`]: a broker with an authorizer, a topic and a group, for tests of rights.

use std::time::Duration;

use bytes::Bytes;
use ottla_base::{BrokerId, LeaderEpoch, Offset, Principal, ProducerEpoch, ProducerId, Timestamp};
use ottla_broker::topics::internal::{CONSUMER_OFFSETS, TRANSACTION_STATE};
use ottla_broker::wire;
use ottla_metadata::{
    Acl, AclOperation, AclPermission, CreateAcls, CreateDelegationToken, DelegationToken, PatternType,
};
use ottla_net::{Authenticated, ConnectionInfo, Reply, timer};
use ottla_protocol::messages::{
    GroupId, InitProducerIdRequest, OffsetCommitRequest, ShareFetchRequest, TopicName, Uuid,
};
use ottla_protocol::{Request, Response};
use ottla_records::BatchBuilder;
use ottla_security::acl::Resource;
use ottla_security::credentials::{TokenKey, fingerprint};

use crate::testing::{LedPartition, TestBroker, connection_to};

pub(super) const TOPIC: Resource<'_> = Resource::topic("orders");
pub(super) const GROUP: Resource<'_> = Resource::group("billing");
pub(super) const TRANSACTION: Resource<'_> = Resource::transactional_id("payments");
pub(super) const TOKEN: Resource<'_> = Resource::token("nightly-job");
pub(super) const OWNER: Resource<'_> = Resource::user("User:owner");
pub(super) const MEMBER: &str = "worker";
pub(super) const SUPER_USER: &str = "root";
pub(super) const ANONYMOUS: &str = "ANONYMOUS";
const TOKEN_SECRET: &str = "only for this test";

/// An operation on a resource.
pub(super) type Right = (AclOperation, Resource<'static>);

/// Builds a message. `field = value;` sets a field, `field [..]` adds an element to a list, and `if (..) {..} else {..}` chooses.
macro_rules! message {
    ($type:ty { $($fields:tt)* }) => {{
        let it = &mut <$type>::default();
        message!(@it $($fields)*);
        std::mem::take(it)
    }};
    (@$it:ident) => {};
    (@$it:ident if ($condition:expr) { $($yes:tt)* } else { $($no:tt)* }) => {
        match $condition {
            true => { message!(@$it $($yes)*); }
            false => { message!(@$it $($no)*); }
        }
    };
    (@$it:ident $field:ident = $value:expr $(; $($rest:tt)*)?) => {
        $it.$field = $value;
        message!(@$it $($($rest)*)?);
    };
    (@$it:ident $field:ident [$($fields:tt)*] $($rest:tt)*) => {
        $it.$field.push(Default::default());
        let _element = $it.$field.last_mut().unwrap();
        message!(@_element $($fields)*);
        message!(@$it $($rest)*);
    };
}
pub(super) use message;

pub(super) fn topic() -> TopicName {
    wire::topic_name(TOPIC.name)
}

pub(super) fn group() -> GroupId {
    GroupId(wire::text(GROUP.name))
}

pub(super) fn batch() -> Option<Bytes> {
    let mut batch = BatchBuilder::default();
    batch.append(Timestamp(1), None, Some(b"a record"));
    Some(batch.build().bytes())
}

pub(super) fn transactional_batch() -> Option<Bytes> {
    let mut batch = BatchBuilder::default().producer(ProducerId(1), ProducerEpoch(0), 0).transactional();
    batch.append(Timestamp(1), None, Some(b"a record"));
    Some(batch.build().bytes())
}

fn connection_of(user: &str) -> ConnectionInfo {
    let connection = connection_to("127.0.0.1:9092");
    if user != ANONYMOUS {
        connection.session.begin(Authenticated {
            principal: Principal::user(user),
            mechanism: "PLAIN",
            by_token: false,
        });
    }
    connection
}

fn token() -> DelegationToken {
    DelegationToken {
        token_id: TOKEN.name.to_owned(),
        owner: OWNER.name.parse().unwrap(),
        requester: OWNER.name.parse().unwrap(),
        renewers: Vec::new(),
        issued_at: Timestamp(0),
        expires_at: Timestamp(i64::MAX),
        expires_at_max: Timestamp(i64::MAX),
        fingerprint: fingerprint(&TokenKey::new(TOKEN_SECRET).unwrap().hmac(TOKEN.name)),
        credentials: [].into(),
    }
}

/// A broker that leads [`TOPIC`], and coordinates [`TRANSACTION`] and [`GROUP`], which has an offset of it. [`OWNER`] has [`TOKEN`].
pub(super) struct World {
    pub(super) broker: TestBroker,
    pub(super) topic_id: Uuid,
    partitions: [LedPartition; 3],
}

impl World {
    pub(super) async fn new() -> World {
        let broker = TestBroker::start(&[
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:root",
            "audit.log.topic=audit",
            &format!("delegation.token.secret.key={TOKEN_SECRET}"),
        ])
        .await;
        broker.upgrade().await;
        broker.follow_metadata();
        broker.decide(CreateDelegationToken { token: Box::new(token()) }).await.unwrap();
        let lead = |name| broker.lead_topic(name, &[BrokerId(1)]);
        let partitions = [lead(TOPIC.name).await, lead(CONSUMER_OFFSETS).await, lead(TRANSACTION_STATE).await];
        partitions.iter().for_each(|led| broker.coordinators().lead(&led.partition, LeaderEpoch(0)));
        let world = World { broker, topic_id: wire::topic_id(partitions[0].partition.topic_id()), partitions };
        world.settle().await;
        let commit = message!(OffsetCommitRequest { group_id = group(); topics [name = topic(); partitions []] });
        assert_eq!(world.call(SUPER_USER, 8, commit).await.topics[0].partitions[0].error_code, 0);
        let init = message!(InitProducerIdRequest {
            transactional_id = Some(wire::text(TRANSACTION.name).into()); transaction_timeout_ms = 1000
        });
        assert_eq!(world.call(SUPER_USER, 4, init).await.error_code, 0);
        world
    }

    /// Creates an ACL of `user` for each of `rights`.
    pub(super) async fn set(&self, permission: AclPermission, user: &str, rights: &[Right]) {
        let acl = |&(operation, Resource { resource_type, name }): &Right| Acl {
            resource_type,
            resource_name: name.into(),
            pattern_type: PatternType::Literal,
            principal: Principal::user(user),
            host: "*".into(),
            operation,
            permission,
        };
        self.broker.decide(CreateAcls { acls: rights.iter().map(acl).collect(), mirror: None }).await.unwrap();
        self.broker.apply_metadata();
    }

    /// Sends a request as `user`, and syncs the logs until its response is there.
    pub(super) async fn call<R: Request>(&self, user: &str, version: i16, request: R) -> R::Response {
        let connection = connection_of(user);
        let mut reply = Box::pin(self.broker.send(&connection, version, request));
        loop {
            match timer::timeout(Duration::from_millis(100), &mut reply).await {
                Ok(Reply::Send(reply)) => return R::Response::decode(version, reply.into_bytes()).unwrap().1,
                Ok(other) => panic!("{} {version} as {user}: {other:?}", R::KEY),
                Err(_) => self.settle().await,
            }
        }
    }

    /// Opens a share session of [`MEMBER`] without partitions. It lasts as long as the returned connection.
    pub(super) async fn open_share_session(&self) -> ConnectionInfo {
        let connection = connection_of(SUPER_USER);
        let open = message!(ShareFetchRequest { group_id = Some(group()); member_id = Some(wire::text(MEMBER)) });
        assert!(matches!(self.broker.send(&connection, 1, open).await, Reply::Send(_)));
        connection
    }

    /// Lets all tasks run, on paused time, and syncs the logs.
    pub(super) async fn settle(&self) {
        timer::sleep(Duration::from_millis(1)).await;
        for led in &self.partitions {
            led.syncs.run_all();
        }
    }

    /// The ends of the metadata log, of the topic and of the coordinators' logs.
    pub(super) async fn ends(&self) -> (Offset, [Offset; 3]) {
        self.settle().await;
        (
            self.broker.image().metadata_offset,
            self.partitions.each_ref().map(|led| led.partition.log().log_end_offset()),
        )
    }
}
