//! [`Rights`]: the options that name resources and operations, which `ottla acl` and `kafka-acls.sh` share.

use anyhow::{Context as _, ensure};
use clap::builder::NonEmptyStringValueParser;
use ottla_admin::acls::{Acl, AclFilter, AclOperation, AclResourceType, Role};
use ottla_metadata::CLUSTER_NAME;

use crate::cli::terminal::output::note;

/// Resources, and operations on them.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Rights {
    /// A topic, or '*' for all
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    topic: Vec<String>,

    /// A consumer group, or '*' for all
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    group: Vec<String>,

    /// The cluster itself
    #[arg(long)]
    cluster: bool,

    /// A transactional id
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,

    /// A delegation token
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,

    /// The delegation tokens of a user, such as User:alice
    #[arg(long, value_name = "PRINCIPAL")]
    user_principal: Vec<String>,

    /// Such as read, write, create, delete, alter, describe, describe-configs, alter-configs or all
    #[arg(long, value_delimiter = ',', value_parser = operation, conflicts_with_all = ["producer", "consumer"])]
    operation: Vec<AclOperation>,

    /// The operations of a producer: write, describe and create the topics
    #[arg(long, requires = "topic")]
    producer: bool,

    /// The operations of a consumer: read and describe the topics, and read the groups
    #[arg(long, requires = "topic")]
    consumer: bool,
}

impl Rights {
    /// A filter for each operation on each resource, in which omitted options match any value. Errors: an operation does not apply to a
    /// resource.
    pub(in crate::cli) fn filters(&self) -> anyhow::Result<Vec<AclFilter>> {
        let mut filters = Vec::new();
        for (resource_type, name) in or_any(&self.resources()).into_iter().map(Option::unzip) {
            let operations = resource_type.map_or(Ok(self.operation.clone()), |it| self.operations_on(it))?;
            if operations.is_empty() && (self.producer || self.consumer) {
                note(format_args!("skipped {}: this kind of client needs no ACL on it", name.unwrap_or_default()));
                continue;
            }
            let resource = AclFilter { resource_type, resource_name: name.map(str::to_owned), ..AclFilter::default() };
            filters
                .extend(or_any(&operations).into_iter().map(|operation| AclFilter { operation, ..resource.clone() }));
        }
        Ok(filters)
    }

    /// Returns true if the options are those of a consumer, and name no group.
    pub(super) fn is_consumer_without_group(&self) -> bool {
        self.consumer && self.group.is_empty()
    }

    fn resources(&self) -> Vec<(AclResourceType, &str)> {
        let named = [
            (AclResourceType::Topic, &self.topic),
            (AclResourceType::Group, &self.group),
            (AclResourceType::TransactionalId, &self.transactional_id),
            (AclResourceType::DelegationToken, &self.delegation_token),
            (AclResourceType::User, &self.user_principal),
        ];
        let named = named.into_iter().flat_map(|(kind, names)| names.iter().map(move |name| (kind, name.trim())));
        named.chain(self.cluster.then_some((AclResourceType::Cluster, CLUSTER_NAME))).collect()
    }

    fn operations_on(&self, resource_type: AclResourceType) -> anyhow::Result<Vec<AclOperation>> {
        let (resource, known) = (word(resource_type.name()), resource_type.operations());
        ensure!(
            self.operation.iter().all(|operation| *operation == AclOperation::All || known.contains(operation)),
            "the operations on a {resource} are {} and all",
            listed(known)
        );
        let mut operations = self.operation.clone();
        operations.extend(Role::Producer.operations(resource_type).iter().filter(|_| self.producer));
        operations.extend(Role::Consumer.operations(resource_type).iter().filter(|_| self.consumer));
        Ok(operations)
    }
}

/// The values of a filter's field: each of `values`, or any if there are none.
pub(in crate::cli) fn or_any<T: Clone>(values: &[T]) -> Vec<Option<T>> {
    if values.is_empty() { vec![None] } else { values.iter().cloned().map(Some).collect() }
}

/// The one ACL that `filter` selects. Errors: a field matches any value.
pub(in crate::cli) fn exactly(filter: AclFilter) -> anyhow::Result<Acl> {
    let resource = filter.resource_type.zip(filter.resource_name);
    let (resource_type, resource_name) = resource.context("give a resource: --topic, --group or --cluster")?;
    let (principal, permission) = filter.principal.zip(filter.permission).context("give a principal")?;
    Ok(Acl {
        resource_type,
        resource_name,
        pattern_type: filter.pattern_type.context("a new ACL is either literal or prefixed")?,
        principal: principal.parse()?,
        host: filter.host.unwrap_or_else(|| Acl::WILDCARD.to_owned()),
        operation: filter.operation.context("give the operations: --producer, --consumer or --operation")?,
        permission,
    })
}

/// One of Kafka's names as it is typed: `describe-configs`.
pub(super) fn word(name: &str) -> String {
    name.to_lowercase().replace('_', "-")
}

/// Operations as they are typed, comma-separated.
pub(super) fn listed(operations: &[AclOperation]) -> String {
    operations.iter().map(|operation| word(operation.name())).collect::<Vec<_>>().join(", ")
}

/// Parses `describe-configs`, `DescribeConfigs` or `DESCRIBE_CONFIGS`.
fn operation(text: &str) -> anyhow::Result<AclOperation> {
    let letters = |name: &str| word(name.trim()).replace('-', "");
    let found = AclOperation::ALL.iter().copied().find(|operation| letters(operation.name()) == letters(text));
    found.with_context(|| format!("the operations are {}", listed(AclOperation::ALL)))
}
