//! Rights that are revoked between the incidents. No broker may grant them again, unless the quorum has gone back, which
//! a health problem must then tell the operator.

use std::collections::BTreeSet;

use ottla_admin::acls::{Acl, AclOperation, AclPermission, AclResourceType, PatternType};
use ottla_protocol::ErrorCode;

use super::client::Client;
use super::verdict::Stage;

/// The clients are anonymous, and may do all that is not denied. Nodes authenticate to the controllers as a super user.
pub(super) const SETTINGS: [&str; 7] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
    "super.users=User:node",
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms=PLAIN",
    "sasl.mechanism.controller.protocol=PLAIN",
    "listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
     username=node password=secret user_node=secret;",
];

/// Denies everybody to write to `topics`, which need not exist.
pub(super) async fn revoke(client: &Client, topics: &BTreeSet<String>) -> Result<(), String> {
    if topics.is_empty() {
        return Ok(());
    }

    let acls = topics.iter().map(|topic| Acl {
        resource_type: AclResourceType::Topic,
        resource_name: topic.clone(),
        pattern_type: PatternType::Literal,
        principal: "User:*".parse().expect("it has a type and a name"),
        host: Acl::WILDCARD.to_owned(),
        operation: AclOperation::Write,
        permission: AclPermission::Deny,
    });
    client.admin.create_acls(&acls.collect()).await.map_err(|error| format!("no ACL is created: {error}"))
}

/// Checks that each of so many `brokers` denies writes to `topics`.
pub(super) async fn check(
    client: &mut Client,
    brokers: usize,
    topics: &BTreeSet<String>,
    stage: Stage,
) -> Result<(), String> {
    for topic in topics {
        for broker in 0..brokers {
            match client.try_to_write(broker, topic).await {
                Some(code) if code == ErrorCode::TopicAuthorizationFailed.code() => {}
                None if stage == Stage::Impaired => {}
                code => return Err(format!("a revoked right is not denied: a write to {topic} gets error {code:?}")),
            }
        }
    }
    Ok(())
}
