//! [`alter`]: changes dynamic settings, and waits until they are in effect on this broker.
//!
//! The broker computes and checks the new settings from those that it knows, since the controller knows no setting's
//! type. The controller takes them only if the resource still has those settings; otherwise the broker catches up and
//! begins again. So two clients that append to one list both succeed, and two changes that contradict each other do
//! not.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_metadata::{
    AclOperation, AlterConfigs, ConfigChange, ConfigResource, Error, Image, RECORDS_PER_REQUEST_MAX, ResourceChange,
};
use ottla_net::timer;
use ottla_protocol::{ErrorCode, ResourceType};
use ottla_security::acl::Rights;
use ottla_security::audit::{Actor, Attempt, Change};
use ottla_settings::{Alteration, Operation, Owner};

use super::loggers::alter_loggers;
use super::request::{Mode, Operations, ResourceRequest, Target};
use super::{ConfigManager, authorize, dead_letters, deletion, invalid, tiering, tls};
use crate::audit::settle;
use crate::error::Failure;
use crate::topics::internal::QUEUE_STATE;

/// The requests have no timeout of their own. Clients time out after 30 s.
const TIMEOUT: Duration = Duration::from_secs(25);

/// The settings of all brokers that [`Mode::Replace`] leaves alone unless they are named. Kafka has them in each node's
/// file, does not delete them, or does not know them, so no client means to.
const KEPT: [&str; 16] = [
    "auto.balance.moves",
    "auto.balance.status",
    "console.logouts",
    "default.replication.factor",
    "deletion.paused",
    "deletion.resumed.at",
    "log.write.caching",
    "min.insync.replicas",
    "num.partitions",
    "recovered.at",
    "recovered.point",
    "recovered.start.counters",
    "recovered.takeover",
    "schema.registry.id.min",
    "tiering.enable",
    "unclean.leader.election.enable",
];

/// The settings in which the cluster notes what must not happen twice, or too early. Nobody has set them, so they look like litter.
const MAINTAINED: [&str; 6] = [
    "console.logouts",
    "deletion.resumed.at",
    "recovered.at",
    "recovered.start.counters",
    "recovered.takeover",
    "schema.registry.id.min",
];

/// The least limit on connections, for each broker of the cluster: other brokers and a tool must still fit in.
const CONNECTIONS_PER_BROKER_MIN: usize = 4;

/// The changes of one resource, checked and not yet decided.
struct Plan {
    resource: ConfigResource,
    based_on: BTreeMap<String, String>,
    alteration: Alteration,
    /// The report to the audit log; `None` if nothing is to change.
    attempt: Option<Attempt>,
}

/// Alters each resource wholly or not at all, and returns the outcomes in the order of `requests`.
pub async fn alter(
    manager: &ConfigManager,
    rights: &Rights,
    actor: &Actor,
    requests: &[ResourceRequest],
    mode: Mode,
    validate_only: bool,
) -> Vec<Result<(), Failure>> {
    if requests.len() > RECORDS_PER_REQUEST_MAX {
        return vec![Err(ErrorCode::PolicyViolation.into()); requests.len()];
    }
    let began_at = timer::now();
    let mut outcomes = reject_repeated(requests);
    while let Some(left) = TIMEOUT.checked_sub(began_at.elapsed()).filter(|left| !left.is_zero()) {
        let mut plans = Vec::new();
        for (request, outcome) in requests.iter().zip(&mut outcomes).filter(|(_, outcome)| outcome.is_none()) {
            let allowed = authorize(rights, AclOperation::AlterConfigs, request.type_code, &request.name);
            let begun = match allowed {
                Ok(()) => begin(manager, rights, actor, request, mode, validate_only).await,
                Err(failure) => Err(failure),
            };
            match begun {
                Ok(Some(plan)) => plans.push((plan, outcome)),
                over => *outcome = Some(over.map(|_| ())),
            }
        }
        if plans.is_empty() {
            break;
        }
        let resources = plans.iter().map(|(plan, _)| plan.change()).collect();
        match manager.controller.decide(AlterConfigs { resources, validate_only }, left).await {
            Ok(results) => {
                for ((plan, outcome), result) in plans.into_iter().zip(results) {
                    *outcome = plan.outcome(actor, result, validate_only);
                }
            }
            Err(failure) => {
                plans.into_iter().for_each(|(plan, outcome)| *outcome = Some(plan.end(Err(failure.clone()))))
            }
        }
    }
    manager.authorization.audit().written().await;
    outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(|| Err(Error::StaleConfigs.into()))).collect()
}

