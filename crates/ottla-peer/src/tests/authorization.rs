//! Only those who have the right CLUSTER_ACTION can talk to a node as another one.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Incarnation, Principal, Uuid};
use ottla_metadata::{Acl, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME, CreateAcls, PatternType};
use ottla_net::{
    Authenticated, ConnectionId, ConnectionInfo, Frame, MemoryPermit, Reply, Service, ServiceOutcome, timer,
};
use ottla_security::acl::Authorizer;
use ottla_security::audit::Audit;

use crate::messages::{GREETING, HandshakeResponse, SUBMISSION, from_json, to_json};
use crate::testing::{Cluster, PORT, address, simulate};
use crate::{HandshakeRequest, Identity, LocalNode, PeerService, Purpose};

fn service(node: LocalNode) -> PeerService {
    let overrides = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:root",
        "allow.everyone.if.no.acl.found=true",
    ];
    let settings = ottla_settings::load(None, &overrides.map(String::from)).unwrap().broker;
    PeerService::new(node, Authorizer::new(&settings.authorization, Audit::default()))
}

fn create_acl(permission: AclPermission) -> CreateAcls {
    CreateAcls {
        acls: vec![Acl {
            resource_type: AclResourceType::Cluster,
            resource_name: CLUSTER_NAME.into(),
            pattern_type: PatternType::Literal,
            principal: Principal::user("broker"),
            host: "*".into(),
            operation: AclOperation::ClusterAction,
            permission,
        }],
        mirror: None,
    }
}

/// Returns the body of the reply; `None` if the connection ends.
async fn send(service: &dyn Service, connection: &ConnectionInfo, key: i16, body: &[u8]) -> Option<Vec<u8>> {
    let bytes = [&key.to_be_bytes()[..], &[0; 6], body].concat().into();
    let reply = match service.call(connection, Frame { bytes, memory: MemoryPermit::none() }) {
        ServiceOutcome::Done(reply) => Reply::Send(reply),
        ServiceOutcome::Later(reply) => reply.await,
        _ => Reply::Close,
    };
    let Reply::Send(reply) = reply else { return None };
    Some(reply.into_bytes()[4..].to_vec())
}

/// Greets as `user`, and returns the connection if it is welcome.
async fn greet(service: &dyn Service, caller: &LocalNode, user: &str) -> Option<ConnectionInfo> {
    let (peer_address, local_address) = ((address(2), 1).into(), (address(1), PORT).into());
    let (client, session) = Default::default();
    let connection =
        ConnectionInfo { id: ConnectionId(0), listener: "L".into(), peer_address, local_address, client, session };
    connection.session.begin(Authenticated { principal: Principal::user(user), mechanism: "SSL", by_token: false });
    let handshake_request =
        HandshakeRequest { purpose: Purpose::Introduction, expected: None, caller: caller.introduction(None).await };
    match from_json(&send(service, &connection, GREETING, &to_json(&handshake_request)).await.unwrap()).unwrap() {
        HandshakeResponse::Accepted { .. } => Some(connection),
        HandshakeResponse::Refused { reason } => {
            assert!(reason.contains("super.users"), "{reason}");
            None
        }
    }
}

#[test]
fn a_node_needs_cluster_action_for_every_message_and_at_first_has_to_be_a_super_user() {
    simulate(1, async {
        let cluster = Cluster::of_three(1).await;
        let active = cluster.active().await;
        let (node, caller) = (&cluster.nodes[&active], &cluster.nodes[&(active % 3 + 1)].local);
        let mut images = node.handle.images();
        let have_registered = |image: &Arc<ottla_metadata::Image>| {
            image.controllers.values().filter(|it| it.start_counter > 0).count() == 3
        };
        timer::timeout(Duration::from_secs(20), images.wait_for(have_registered)).await.unwrap().unwrap();

        let next_run = Identity { incarnation: Incarnation(Uuid([9; 16])), ..node.local.identity().clone() };
        let starting = service(LocalNode::new(next_run, images, None));
        assert!(greet(&starting, caller, "broker").await.is_none());
        assert!(greet(&starting, caller, "root").await.is_some());

        let running = service(node.local.clone());
        node.handle.submit(create_acl(AclPermission::Allow)).await.unwrap().unwrap();
        assert!(greet(&running, caller, "eve").await.is_none());
        assert!(greet(&running.clone().beside(Arc::new(starting)), caller, "eve").await.is_none());

        let connection = greet(&running, caller, "broker").await.unwrap();
        let deny = ottla_metadata::Request::from(create_acl(AclPermission::Deny)).encode();
        assert!(send(&running, &connection, SUBMISSION, &deny).await.is_some());
        assert!(send(&running, &connection, SUBMISSION, &deny).await.is_none());
    });
}
