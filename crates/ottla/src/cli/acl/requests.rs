//! The requests that read and change ACLs.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use anyhow::Context as _;
use ottla_metadata::{Acl, AclFilter, AclOperation, AclPermission, AclResourceType, PatternType};
use ottla_protocol::messages::create_acls_request::AclCreation;
use ottla_protocol::messages::delete_acls_request::DeleteAclsFilter;
use ottla_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use ottla_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use crate::cli::connect::Session;
use crate::cli::refusal::Refusal;

const VERSIONS: RangeInclusive<i16> = 1..=3;

/// The code with which a field of a filter matches all.
const ANY: i8 = 1;

/// The number of ACLs in one request, which is well below what brokers take.
const BATCH_LEN: usize = 500;

/// The ACLs that one of `filters` selects.
pub(in crate::cli) async fn describe(session: &Session, filters: &[AclFilter]) -> anyhow::Result<BTreeSet<Acl>> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let call = async || {
        let response = session.cluster.call_any(VERSIONS, &request).await?;
        Refusal::check(response.error_code, response.error_message.as_ref())?;
        Ok(response.resources)
    };
    let resources = session.retrying(call).await?;
    let all: Option<Vec<_>> =
        resources.iter().flat_map(|it| it.acls.iter().map(move |entry| read(it, entry))).collect();
    let all = all.context("the cluster has a kind of ACL that this version does not know")?;
    Ok(all.into_iter().filter(|acl| filters.iter().any(|filter| filter.matches(acl))).collect())
}

/// Creates `acls`. It is no error if one exists.
pub(in crate::cli) async fn create(session: &Session, acls: &BTreeSet<Acl>) -> anyhow::Result<()> {
    for batch in acls.iter().map(creation).collect::<Vec<_>>().chunks(BATCH_LEN) {
        let request = CreateAclsRequest::default().with_creations(batch.to_vec());
        let call = async || {
            let results = session.cluster.call_any(VERSIONS, &request).await?.results;
            Ok(results.iter().try_for_each(|it| Refusal::check(it.error_code, it.error_message.as_ref()))?)
        };
        session.retrying(call).await?;
    }
    Ok(())
}

/// Deletes exactly `acls`, and so none that the user has not seen. It is no error if one does not exist.
pub(in crate::cli) async fn delete(session: &Session, acls: &BTreeSet<Acl>) -> anyhow::Result<()> {
    // Denials go last, so that nobody gains a right meanwhile.
    let mut filters: Vec<_> = acls.iter().map(deletion).collect();
    filters.sort_by_key(|filter| filter.permission_type == AclPermission::Deny.code());
    for batch in filters.chunks(BATCH_LEN) {
        let request = DeleteAclsRequest::default().with_filters(batch.to_vec());
        let call = async || {
            for result in session.cluster.call_any(VERSIONS, &request).await?.filter_results {
                Refusal::check(result.error_code, result.error_message.as_ref())?;
                result
                    .matching_acls
                    .iter()
                    .try_for_each(|it| Refusal::check(it.error_code, it.error_message.as_ref()))?;
            }
            Ok(())
        };
        session.retrying(call).await?;
    }
    Ok(())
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
