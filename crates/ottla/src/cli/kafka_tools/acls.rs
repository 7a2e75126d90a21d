//! `kafka-acls.sh`. Source of the messages: Kafka `AclCommand`.

use std::collections::BTreeSet;

use anyhow::ensure;
use ottla_admin::Admin;
use ottla_admin::acls::{Acl, AclFilter, AclOperation, AclPermission, AclResourceType, PatternType};
use ottla_base::Principal;
use ottla_metadata::CLUSTER_NAME;

use super::exception::ApiException;
use super::server::Server;
use crate::cli::acl::rights::{Rights, exactly, or_any};
use crate::cli::terminal::confirm::{ask, can_ask};
use crate::cli::terminal::output::write_to_stdout;

/// Add, remove and list ACLs.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-acls", version, infer_long_args = true)]
pub(super) struct Acls {
    #[command(flatten)]
    server: Server,

    #[command(flatten)]
    action: Action,

    #[command(flatten)]
    rights: Rights,

    /// With --producer, also IdempotentWrite on the cluster
    #[arg(long, requires = "producer")]
    idempotent: bool,

    /// How resource names are matched
    #[arg(long, value_name = "TYPE", default_value = "literal", ignore_case = true)]
    resource_pattern_type: Pattern,

    /// A principal to allow the operations, such as User:alice
    #[arg(long, value_name = "PRINCIPAL", conflicts_with = "list")]
    allow_principal: Vec<Principal>,

    /// An IP address from which they are allowed
    #[arg(long, value_name = "HOST", default_value = Acl::WILDCARD)]
    allow_host: Vec<String>,

    /// A principal to deny the operations
    #[arg(long, value_name = "PRINCIPAL", conflicts_with_all = ["list", "producer", "consumer"])]
    deny_principal: Vec<Principal>,

    /// An IP address from which they are denied
    #[arg(long, value_name = "HOST", default_value = Acl::WILDCARD)]
    deny_host: Vec<String>,

    /// List only the ACLs of this principal
    #[arg(long, conflicts_with_all = ["add", "remove"])]
    principal: Vec<Principal>,

    /// Do not prompt before removing
    #[arg(long)]
    force: bool,

