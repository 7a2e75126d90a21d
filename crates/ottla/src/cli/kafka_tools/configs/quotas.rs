//! `kafka-configs.sh` for the entities that have quotas. Source of the words: Kafka `ConfigCommand`.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::net::IpAddr;

use anyhow::{Context as _, bail, ensure};
use ottla_admin::quotas::{EntityName, QuotaEntity, Quotas};
use ottla_admin::users::ScramMechanism;
use ottla_settings::Operation;

use super::{Configs, scram};
use crate::cli::connect::Session;

/// The options that name a type and an entity at once.
#[derive(Debug, clap::Args)]
#[group(conflicts_with_all = ["entity", "entity_name", "entity_default"])]
pub(super) struct Shortcuts {
    /// A client.id, for its quotas
    #[arg(long)]
    client: Option<String>,

    /// The default quotas of client ids
    #[arg(long)]
    client_defaults: bool,

    /// A user, for its quotas and SCRAM credentials
    #[arg(long)]
    user: Option<String>,

    /// The default quotas of users
    #[arg(long)]
    user_defaults: bool,

    /// An address, for its quota
    #[arg(long)]
    ip: Option<String>,

    /// The default quota of addresses
    #[arg(long)]
    ip_defaults: bool,
}

/// The entities that a call is about: each value of `--entity-type`, with its name unless all are meant.
pub(super) struct Selection(Vec<(String, Option<EntityName>)>);

impl Selection {
    /// The selection of a command line; `None` if it is about settings. Errors: types and names that do not go together.
    pub(super) fn of(configs: &Configs, line: &[OsString]) -> anyhow::Result<Option<Selection>> {
        let mut names = names_in_order(configs, line).into_iter();
        let mut parts: Vec<_> = configs.entity_type.iter().map(|plural| (plural.clone(), names.next())).collect();
        ensure!(parts.is_empty() || names.next().is_none(), "An entity type must be specified for every entity name");
        parts.extend(configs.quotas.parts());
        for (plural, name) in &mut parts {
            if let ("ips", Some(EntityName::Named(ip))) = (plural.as_str(), name) {
                *ip =
                    ip.parse::<IpAddr>().with_context(|| format!("{ip} is no IP address"))?.to_canonical().to_string();
            }
        }
        match parts.iter().map(|(plural, _)| plural.as_str()).collect::<Vec<_>>()[..] {
            ["users" | "clients" | "ips"] | ["users", "clients"] | ["clients", "users"] => Ok(Some(Selection(parts))),
            [] | [_] => Ok(None),
            _ => bail!("Only 'users' and 'clients' entity types may be specified together"),
        }
    }

    /// Alters the quotas or the credentials of one entity, and returns the tool's output.
    pub(super) async fn alter(&self, session: &Session, operations: &[(String, Operation)]) -> anyhow::Result<String> {
        if operations.iter().any(|(name, _)| ScramMechanism::from_name(name).is_some()) {
            let user = self.users().flatten().context("SCRAM credentials are altered for one user with a name")?;
            return scram::alter(session, user, operations).await;
        }
        let mut entity = QuotaEntity::default();
        for (plural, name) in &self.0 {
            ensure!(name.is_some(), "An entity-name or default entity must be specified with --alter of {plural}");
            entity.part_mut(entity_type(plural)).expect("quotas have this type").clone_from(name);
        }
        let current = session.describe_quotas().await?.remove(&entity).unwrap_or_default();
        let (mut set, mut removed) = (Quotas::new(), Vec::new());
        for (name, operation) in operations {
            if let Operation::Set(value) = operation {
                let malformed = || format!("Cannot parse quota configuration value for {name}: {value}");
                set.insert(name.clone(), value.parse().ok().with_context(malformed)?);
            } else {
                ensure!(current.contains_key(name), "Invalid config(s): {name}");
                removed.push(name.clone());
            }
        }
        session.alter_quotas(&entity, &set, &removed).await?;
        Ok(match &self.0[0] {
            (plural, Some(EntityName::Named(name))) => {
                format!("Completed updating config for {} {name}.\n", plural.trim_end_matches('s'))
            }
            (plural, _) => format!("Completed updating default config for {plural} in the cluster.\n"),
        })
    }

    /// The tool's output about the selected entities.
    pub(super) async fn describe(&self, session: &Session) -> anyhow::Result<String> {
        let all = session.describe_quotas().await?;
        let mut output = String::new();
        for (entity, values) in all.iter().filter(|(entity, _)| self.has(entity)) {
            let parts: Vec<_> = entity.parts().map(|(entity_type, name)| part_in_words(entity_type, name)).collect();
            let values: Vec<_> = values.iter().map(|(name, value)| format!("{name}={}", java_double(*value))).collect();
            writeln!(output, "Quota configs for {} are {}", parts.join(", "), values.join(", "))?;
        }
        if let Some(user) = self.users() {
            output += &scram::describe(session, user).await?;
        }
        Ok(output)
    }

    /// `Some` if the selection is of users that can have credentials, with the name unless all are meant.
    fn users(&self) -> Option<Option<&str>> {
        match &self.0[..] {
            [(plural, name)] if plural == "users" && *name != Some(EntityName::Default) => {
                Some(name.as_ref().and_then(EntityName::get))
            }
            _ => None,
        }
    }

    fn has(&self, entity: &QuotaEntity) -> bool {
        let has_part = |(plural, wanted): &(String, Option<EntityName>)| {
            entity.parts().any(|(its, name)| its == entity_type(plural) && wanted.as_ref().is_none_or(|it| it == name))
        };
        entity.parts().count() == self.0.len() && self.0.iter().all(has_part)
    }
}

impl Shortcuts {
    fn parts(&self) -> impl Iterator<Item = (String, Option<EntityName>)> {
        let named = [("clients", &self.client), ("users", &self.user), ("ips", &self.ip)];
        let defaults = [("clients", self.client_defaults), ("users", self.user_defaults), ("ips", self.ip_defaults)];
        let named = named.map(|(plural, name)| (plural.to_owned(), name.clone().map(EntityName::Named)));
        let defaults = defaults.map(|(plural, is_set)| (plural.to_owned(), is_set.then_some(EntityName::Default)));
        named.into_iter().chain(defaults).filter(|(_, name)| name.is_some())
    }
}

/// The values of `--entity-name` and `--entity-default`, which belong to the types by their order. Options may be abbreviated.
fn names_in_order(configs: &Configs, line: &[OsString]) -> Vec<EntityName> {
    let mut named = configs.entity_name.iter().cloned().map(EntityName::Named);
    let name = |word: &OsString| match word.to_str()?.strip_prefix("--entity-")?.chars().next()? {
        'n' => named.next(),
        'd' => Some(EntityName::Default),
        _ => None,
    };
    line.iter().filter_map(name).collect()
}

/// The protocol's name for a value of `--entity-type`.
fn entity_type(plural: &str) -> &str {
    if plural == "clients" { "client-id" } else { plural.trim_end_matches('s') }
}

fn part_in_words(entity_type: &str, name: &EntityName) -> String {
    let word = if entity_type == "user" { "user-principal" } else { entity_type };
    name.get().map_or_else(|| format!("the default {word}"), |name| format!("{word} '{name}'"))
}

/// A positive number as Java's `Double.toString` writes it.
fn java_double(value: f64) -> String {
    match format!("{value:E}") {
        _ if (1e-3..1e7).contains(&value) => format!("{value:?}"),
        scientific if scientific.contains('.') => scientific,
        scientific => scientific.replace('E', ".0E"),
    }
}
