//! The routes that describe the cluster. The console's pages show the same results.

use std::collections::BTreeMap;

use ottla_admin::acls::AclFilter;
use ottla_admin::cluster::Health;
use ottla_admin::configs::{Config, Resource};
use ottla_admin::groups::GroupDescription;
use ottla_admin::reports::{ClientConnection, GroupSummary, LagPoint, Listing, Reader, Sample, TopicSummary};
use ottla_admin::text::problems;
use ottla_admin::topics::PartitionDescription;
use ottla_admin::transactions::{TransactionDescription, TransactionFilter, TransactionListing};
use ottla_base::CollectMap as _;
use ottla_protocol::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

use crate::actions::RebalanceStatus;
use crate::call::Call;
use crate::error::Result;

/// A list.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}List")]
pub(crate) struct List<T> {
    pub(crate) items: Vec<T>,
    /// The brokers that did not respond. The items may lack their part.
    pub(crate) unresponsive_brokers: Vec<i32>,
}

/// The state of the cluster.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Cluster {
    pub(crate) healthy: bool,
    /// Each problem with its remedy.
    pub(crate) problems: Vec<String>,
    /// The findings that need an operator although the cluster is healthy.
    pub(crate) notes: Vec<String>,
    /// The brokers that did not respond.
    pub(crate) unresponsive_brokers: Vec<i32>,
    #[serde(flatten)]
    pub(crate) health: Health,
}

/// A topic.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Topic {
    pub(crate) topic_id: String,
    pub(crate) summary: TopicSummary,
    pub(crate) partitions: Vec<Partition>,
    /// The groups with committed offsets, each with its lag in this topic.
    pub(crate) groups: Vec<GroupSummary>,
    /// Those groups, the queues and the Redis groups.
    pub(crate) readers: Vec<Reader>,
    /// The brokers that did not respond.
    pub(crate) unresponsive_brokers: Vec<i32>,
}

/// A partition.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Partition {
    #[serde(flatten)]
    pub(crate) description: PartitionDescription,
    /// The size on its leader.
    pub(crate) bytes: Option<u64>,
}

/// A group.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Group {
    #[serde(flatten)]
    description: GroupDescription,
    /// The lag at each change, for up to three hours.
    history: Vec<LagPoint>,
}

/// A SCRAM user.
#[derive(Serialize, JsonSchema)]
pub(crate) struct User {
    pub(crate) user: String,
    /// The iteration count for each mechanism.
    pub(crate) mechanisms: BTreeMap<String, i32>,
}

/// The ACLs of the cluster.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Acls {
    /// False without an authorizer.
    pub(crate) enforced: bool,
    pub(crate) items: Vec<Acl>,
}

/// An ACL, in Kafka's names.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Acl {
    pub(crate) principal: String,
    pub(crate) permission: String,
    pub(crate) operation: String,
    pub(crate) resource_type: String,
    pub(crate) resource_name: String,
    pub(crate) pattern_type: String,
    pub(crate) host: String,
}

/// The quotas of one entity.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Quota {
    /// The name for each of `user`, `client-id` and `ip` that it has; null for the default.
    pub(crate) entity: BTreeMap<String, Option<String>>,
    pub(crate) quotas: BTreeMap<String, f64>,
}

pub(crate) async fn cluster(call: Call) -> Result<Cluster> {
    describe_cluster(&call).await
}

pub(crate) async fn describe_cluster(call: &Call) -> Result<Cluster> {
    let mut health = call.views().health().await?;
    let problems = Vec::from_iter(std::mem::take(&mut health.problems).into_iter().map(problems::describe));
    let unresponsive_brokers = health.brokers.iter().filter(|it| !it.is_reachable).map(|it| it.broker.id).collect();
    Ok(Cluster {
        healthy: problems.is_empty(),
        problems,
        notes: problems::notes(&health),
        unresponsive_brokers,
        health,
    })
}

pub(crate) async fn history(call: Call) -> Result<List<Sample>> {
    Ok(call.views().traffic_history().await?.into())
}

pub(crate) async fn topics(call: Call) -> Result<List<TopicSummary>> {
    Ok(call.views().summarize_topics().await?.into())
}

pub(crate) async fn topic(call: Call) -> Result<Topic> {
    describe_topic(&call).await
}