/// An error for each resource that is named more than once, and `None` for the others.
fn reject_repeated(requests: &[ResourceRequest]) -> Vec<Option<Result<(), Failure>>> {
    // `1` and `01` are one broker.
    let keys = requests.iter().map(|request| match request.name.parse::<i32>() {
        Ok(id) if request.type_code == ResourceType::Broker.code() => (request.type_code, id.to_string()),
        _ => (request.type_code, request.name.clone()),
    });
    let mut occurrences = BTreeMap::new();
    keys.clone().for_each(|key| *occurrences.entry(key).or_insert(0) += 1);
    keys.map(|key| (occurrences[&key] > 1).then(|| invalid("Each resource must appear at most once."))).collect()
}

/// Does this broker's part, and returns what is left for the controller.
async fn begin(
    manager: &ConfigManager,
    rights: &Rights,
    actor: &Actor,
    request: &ResourceRequest,
    mode: Mode,
    validate_only: bool,
) -> Result<Option<Plan>, Failure> {
    let operations = request.operations()?;
    let attempt = |of, changes: String| {
        let is_change = !validate_only && !changes.is_empty();
        is_change.then(|| manager.authorization.audit().attempt(actor, Change::SettingsAltered { of, changes }))
    };
    match request.target(manager.cluster.broker_id(), mode)? {
        Target::Loggers => {
            let changes = alter_loggers(manager.config.loggers(), &operations, validate_only)?;
            attempt(format!("loggers of broker {}", manager.cluster.broker_id()), changes)
                .into_iter()
                .for_each(Attempt::done);
            Ok(None)
        }
        Target::Metadata(resource) => {
            let plan = Plan::new(manager, rights, resource, operations, mode).await?;
            Ok(Some(Plan { attempt: attempt(in_words(&plan.resource), plan.alteration.summary.clone()), ..plan }))
        }
    }
}

impl Plan {
    async fn new(
        manager: &ConfigManager,
        rights: &Rights,
        resource: ConfigResource,
        mut operations: Operations,
        mode: Mode,
    ) -> Result<Plan, Failure> {
        let image = manager.cluster.image();
        let owner = owner(&resource);
        let based_on = BTreeMap::clone(&image.configs(&resource));
        if mode == Mode::Replace {
            for name in based_on.keys().filter(|name| owner != Owner::Cluster || !KEPT.contains(&name.as_str())) {
                operations.entry(name.clone()).or_insert(Operation::Delete);
            }
        }
        let mut alteration = ottla_settings::alter(&manager.config.layers(), owner, &based_on, &operations)?;
        check_way_back(&image, &alteration)?;
        if let ConfigResource::Group(group_id) = &resource {
            dead_letters::authorize(manager, rights, group_id, &based_on, &alteration).await?;
        }
        dead_letters::check(&image, &alteration)?;
        check_queue_state_stays_compacted(&resource, &based_on, &alteration)?;
        if owner == Owner::Cluster {
            check_maintained_stay(&based_on, &alteration)?;
            tiering::check_cluster(&manager.config.live().get(), &alteration)?;
            deletion::record_resumption(&image, &mut alteration, manager.clock.wall());
        }
        if let ConfigResource::Topic(name) = &resource
            && let Some(topic) = image.topics.by_name(name.as_str())
        {
            tiering::check_topic(&manager.config, topic, &alteration)?;
            deletion::resume_with_policy(&manager.config.layers(), topic, &operations, &mut alteration);
        }
        if owner == Owner::Broker {
            tls::check(manager, &Vec::from_iter(operations.into_keys()), &based_on, &alteration).await?;
        }
        Ok(Plan { resource, based_on, alteration, attempt: None })
    }

    fn change(&self) -> ResourceChange {
        let changes = self.alteration.changes.clone().into_iter().map(|(name, value)| ConfigChange { name, value });
        ResourceChange {
            resource: self.resource.clone(),
            changes: changes.collect(),
            based_on: Some(self.based_on.clone()),
        }
    }

