//! Two scripted brokers, of which the client knows the first.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::SeededEntropy;
use ottla_net::transport::{Endpoint, SimNetwork, SimOptions, Transport};
use ottla_net::{Acceptor, ConnectionInfo, Frame, Limits, RequestMemory, Service, ServiceOutcome, TaskScope, timer};
use ottla_protocol::messages::api_versions_response::ApiVersion;
use ottla_protocol::messages::metadata_response::MetadataResponseBroker;
use ottla_protocol::messages::{
    ApiVersionsResponse, BrokerId, MetadataResponse, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};
use ottla_protocol::registry::*;
use ottla_protocol::{ApiKey, Request, RequestHeader, Response, tags};
use parking_lot::Mutex;
use serde_json::json;
use tokio::runtime::Handle;

use super::{Archive, Part, Selector};
use crate::{Admin, Options};

const PORT: u16 = 9092;

enum Reaction {
    Reply(Reply),
    Fail(ErrorKind),
    Hang,
    Close,
    /// The response of a broker without a registry.
    Ignore,
}

type Script = dyn FnMut(u8, &Call) -> Reaction + Send;

struct Cluster {
    script: Mutex<Box<Script>>,
    calls: Mutex<Vec<Call>>,
}

struct Broker(u8, Arc<Cluster>);

impl Service for Broker {
    fn call(&self, _: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let mut body = frame.bytes.clone();
        let RequestHeader { api_key, api_version: version, correlation_id: id, .. } =
            RequestHeader::decode(&mut body).unwrap();
        let encoded = match api_key {
            ApiKey::ApiVersions => {
                let api =
                    |(api, max): (ApiKey, _)| ApiVersion::default().with_api_key(api.code()).with_max_version(max);
                let apis = [(ApiKey::Metadata, 4), (ApiKey::ShareAcknowledge, 1)].map(api);
                ApiVersionsResponse::default().with_api_keys(apis.into()).encode(version, id)
            }
            ApiKey::Metadata => {
                let broker = |id| {
                    let broker = MetadataResponseBroker::default().with_node_id(BrokerId(id));
                    broker.with_host(format!("broker-{id}").into()).with_port(PORT.into())
                };
                MetadataResponse::default().with_brokers((0..2).map(broker).collect()).encode(version, id)
            }
            _ => {
                let request = ShareAcknowledgeRequest::decode(version, body).unwrap();
                let call = serde_json::from_slice(&request.unknown_tagged_fields[&tags::REGISTRY_CALL]).unwrap();
                let reaction = self.1.script.lock()(self.0, &call);
                self.1.calls.lock().push(call);
                let result = match reaction {
                    Reaction::Reply(reply) => Some(Ok(reply)),
                    Reaction::Fail(kind) => Some(Err(Error::new(kind, "scripted"))),
                    Reaction::Ignore => None,
                    Reaction::Hang => return ServiceOutcome::LaterAlone(Box::pin(std::future::pending())),
                    Reaction::Close => return ServiceOutcome::Close,
                };
                let field = result.map(|result| (tags::REGISTRY_CALL, serde_json::to_vec(&result).unwrap().into()));
                ShareAcknowledgeResponse::default()
                    .with_unknown_tagged_fields(field.into_iter().collect())
                    .encode(version, id)
            }
        };
        ServiceOutcome::Done(encoded.unwrap())
    }
}

fn start(script: impl FnMut(u8, &Call) -> Reaction + Send + 'static) -> (Admin, Arc<Cluster>) {
    let entropy = Arc::new(SeededEntropy::new(1));
    let options = SimOptions { latency_ms_min: 1, latency_ms_max: 1, torn_one_in: 0, ..SimOptions::default() };
    let network = SimNetwork::new(options, entropy.clone());
    let scope = TaskScope::new("test", Handle::current(), entropy);
    let cluster = Arc::new(Cluster { script: Mutex::new(Box::new(script)), calls: Mutex::default() });
    for id in 0..2 {
        let address = IpAddr::from([10, 0, 1, id]);
        let listener = network.host(&format!("broker-{id}"), address).bind(SocketAddr::new(address, PORT)).unwrap();
        let service = Arc::new(Broker(id, cluster.clone()));
        let acceptor =
            Acceptor::new(service, Limits::default(), RequestMemory::new(1 << 20), [Handle::current()].into());
        acceptor.serve("PLAINTEXT", listener, &scope);
    }
    let transport = Arc::new(network.host("client", [10, 0, 2, 1].into()));
    (Admin::new(transport, Options::new(vec![Endpoint::new("broker-0", PORT)]), scope), cluster)
}

