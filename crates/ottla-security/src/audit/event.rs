//! The events of the audit log. **The names of variants and fields are those in its JSON**, which programs read.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};

use ottla_metadata::{Acl, AclFilter, AclOperation, AclResourceType};
use ottla_net::{Authenticated, ConnectionInfo};
use serde::{Serialize, Serializer};

/// The longest part, in bytes, that is kept of a text which a refused client has chosen.
const TEXT_BYTES_MAX: usize = 256;

/// The client that an event is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Actor {
    principal: String,
    address: IpAddr,
    listener: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    by_token: bool,
}

impl Actor {
    /// The client of `connection`.
    pub fn of(connection: &ConnectionInfo) -> Actor {
        Actor {
            principal: connection.session.principal().to_string(),
            by_token: connection.session.get().is_some_and(|it: &Authenticated| it.by_token),
            ..Actor::stranger(&connection.listener, connection.peer_address)
        }
    }

    /// The client's principal.
    pub fn principal(&self) -> &str {
        &self.principal
    }

    /// A client that has not got as far as a connection.
    pub fn stranger(listener: &str, address: SocketAddr) -> Actor {
        let principal = ottla_base::Principal::anonymous().to_string();
        Actor { principal, address: address.ip().to_canonical(), listener: listener.to_owned(), by_token: false }
    }
}

/// Something that a client was not let do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
#[expect(missing_docs, reason = "docs/operating/audit-log.md describes the fields")]
pub enum Refusal {
    /// The client has not proven who it is. `user` is the name that it has claimed.
    AuthenticationFailed { mechanism: String, user: Option<String>, reason: String },
    /// The client lacks a right.
    AuthorizationFailed {
        api: &'static str,
        operation: AclOperation,
        resource_type: AclResourceType,
        resource_name: String,
    },
    /// The client has no right at all, and its request is too large to be read for a refusal.
    RequestUnread { api: &'static str },
    /// The rules of delegation tokens forbid the request, whatever the ACLs say. `error` is the name of the code that the client gets.
    TokenRefused { error: &'static str },
}

impl Refusal {
    /// Cuts the texts that a client can make long.
    pub(super) fn shorten(&mut self) {
        let cut = |text: &mut String| {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            text.shrink_to_fit();
        };
        match self {
            Refusal::AuthenticationFailed { mechanism, user, reason } => {
                [mechanism, reason].into_iter().chain(user).for_each(cut)
            }
            Refusal::AuthorizationFailed { resource_name, .. } => cut(resource_name),
            Refusal::RequestUnread { .. } | Refusal::TokenRefused { .. } => {}
        }
    }
}

/// A change to users, tokens, ACLs, settings, schemas or mirrors, or a deletion. It never has a secret.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
#[expect(missing_docs, reason = "docs/operating/audit-log.md describes the events and their fields")]
pub enum Change {
    AclCreated {
        #[serde(serialize_with = "readable")]
        acl: Acl,
    },
    AclDeleted {
        #[serde(serialize_with = "readable")]
        acl: Acl,
    },
    /// Stands for the ACLs of a deletion whose outcome is unknown.
    AclsDeleted {
        filter: AclFilter,
    },
    SettingsAltered {
        of: String,
        changes: String,
    },
    QuotasAltered {
        of: String,
        changes: String,
    },
    UserAltered {
        user: String,
        mechanism: &'static str,
    },
    UserDeleted {
        user: String,
        mechanism: &'static str,
    },
    TokenCreated {
        token_id: String,
        owner: String,
    },
    TokenRenewed {
        token_id: String,
        owner: String,
    },
    TokenExpired {
        token_id: String,
        owner: String,
    },
    /// It has no version and no id if the outcome is unknown.
    SchemaRegistered {
        subject: String,
        version: Option<i32>,
        id: Option<i32>,
    },
    /// It has no versions if the outcome is unknown.
    SchemasDeleted {
        subject: String,
        versions: Vec<i32>,
        permanent: bool,
    },
    MirrorAltered {
        mirror: String,
        action: &'static str,
        options: String,
    },
    BackupAltered {
        action: &'static str,
        options: String,
    },
    TopicDeleted {
        topic: String,
    },
    /// The first offset that stays, by partition; -1 stands for the high watermark.
    RecordsDeleted {
        topic: String,
        before: BTreeMap<i32, i64>,
    },
    GroupDeleted {
        group: String,
    },
    OffsetsDeleted {
        group: String,
        topics: Vec<String>,
    },
    QueueAltered {
        group: String,
        topic: String,
        partition: i32,
        action: &'static str,
        target: Option<String>,
    },
    StreamAltered {
        topic: String,
        command: String,
        group: Option<String>,
    },
    /// It has no topics if it is for all.
    UncleanElection {
        topics: Option<Vec<String>>,
    },
}

impl Change {
    /// True if the node's log has the change too, with or without an audit log.
    pub(super) fn is_destructive(&self) -> bool {
        match self {
            Change::AclDeleted { .. }
            | Change::AclsDeleted { .. }
            | Change::UserDeleted { .. }
            | Change::SchemasDeleted { .. }
            | Change::MirrorAltered { .. }
            | Change::BackupAltered { .. }
            | Change::TopicDeleted { .. }
            | Change::RecordsDeleted { .. }
            | Change::GroupDeleted { .. }
            | Change::OffsetsDeleted { .. }
            | Change::QueueAltered { .. }
            | Change::StreamAltered { .. }
            | Change::UncleanElection { .. } => true,
            // Settings have a line of their own.
            Change::SettingsAltered { .. }
            | Change::AclCreated { .. }
            | Change::QuotasAltered { .. }
            | Change::UserAltered { .. }
            | Change::TokenCreated { .. }
            | Change::TokenRenewed { .. }
            | Change::TokenExpired { .. }
            | Change::SchemaRegistered { .. } => false,
        }
    }

    /// The `changes` of an event: `name=value` for each new value, and `name deleted` for the others.
    pub fn summary<N: Display, V: Display>(changes: impl Iterator<Item = (N, Option<V>)>) -> String {
        let words = changes.map(|(name, value)| match value {
            Some(value) => format!("{name}={value}"),
            None => format!("{name} deleted"),
        });
        words.collect::<Vec<_>>().join(", ")
    }
}

/// Writes an ACL with its principal as one text.
fn readable<S: Serializer>(acl: &Acl, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map([
        ("permission", acl.permission.name()),
        ("principal", &acl.principal.to_string()),
        ("host", &acl.host),
        ("operation", acl.operation.name()),
        ("resource_type", acl.resource_type.name()),
        ("pattern_type", acl.pattern_type.name()),
        ("resource_name", &acl.resource_name),
    ])
}