    /// The outcome after the controller's decision; `None` if the plan has to be made again.
    fn outcome(self, actor: &Actor, decided: Result<(), Error>, validate_only: bool) -> Option<Result<(), Failure>> {
        if decided.is_ok() && !validate_only && !self.alteration.changes.is_empty() {
            let resource = in_words(&self.resource);
            tracing::info!(
                resource,
                changes = self.alteration.summary,
                principal = actor.principal(),
                "altered configs"
            );
            for warning in &self.alteration.warnings {
                tracing::warn!(code = "config-warning", resource, "{warning}");
            }
        }
        let outcome = match decided {
            Err(Error::StaleConfigs) => {
                self.attempt.into_iter().for_each(Attempt::withdraw);
                return None;
            }
            Err(Error::UnknownTopic { name }) => {
                Err(Failure::new(ErrorCode::UnknownTopicOrPartition, format!("The topic '{name}' does not exist.")))
            }
            other => other.map_err(Failure::from),
        };
        Some(self.end(outcome))
    }

    /// Tells the audit log the `outcome`, and returns it.
    fn end(self, outcome: Result<(), Failure>) -> Result<(), Failure> {
        self.attempt.into_iter().for_each(|attempt| settle(attempt, &outcome));
        outcome
    }
}

fn check_maintained_stay(based_on: &BTreeMap<String, String>, alteration: &Alteration) -> Result<(), Failure> {
    let is_deleted = |name: &&str| based_on.contains_key(*name) && alteration.changes.get(*name) == Some(&None);
    match MAINTAINED.into_iter().find(is_deleted) {
        Some(name) => invalid(format!("{name} cannot be deleted: the cluster maintains it to protect its records")),
        None => Ok(()),
    }
}

/// The legacy AlterConfigs removes each config that it does not name. Queues would then expire, and their jobs with them.
fn check_queue_state_stays_compacted(
    resource: &ConfigResource,
    based_on: &BTreeMap<String, String>,
    alteration: &Alteration,
) -> Result<(), Failure> {
    let is_queue_state = matches!(resource, ConfigResource::Topic(name) if name.as_str() == QUEUE_STATE);
    let Some(policy) = alteration.changes.get("cleanup.policy").filter(|_| is_queue_state) else { return Ok(()) };
    if policy.as_deref() == Some("compact") || policy.as_ref() == based_on.get("cleanup.policy") {
        return Ok(());
    }
    Err(Failure::new(
        ErrorCode::InvalidConfig,
        "This topic holds the state of queues, and keeps cleanup.policy=compact.",
    ))
}

/// Rejects a limit on connections that nobody could connect to undo. A restart would not help, because dynamic settings
/// outlast it.
fn check_way_back(image: &Image, alteration: &Alteration) -> Result<(), Failure> {
    let least = CONNECTIONS_PER_BROKER_MIN * image.brokers.len();
    for name in ["max.connections", "max.connections.per.ip"] {
        let limit = alteration.changes.get(name).and_then(|value| value.as_ref()?.trim().parse::<usize>().ok());
        if let Some(limit) = limit.filter(|limit| *limit < least) {
            return invalid(format!(
                "{name} ({limit}) could leave no connection to undo it with: set at least {least}"
            ));
        }
    }
    Ok(())
}

fn owner(resource: &ConfigResource) -> Owner {
    match resource {
        ConfigResource::Topic(_) => Owner::Topic,
        ConfigResource::Broker(_) => Owner::Broker,
        ConfigResource::ClusterDefault => Owner::Cluster,
        ConfigResource::Group(_) => Owner::Group,
        ConfigResource::ClientMetrics(_) => Owner::Subscription,
    }
}

fn in_words(resource: &ConfigResource) -> String {
    match resource {
        ConfigResource::Topic(name) => format!("topic {name}"),
        ConfigResource::Broker(broker_id) => format!("broker {broker_id}"),
        ConfigResource::ClusterDefault => "all brokers".to_owned(),
        ConfigResource::Group(name) => format!("group {name}"),
        ConfigResource::ClientMetrics(name) => format!("subscription {name}"),
    }
}