fn stored(id: i32) -> Stored {
    let definition = Definition { format: Format::Json, text: "{}".to_owned(), ..Definition::default() };
    Stored { id: SchemaId(id), guid: Guid([7; 16]), definition }
}

fn version(number: i32) -> Reaction {
    let schema = stored(number);
    Reaction::Reply(Reply::Version(Version { subject: "s".to_owned(), version: number, is_deleted: false, schema }))
}

/// A registry whose only schema has the id 1.
fn one_schema(_: u8, call: &Call) -> Reaction {
    match call {
        Call::IsInUse => Reaction::Reply(Reply::IsInUse(true)),
        Call::MaxId => Reaction::Reply(Reply::MaxId(1)),
        Call::GetSchema(SchemaKey::Id(SchemaId(1))) => {
            Reaction::Reply(Reply::Schema(Resolved { schema: stored(1), imports: Vec::new() }))
        }
        Call::GetSchema(_) => Reaction::Fail(ErrorKind::SchemaNotFound),
        _ => Reaction::Hang,
    }
}

#[tokio::test(start_paused = true)]
async fn slow_registrations_do_not_hold_up_a_look_up() {
    let (admin, _) = start(one_schema);
    let registrations = join_all((0..100).map(|_| admin.register_schema(Candidate::default())));
    let look_up = async {
        timer::sleep(Duration::from_millis(100)).await;
        timer::timeout(Duration::from_millis(100), admin.schema(SchemaKey::Id(SchemaId(1)))).await
    };
    let begin = timer::now();
    let (registered, found) = tokio::join!(registrations, look_up);
    assert_eq!(found.unwrap().unwrap().schema.id, SchemaId(1));
    assert!(registered.iter().all(|it| it.as_ref().is_err_and(|error| error.kind == ErrorKind::Unavailable)));
    assert!(begin.elapsed() < admin.timeout() + Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_call_moves_on_from_a_broker_that_fails() {
    let failures: [fn() -> Reaction; 3] =
        [|| Reaction::Hang, || Reaction::Close, || Reaction::Fail(ErrorKind::Unavailable)];
    for failure in failures {
        let (admin, cluster) = start(move |broker, _| if broker == 0 { failure() } else { version(1) });
        for _ in 0..2 {
            assert_eq!(admin.register_schema(Candidate::default()).await.unwrap().version, 1);
        }
        assert_eq!(cluster.calls.lock().len(), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_whose_response_is_lost_deletes_one_version() {
    let mut live = vec![1, 2];
    let (admin, _) = start(move |_, call| match call {
        Call::GetVersion { .. } => version(live[live.len() - 1]),
        Call::DeleteVersion { version: VersionSelector::Number(2), .. } if live.pop_if(|it| *it == 2).is_some() => {
            Reaction::Close
        }
        Call::DeleteVersion { version: VersionSelector::Number(2), .. } => {
            Reaction::Fail(ErrorKind::VersionSoftDeleted)
        }
        other => panic!("{other:?} was not expected"),
    });
    let delete = |version| admin.registry(Call::DeleteVersion { subject: "s".to_owned(), version, permanent: false });
    assert_eq!(delete(VersionSelector::Latest).await, Ok(Reply::Deleted(vec![2])));
    assert_eq!(delete(VersionSelector::Number(2)).await.unwrap_err().kind, ErrorKind::VersionSoftDeleted);
}

#[tokio::test(start_paused = true)]
async fn a_broker_without_a_registry_says_so_and_has_only_plain_records() {
    let (admin, cluster) = start(|_, _| Reaction::Ignore);
    for id in 1..100 {
        assert_eq!(admin.codec().decode(&admin, Part::Value, &[0, 0, 0, 0, id], None).await, Ok(None));
    }
    assert_eq!(*cluster.calls.lock(), [Call::IsInUse]);
    assert!(admin.registry(Call::MaxId).await.unwrap_err().message.contains("has no schema registry"));
}

#[tokio::test(start_paused = true)]
async fn binary_data_costs_few_calls_and_hides_no_schema() {
    let (admin, cluster) = start(one_schema);
    let decode = async |bytes: &[u8], header| admin.codec().decode(&admin, Part::Value, bytes, header).await;
    for byte in 0..=255 {
        for bytes in [&[0, byte, 9, 9, 9][..], &[0, 0, 0, 0, 2], &[&[1][..], &[byte; 16]].concat()] {
            assert_eq!(decode(bytes, None).await, Ok(None));
        }
    }
    assert!(cluster.calls.lock().len() < 40);
    assert_eq!(decode(b"\0\0\0\0\x01[1]", None).await.unwrap().unwrap().json, "[1]");
    assert_eq!(decode(b"\0\0\0\0\x01[", None).await.unwrap_err().kind, ErrorKind::InvalidSchema);
    assert_eq!(decode(b"[]", Some(&[0, 0, 0, 0, 2])).await.unwrap_err().kind, ErrorKind::SchemaNotFound);

    cluster.calls.lock().clear();
    let encoder = admin.codec().encoder(&admin, Selector::Id(SchemaId(1)), None).await.unwrap();
    assert_eq!(encoder.encode("[1]").unwrap(), b"\0\0\0\0\x01[1]");
    assert_eq!(*cluster.calls.lock(), []);
    timer::sleep(Duration::from_secs(5)).await;
    assert_eq!(decode(&[0, 0, 0, 0, 2], None).await, Ok(None));
    assert!(cluster.calls.lock().contains(&Call::GetSchema(SchemaKey::Id(SchemaId(2)))));
}

#[tokio::test(start_paused = true)]
async fn an_unavailable_registry_is_waited_for_once() {
    let (admin, _) = start(|_, _| Reaction::Hang);
    let begin = timer::now();
    for id in 1..100 {
        let error = admin.codec().parsed(&admin, SchemaKey::Id(SchemaId(id))).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::Unavailable);
    }
    assert!(begin.elapsed() < Duration::from_secs(6));
}

#[tokio::test(start_paused = true)]
async fn an_import_is_repeated_although_a_later_id_has_the_same_schema() {
    let (admin, _) = start(|_, call| match call {
        Call::GetConfig { .. } => Reaction::Reply(Reply::Config(Config::default())),
        Call::GetMode { .. } => Reaction::Fail(ErrorKind::ModeNotFound),
        Call::ListSchemas { .. } => {
            let first = Version { subject: "s".to_owned(), version: 1, is_deleted: false, schema: stored(1) };
            Reaction::Reply(Reply::Versions(vec![first]))
        }
        Call::LookUp { .. } => version(2),
        _ => Reaction::Fail(ErrorKind::Forbidden),
    });
    let subject = json!({"subject": "s", "versions": [{"version": 1, "id": 1, "schemaType": "JSON", "schema": "{ }"}]});
    let archive: Archive = serde_json::from_value(json!({"subjects": [subject]})).unwrap();
    let report = admin.import_schemas(&archive, std::future::pending()).await;
    assert_eq!((report.present, report.problems.len(), report.stopped), (1, 0, None));
}

#[tokio::test(start_paused = true)]
async fn an_import_that_fails_restores_the_mode() {
    let (admin, cluster) = start(|_, call| match call {
        Call::GetConfig { .. } => Reaction::Reply(Reply::Config(Config::default())),
        Call::GetMode { .. } | Call::SetMode { .. } => Reaction::Reply(Reply::Mode(Mode::ReadOnly)),
        Call::ListSchemas { .. } => Reaction::Reply(Reply::Versions(Vec::new())),
        _ => Reaction::Fail(ErrorKind::Forbidden),
    });
    let subject = json!({"subject": "s", "versions": [{"version": 1, "id": 1, "schema": "{}"}]});
    let archive: Archive = serde_json::from_value(json!({"subjects": [subject]})).unwrap();
    fn send<F: Future + Send>(future: F) -> F {
        future
    }
    let report = send(admin.import_schemas(&archive, std::future::pending())).await;
    assert_eq!((report.stopped.as_deref(), report.left_in_import_mode.len()), (Some("scripted"), 0));
    let mode = |call: &Call| if let Call::SetMode { mode, .. } = call { Some(*mode) } else { None };
    assert_eq!(Vec::from_iter(cluster.calls.lock().iter().filter_map(mode)), [Mode::Import, Mode::ReadOnly]);
}
