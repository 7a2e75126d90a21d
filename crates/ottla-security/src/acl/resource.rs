//! [`Resource`]: something that ACLs protect.

use std::fmt;

use ottla_metadata::{AclResourceType, CLUSTER_NAME};
use ottla_protocol::ErrorCode;

/// Something that ACLs protect. It need not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource<'a> {
    /// Its type.
    pub resource_type: AclResourceType,
    /// Its name.
    pub name: &'a str,
}

impl<'a> Resource<'a> {
    /// The cluster.
    pub const CLUSTER: Resource<'static> = Resource { resource_type: AclResourceType::Cluster, name: CLUSTER_NAME };

    /// A topic.
    pub const fn topic(name: &'a str) -> Resource<'a> {
        Resource { resource_type: AclResourceType::Topic, name }
    }

    /// A group.
    pub const fn group(name: &'a str) -> Resource<'a> {
        Resource { resource_type: AclResourceType::Group, name }
    }

    /// The transactional id `name`.
    pub const fn transactional_id(name: &'a str) -> Resource<'a> {
        Resource { resource_type: AclResourceType::TransactionalId, name }
    }

    /// A delegation token, by its id.
    pub const fn token(name: &'a str) -> Resource<'a> {
        Resource { resource_type: AclResourceType::DelegationToken, name }
    }

    /// The owner of delegation tokens, written as `User:alice`.
    pub const fn user(name: &'a str) -> Resource<'a> {
        Resource { resource_type: AclResourceType::User, name }
    }

    /// The error of a client that lacks a right on it.
    pub const fn error_code(self) -> ErrorCode {
        match self.resource_type {
            AclResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
            AclResourceType::Group => ErrorCode::GroupAuthorizationFailed,
            AclResourceType::Cluster => ErrorCode::ClusterAuthorizationFailed,
            AclResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            AclResourceType::DelegationToken | AclResourceType::User => ErrorCode::DelegationTokenAuthorizationFailed,
        }
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.resource_type {
            AclResourceType::Cluster => f.write_str("the cluster"),
            other => write!(f, "the {} {}", other.name().to_lowercase().replace('_', " "), self.name),
        }
    }
}