    /// Arguments that Kafka's tool ignores, such as a name after --cluster
    #[arg(hide = true)]
    ignored: Vec<String>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Action {
    /// Add ACLs
    #[arg(long)]
    add: bool,

    /// Remove ACLs; all of the resources if no principal is named
    #[arg(long)]
    remove: bool,

    /// List ACLs
    #[arg(long)]
    list: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Pattern {
    Literal,
    Prefixed,
    Any,
    Match,
}

pub(super) fn run(tool: &Acls) -> anyhow::Result<()> {
    let filters = tool.filters()?;
    let has_resources = filters.iter().all(|filter| filter.resource_type.is_some());
    ensure!(tool.action.list || has_resources, "You must provide at least one resource: --topic, --cluster or --group");
    let output = tool.server.run(async |admin| match tool.action {
        Action { add: true, .. } => add(admin, &filters).await,
        Action { remove: true, .. } => tool.remove(admin, &filters).await.map(|()| String::new()),
        Action { .. } => tool.list(admin, &filters).await,
    });
    write_to_stdout(output.map_err(ApiException::translate)?.as_bytes())
}

async fn add(admin: &Admin, filters: &[AclFilter]) -> anyhow::Result<String> {
    let acls = filters.iter().cloned().map(exactly).collect::<anyhow::Result<BTreeSet<_>>>()?;
    let existing = admin.describe_acls(filters).await?;
    let new = &acls - &existing;
    admin.create_acls(&new).await?;
    let repeated =
        existing.iter().map(|acl| format!("Acl (pattern={}, entry={}) already exists.\n", pattern(acl), entry(acl)));
    Ok(repeated.collect::<String>() + &by_resource("Adding", ": \n ", &new))
}

impl Acls {
    async fn remove(&self, admin: &Admin, filters: &[AclFilter]) -> anyhow::Result<()> {
        ensure!(self.force || can_ask(), "cannot prompt without a terminal: add --force");
        let acls = admin.describe_acls(filters).await?;
        let prompt = by_resource("Current", ":\n", &acls) + "Are you sure you want to remove these ACLs?";
        if self.force || acls.is_empty() || ask(&prompt)? {
            admin.delete_acls(&acls).await?;
        }
        Ok(())
    }

    async fn list(&self, admin: &Admin, filters: &[AclFilter]) -> anyhow::Result<String> {
        let (acls, mut output) = (admin.describe_acls(filters).await?, String::new());
        for principal in or_any(&self.principal) {
            output.extend(principal.iter().map(|principal| format!("ACLs for principal `{principal}`\n")));
            let own = acls.iter().filter(|acl| principal.as_ref().is_none_or(|it| *it == acl.principal));
            output += &by_resource("Current", ":\n", &own.cloned().collect());
        }
        Ok(output)
    }

    /// A filter for each combination of the options.
    fn filters(&self) -> anyhow::Result<Vec<AclFilter>> {
        let idempotent = self.idempotent.then(|| AclFilter {
            resource_type: Some(AclResourceType::Cluster),
            resource_name: Some(CLUSTER_NAME.to_owned()),
            operation: Some(AclOperation::IdempotentWrite),
            ..AclFilter::default()
        });
        let rights = self.rights.filters()?.into_iter().chain(idempotent);
        Ok(rights.flat_map(|filter| self.for_each_client(self.with_pattern(filter))).collect())
    }

    fn with_pattern(&self, filter: AclFilter) -> AclFilter {
        let pattern_type = match (filter.resource_type, self.resource_pattern_type) {
            (None, _) | (_, Pattern::Any | Pattern::Match) => None,
            (Some(AclResourceType::Cluster), _) | (_, Pattern::Literal) => Some(PatternType::Literal),
            (_, Pattern::Prefixed) => Some(PatternType::Prefixed),
        };
        AclFilter { pattern_type, covering: self.resource_pattern_type == Pattern::Match, ..filter }
    }

    fn for_each_client(&self, filter: AclFilter) -> Vec<AclFilter> {
        let mut filters = Vec::new();
        for (permission, principals, hosts) in [
            (AclPermission::Allow, &self.allow_principal, &self.allow_host),
            (AclPermission::Deny, &self.deny_principal, &self.deny_host),
        ] {
            let clients = principals.iter().flat_map(|principal| hosts.iter().map(move |host| (principal, host)));
            filters.extend(clients.map(|(principal, host)| AclFilter {
                principal: Some(principal.to_string().trim().to_owned()),
                host: Some(host.trim().to_owned()),
                operation: filter.operation.or(Some(AclOperation::All)),
                permission: Some(permission),
                ..filter.clone()
            }));
        }
        if filters.is_empty() { vec![filter] } else { filters }
    }
}

/// A paragraph for each resource, whose heading begins with `first` and ends with `last`.
fn by_resource(first: &str, last: &str, acls: &BTreeSet<Acl>) -> String {
    let paragraph = |acls: &[&Acl]| {
        let entries: Vec<_> = acls.iter().copied().map(entry).collect();
        format!("{first} ACLs for resource `{}`{last}\t{}\n\n", pattern(acls[0]), entries.join("\n\t"))
    };
    Vec::from_iter(acls).chunk_by(|a, b| pattern(a) == pattern(b)).map(paragraph).collect()
}

fn pattern(Acl { resource_type, resource_name, pattern_type, .. }: &Acl) -> String {
    format!("ResourcePattern(resourceType={resource_type}, name={resource_name}, patternType={pattern_type})")
}

fn entry(Acl { principal, host, operation, permission, .. }: &Acl) -> String {
    format!("(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
}