pub(crate) async fn describe_topic(call: &Call) -> Result<Topic> {
    let (admin, name) = (call.views(), call.param("topic"));
    let topic = admin.topic(name).await?;
    let (activity, partitions) = tokio::join!(admin.topic_activity(name), admin.describe_partitions(&topic));
    let activity = activity?;
    let partition = |description: PartitionDescription| Partition {
        bytes: activity.partition_bytes.get(&description.metadata.partition).copied(),
        description,
    };
    let partitions = partitions.into_iter().map(partition).collect();
    let Listing { items: groups, unresponsive: unresponsive_brokers } = activity.groups;
    Ok(Topic {
        topic_id: topic.id.to_string(),
        summary: activity.summary,
        partitions,
        groups,
        readers: activity.readers,
        unresponsive_brokers,
    })
}

pub(crate) async fn configs(call: Call) -> Result<List<Config>> {
    Ok(topic_configs(&call).await?.into())
}

pub(crate) async fn topic_configs(call: &Call) -> Result<Vec<Config>> {
    let topic = call.views().topic(call.param("topic")).await?;
    Ok(call.views().describe_configs(&Resource::Topic(topic.name)).await?)
}

pub(crate) async fn groups(call: Call) -> Result<List<GroupSummary>> {
    Ok(call.views().summarize_groups().await?.into())
}

pub(crate) async fn group(call: Call) -> Result<Group> {
    let mut description = call.views().describe_group(call.param("group")).await?;
    Ok(Group { history: std::mem::take(&mut description.history), description })
}

pub(crate) async fn transactions(call: Call) -> Result<List<TransactionListing>> {
    Ok(call.views().available_transactions(&TransactionFilter::default()).await?.into())
}

pub(crate) async fn transaction(call: Call) -> Result<TransactionDescription> {
    Ok(call.views().describe_transaction(call.param("id")).await?)
}

pub(crate) async fn clients(call: Call) -> Result<List<ClientConnection>> {
    Ok(call.views().list_clients().await?.into())
}

pub(crate) async fn users(call: Call) -> Result<List<User>> {
    Ok(list_users(&call).await?.into())
}

pub(crate) async fn list_users(call: &Call) -> Result<Vec<User>> {
    let users = call.views().describe_users().await?.into_iter().map(|(user, credentials)| User {
        user,
        mechanisms: credentials
            .into_iter()
            .map(|(mechanism, iterations)| (mechanism.to_string(), iterations))
            .collect_map(),
    });
    Ok(users.collect())
}

pub(crate) async fn acls(call: Call) -> Result<Acls> {
    list_acls(&call).await
}

pub(crate) async fn list_acls(call: &Call) -> Result<Acls> {
    let acls = match call.views().describe_acls(&[AclFilter::default()]).await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {
            return Ok(Acls { enforced: false, items: Vec::new() });
        }
        acls => acls?.into_iter(),
    };
    let items = acls.map(|acl| Acl {
        principal: acl.principal.to_string(),
        permission: acl.permission.to_string(),
        operation: acl.operation.to_string(),
        resource_type: acl.resource_type.to_string(),
        resource_name: acl.resource_name,
        pattern_type: acl.pattern_type.to_string(),
        host: acl.host,
    });
    Ok(Acls { enforced: true, items: items.collect() })
}

pub(crate) async fn quotas(call: Call) -> Result<List<Quota>> {
    Ok(list_quotas(&call).await?.into())
}

pub(crate) async fn list_quotas(call: &Call) -> Result<Vec<Quota>> {
    let quotas = call.views().describe_quotas().await?.into_iter().map(|(entity, quotas)| Quota {
        entity: entity.parts().map(|(part, name)| (part.to_owned(), name.get().map(str::to_owned))).collect_map(),
        quotas,
    });
    Ok(quotas.collect())
}

pub(crate) async fn rebalance(call: Call) -> Result<RebalanceStatus> {
    RebalanceStatus::of(&call).await
}

impl<T> From<Listing<T>> for List<T> {
    fn from(Listing { items, unresponsive }: Listing<T>) -> List<T> {
        List { items, unresponsive_brokers: unresponsive }
    }
}

/// A list from this node's own metadata.
impl<T> From<Vec<T>> for List<T> {
    fn from(items: Vec<T>) -> List<T> {
        List { items, unresponsive_brokers: Vec::new() }
    }
}
