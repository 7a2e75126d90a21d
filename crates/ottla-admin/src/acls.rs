//! ACLs: their creation, lookup and deletion, and the operations that producers and consumers need.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

pub use ottla_metadata::{Acl, AclFilter, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME, PatternType};
use ottla_protocol::messages::create_acls_request::AclCreation;
use ottla_protocol::messages::delete_acls_request::DeleteAclsFilter;
use ottla_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use ottla_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use crate::{Admin, Error, Rejection, Result};

const VERSIONS: RangeInclusive<i16> = 1..=3;

/// The code with which a field of a filter matches any value.
const ANY: i8 = 1;

/// The number of ACLs in one request, which is well below the brokers' limit.
const BATCH_LEN: usize = 500;

/// A kind of client, as a shorthand for the operations that it needs.
#[derive(Debug, Clone, Copy)]
pub enum Role {
    /// A producer, which may be transactional and may create its topics.
    Producer,
    /// A consumer, which may be in a group.
    Consumer,
}

/// A mistake in an ACL that brokers accept. The ACL would match nothing, so a deny rule would protect nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    /// The principal ends with `*`, which is a wildcard only on its own.
    PrincipalGlob,
    /// The resource name ends with `*`, which is a wildcard only on its own and in a literal pattern.
    ResourceGlob,
    /// The resource name has characters that no topic name has.
    InvalidTopicName,
    /// The name of a user resource does not start with `User:`.
    NotAPrincipal,
}

impl Admin {
    /// Fetches the ACLs that match any of `filters`. Errors: [`Error::UnknownAclType`].
    pub async fn describe_acls(&self, filters: &[AclFilter]) -> Result<BTreeSet<Acl>> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let resources = self
            .retrying(|| async {
                let response = self.cluster.call_any(VERSIONS, &request).await?;
                Rejection::check(response.error_code, response.error_message.as_ref())?;
                Ok(response.resources)
            })
            .await?;
        let all: Option<Vec<_>> =
            resources.iter().flat_map(|it| it.acls.iter().map(move |entry| read(it, entry))).collect();
        let all = all.ok_or(Error::UnknownAclType)?;
        Ok(all.into_iter().filter(|acl| filters.iter().any(|filter| filter.matches(acl))).collect())
    }

    /// Creates `acls`. An ACL that already exists is not an error.
    pub async fn create_acls(&self, acls: &BTreeSet<Acl>) -> Result<()> {
        let creations: Vec<_> = acls.iter().map(creation).collect();
        for batch in creations.chunks(BATCH_LEN) {
            let request = CreateAclsRequest::default().with_creations(batch.to_vec());
            self.retrying(|| async {
                let results = self.cluster.call_any(VERSIONS, &request).await?.results;
                Ok(results.iter().try_for_each(|it| Rejection::check(it.error_code, it.error_message.as_ref()))?)
            })
            .await?;
        }
        Ok(())
    }

    /// Deletes exactly `acls`, so none that the caller has not seen. An ACL that does not exist is not an error.
    pub async fn delete_acls(&self, acls: &BTreeSet<Acl>) -> Result<()> {
        // Deny rules go last, so that no client gains access in between.
        let mut filters: Vec<_> = acls.iter().map(deletion).collect();
        filters.sort_by_key(|filter| filter.permission_type == AclPermission::Deny.code());
        for batch in filters.chunks(BATCH_LEN) {
            let request = DeleteAclsRequest::default().with_filters(batch.to_vec());
            self.retrying(|| async {
                for result in self.cluster.call_any(VERSIONS, &request).await?.filter_results {
                    Rejection::check(result.error_code, result.error_message.as_ref())?;
                    result
                        .matching_acls
                        .iter()
                        .try_for_each(|it| Rejection::check(it.error_code, it.error_message.as_ref()))?;
                }
                Ok(())
            })
            .await?;
        }
        Ok(())
    }
}

impl Role {
    /// The operations that the role needs on a resource of this type. Source: Kafka `AclCommand`.
    pub fn operations(self, resource_type: AclResourceType) -> &'static [AclOperation] {
        use AclOperation::{Create, Describe, Read, Write};
        match (self, resource_type) {
            (Role::Producer, AclResourceType::Topic) => &[Write, Describe, Create],
            (Role::Producer, AclResourceType::TransactionalId) => &[Write, Describe],
            (Role::Consumer, AclResourceType::Topic) => &[Read, Describe],
            (Role::Consumer, AclResourceType::Group) => &[Read],
            (Role::Producer | Role::Consumer, _) => &[],
        }
    }
}

impl Mistake {
    /// Finds the first mistake in `acl`.
    pub fn find(acl: &Acl) -> Option<Mistake> {
        let name = acl.resource_name.as_str();
        let is_topic_character = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if acl.principal.name().ends_with('*') && acl.principal.name() != Acl::WILDCARD {
            return Some(Mistake::PrincipalGlob);
        }
        match acl.resource_type {
            _ if name == Acl::WILDCARD && acl.pattern_type == PatternType::Literal => None,
            _ if name.ends_with('*') => Some(Mistake::ResourceGlob),
            AclResourceType::Topic => (!name.chars().all(is_topic_character)).then_some(Mistake::InvalidTopicName),
            AclResourceType::User => (!name.starts_with("User:")).then_some(Mistake::NotAPrincipal),
            AclResourceType::Group
            | AclResourceType::Cluster
            | AclResourceType::TransactionalId
            | AclResourceType::DelegationToken => None,
        }
    }
}

fn read(resource: &DescribeAclsResource, entry: &AclDescription) -> Option<Acl> {
    Some(Acl {
        resource_type: AclResourceType::of(resource.resource_type)?,
        resource_name: resource.resource_name.to_string(),
        pattern_type: PatternType::of(resource.pattern_type)?,
        principal: entry.principal.parse().ok()?,
        host: entry.host.to_string(),
        operation: AclOperation::of(entry.operation)?,
        permission: AclPermission::of(entry.permission_type)?,
    })
}

fn creation(acl: &Acl) -> AclCreation {
    AclCreation::default()
        .with_resource_type(acl.resource_type.code())
        .with_resource_name(acl.resource_name.clone().into())
        .with_resource_pattern_type(acl.pattern_type.code())
        .with_principal(acl.principal.to_string().into())
        .with_host(acl.host.clone().into())
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}

fn deletion(acl: &Acl) -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(acl.resource_type.code())
        .with_resource_name_filter(Some(acl.resource_name.clone().into()))
        .with_pattern_type_filter(acl.pattern_type.code())
        .with_principal_filter(Some(acl.principal.to_string().into()))
        .with_host_filter(Some(acl.host.clone().into()))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}
