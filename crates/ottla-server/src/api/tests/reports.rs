//! The tagged fields that only brokers may send: the client that a connection acts for, and the probes of a report.

use ottla_net::{ConnectionInfo, Forwarded, Reply};
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_protocol::report::{Probe, Report, ReportRequest};
use ottla_protocol::{BrokerProof, ErrorCode, ForwardedClient, Response};

use crate::testing::{TestBroker, connection_to, run};

pub(crate) const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// A broker of a cluster, and a proof that is made with the cluster's secret.
pub(crate) async fn clustered(overrides: &[&str]) -> (TestBroker, BrokerProof) {
    let broker = TestBroker::start(overrides).await;
    broker.upgrade().await;
    broker.apply_metadata();
    let proof = broker.broker().cluster.proof().expect("a cluster has a secret");
    (broker, proof)
}

pub(crate) fn proof_of_another_cluster() -> BrokerProof {
    BrokerProof::new(&[0; 32], 1, 1)
}

/// Returns true if `connection` acts for `user` afterwards.
async fn forwards(broker: &TestBroker, connection: &ConnectionInfo, user: &str, proof: BrokerProof) -> bool {
    let (principal, address) = (user.parse().unwrap(), "10.0.0.7:1".parse().unwrap());
    let request =
        ApiVersionsRequest::default().with_client_software_name("a".into()).with_client_software_version("1".into());
    let request = ForwardedClient { principal, address, proof }.add_to(request);
    let Reply::Send(reply) = broker.send(connection, 3, request).await else { panic!("there is no response") };
    let is_confirmed = ForwardedClient::is_confirmed(&ApiVersionsResponse::decode(3, reply.into_bytes()).unwrap().1);
    let client = connection.session.get::<Forwarded>();
    assert_eq!(client.is_some_and(|client| client.principal.to_string() == user), is_confirmed);
    is_confirmed
}

/// Returns true if the probe gets a result.
async fn probes(broker: &TestBroker, proof: BrokerProof) -> bool {
    let request = ReportRequest { probes: Some((proof, vec![Probe::default()])), ..ReportRequest::default() };
    let response = broker.call(0, request.to_wire()).await;
    let has_result = Report::of(&response).is_some_and(|report| report.positions.len() == 1);
    let expected = if has_result { ErrorCode::None } else { ErrorCode::ClusterAuthorizationFailed };
    assert_eq!(response.error_code, expected.code());
    has_result
}

fn connection() -> ConnectionInfo {
    connection_to("127.0.0.1:9092")
}

#[test]
fn both_fields_need_the_secret_of_the_cluster() {
    run(async {
        let (broker, proof) = clustered(&[]).await;
        assert!(!forwards(&broker, &connection(), "User:admin", proof_of_another_cluster()).await);
        assert!(!probes(&broker, proof_of_another_cluster()).await);
        assert!(forwards(&broker, &connection(), "User:admin", proof.clone()).await);
        assert!(probes(&broker, proof).await);
    });
}

#[test]
fn a_single_node_has_no_secret_and_accepts_neither() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        assert!(!forwards(&broker, &connection(), "User:admin", proof_of_another_cluster()).await);
        assert!(!probes(&broker, proof_of_another_cluster()).await);
    });
}

#[test]
fn with_an_authorizer_both_fields_need_cluster_action_too() {
    run(async {
        let (broker, proof) = clustered(&[AUTHORIZER]).await;
        assert!(!forwards(&broker, &connection(), "User:admin", proof.clone()).await);
        assert!(!probes(&broker, proof).await);
    });
}

#[test]
fn a_connection_keeps_its_first_client() {
    run(async {
        let ((broker, proof), connection) = (clustered(&[]).await, connection());
        assert!(forwards(&broker, &connection, "User:alice", proof.clone()).await);
        assert!(!forwards(&broker, &connection, "User:admin", proof).await);
    });
}

#[test]
fn only_a_forwarded_mirror_has_all_rights() {
    run(async {
        let (node, _) = clustered(&[AUTHORIZER]).await;
        let is_unlimited = |it: &ConnectionInfo| node.broker().authorization.rights_of_mirrors(it).is_unlimited();
        for (principal, expected) in [("Mirror:old", true), ("User:Mirror:old", false)] {
            let forwarded = connection();
            forwarded
                .session
                .begin(Forwarded { principal: principal.parse().unwrap(), address: forwarded.peer_address });
            assert_eq!(is_unlimited(&forwarded), expected, "{principal}");
        }
        let (direct, principal) = (connection(), "Mirror:old".parse().unwrap());
        direct.session.begin(ottla_net::Authenticated { principal, mechanism: "PLAIN", by_token: true });
        assert!(!is_unlimited(&direct));
    });
}
