//! `ottla quota`: lists, sets and deletes client quotas.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::ensure;
use ottla_admin::quotas::{self, EntityName, QuotaEntity, QuotaKind, Quotas};
use ottla_base::CollectMap as _;
use serde::Serialize;

use super::args::name_value;
use super::connect::Connect;
use super::terminal::confirm::Unprompted;
use super::terminal::output::Output;
use super::terminal::table::Table;

/// The arguments of `ottla quota`.
#[derive(Debug, clap::Args)]
pub(super) struct Quota {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List all quotas
    List(List),
    /// Set quotas, which each broker enforces on its own
    Set(Set),
    /// Delete quotas
    Delete(Delete),
}

/// The arguments of `ottla quota list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla quota list --json")]
struct List {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The arguments of `ottla quota set`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Quotas of users and client ids, per broker:
    producer_byte_rate        bytes written per second: 1000000, 50M, 1GiB
    consumer_byte_rate        bytes read per second
    request_percentage        percent of one thread's time
    controller_mutation_rate  partitions created or deleted per second
Quotas of IP addresses:
    connection_creation_rate  new connections per second

Example:
    ottla quota set --client backfill producer_byte_rate=1000000")]
struct Set {
    #[command(flatten)]
    clients: Clients,

    /// The quotas to set; others are unchanged
    #[arg(value_name = "QUOTA=VALUE", required = true, value_parser = parse_quota)]
    quotas: Vec<(QuotaKind, f64)>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The arguments of `ottla quota delete`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla quota delete --client backfill producer_byte_rate")]
struct Delete {
    #[command(flatten)]
    clients: Clients,

    /// The quotas to delete [default: all of the entity]
    #[arg(value_name = "QUOTA", value_parser = parse_kind)]
    quotas: Vec<QuotaKind>,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The options that name an entity.
#[derive(Debug, clap::Args)]
#[group(required = true)]
struct Clients {
    /// A client.id; its clients share the quota
    #[arg(long, value_name = "ID", conflicts_with_all = ["client_default", "ip", "ip_default"])]
    client: Option<String>,

    /// The default for each client.id without a quota of its own
    #[arg(long, conflicts_with_all = ["ip", "ip_default"])]
    client_default: bool,

    /// A user; its clients share the quota. Unauthenticated clients are ANONYMOUS
    #[arg(long, value_name = "NAME", conflicts_with_all = ["user_default", "ip", "ip_default"])]
    user: Option<String>,

    /// The default for each user without a quota of its own
    #[arg(long, conflicts_with_all = ["ip", "ip_default"])]
    user_default: bool,

    /// The connections from this IP address
    #[arg(long, value_name = "ADDRESS", conflicts_with = "ip_default")]
    ip: Option<IpAddr>,

    /// The default for each IP address without a quota of its own
    #[arg(long)]
    ip_default: bool,
}

/// The output for one entity.
#[derive(Debug, Serialize)]
struct Entry<'a> {
    /// The name of each part by its type; null for the default.
    entity: BTreeMap<&'static str, Option<&'a str>>,
    quotas: &'a Quotas,
}

pub(super) fn run(quota: Quota) -> anyhow::Result<()> {
    match quota.action {
        Action::List(arguments) => list(&arguments),
        Action::Set(arguments) => set(&arguments),
        Action::Delete(arguments) => delete(&arguments),
    }
}

fn list(List { connect, output }: &List) -> anyhow::Result<()> {
    let all = connect.run(async |admin| Ok(admin.describe_quotas().await?))?;
    let entries: Vec<_> = all.iter().map(|(entity, quotas)| Entry::new(entity, quotas)).collect();
    if all.is_empty() {
        return output.show(&entries, &"there are no quotas: `ottla quota set --help` shows how to set one\n");
    }
    let mut table = Table::new(["entity", "quota", "value"]);
    for (entity, quotas) in &all {
        quotas.iter().for_each(|(name, value)| table.row([entity.to_string(), name.clone(), value.to_string()]));
    }
    output.show(&entries, &table)
}

fn set(Set { clients, quotas, connect, output }: &Set) -> anyhow::Result<()> {
    let entity = clients.entity();
    for (kind, _) in quotas {
        let options = if entity.ip.is_some() { "--client, --user or their defaults" } else { "--ip or --ip-default" };
        ensure!(entity.can_have(*kind), "{} requires {options}", kind.name());
    }
    let quotas = quotas.iter().map(|(kind, value)| (kind.name().to_owned(), *value)).collect_map();
    connect.run(async |admin| Ok(admin.alter_quotas(&entity, &quotas, &[]).await?))?;
    output.show(&Entry::new(&entity, &quotas), &format_args!("set {} for {entity}\n", listed(&quotas)))
}

fn delete(Delete { clients, quotas, connect, output, .. }: &Delete) -> anyhow::Result<()> {
    let entity = clients.entity();
    let deleted = connect.run(async |admin| Ok(admin.delete_quotas(&entity, quotas).await?))?;
    ensure!(!deleted.is_empty(), "{entity} has no such quota: `ottla quota list` shows those that are set");
    output.show(&Entry::new(&entity, &deleted), &format_args!("deleted {} of {entity}\n", listed(&deleted)))
}

impl Clients {
    fn entity(&self) -> QuotaEntity {
        let part = |name: Option<String>, is_default: bool| {
            name.map(EntityName::Named).or(is_default.then_some(EntityName::Default))
        };
        QuotaEntity {
            user: part(self.user.clone(), self.user_default),
            client_id: part(self.client.clone(), self.client_default),
            ip: part(self.ip.map(|ip| ip.to_canonical().to_string()), self.ip_default),
        }
    }
}

impl<'a> Entry<'a> {
    fn new(entity: &'a QuotaEntity, quotas: &'a Quotas) -> Entry<'a> {
        Entry { entity: entity.parts().map(|(entity_type, name)| (entity_type, name.get())).collect_map(), quotas }
    }
}

fn listed(quotas: &Quotas) -> String {
    quotas.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
}

fn parse_kind(name: &str) -> Result<QuotaKind, String> {
    QuotaKind::by_name(name).ok_or_else(|| format!("the quotas are {}", QuotaKind::ALL.map(QuotaKind::name).join(", ")))
}

fn parse_quota(text: &str) -> Result<(QuotaKind, f64), String> {
    let (name, value) = name_value::parse(text)?;
    let kind = parse_kind(&name)?;
    Ok((kind, quotas::parse_value(kind, &value)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_byte_rates_take_a_unit() {
        let value = |text| parse_quota(text).map(|(_, value)| value.to_string()).ok();
        assert_eq!(value("producer_byte_rate=2MiB").as_deref(), Some("2097152"));
        assert_eq!(value("request_percentage=1.5").as_deref(), Some("1.5"));
        assert_eq!(["producer_byte_rate=0", "request_percentage=2M"].map(value), [None, None]);
    }
}
