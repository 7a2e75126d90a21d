//! `ottla acl`: adds, lists and deletes ACLs.

pub(super) mod rights;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};
use ottla_admin::acls::{Acl, AclFilter, AclOperation, AclPermission, AclResourceType, Mistake, PatternType};
use ottla_admin::text::counted;
use ottla_base::Principal;
use ottla_security::acl::Hosts;
use serde_json::json;

use self::rights::{Rights, exactly, listed, or_any, word};
use super::connect::Connect;
use super::terminal::confirm::confirm;
use super::terminal::output::{Output, note};
use super::terminal::table::Table;

/// The arguments of `ottla acl`.
#[derive(Debug, clap::Args)]
pub(super) struct Acls {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Allow or deny operations to users
    #[command(mut_arg("user", |user| user.required(true)), after_help = "Examples:
    ottla acl add --user shop --producer --topic orders
    ottla acl add --user billing --consumer --topic orders --group billing
    ottla acl add --user team-a --operation all --topic a. --group a. --prefixed")]
    Add(Selection),
    /// List all ACLs, or those that match the options
    #[command(after_help = "A resource matches all ACLs that apply to it, including prefixed and wildcard ones.

Example:
    ottla acl list --topic orders")]
    List(Selection),
    /// Delete the ACLs that match the options
    #[command(
        after_help = "The options of an `add` delete the ACLs that it created. An omitted option matches any value, but deny rules need --deny.

Example:
    ottla acl delete --user billing --topic orders"
    )]
    Delete {
        #[command(flatten)]
        selection: Selection,

        /// Do not prompt for confirmation
        #[arg(long)]
        yes: bool,
    },
}

/// The options of all three commands.
#[derive(Debug, clap::Args)]
struct Selection {
    /// A user, or '*' for all
    #[arg(long, value_name = "NAME", value_parser = principal)]
    user: Vec<String>,

    #[command(flatten)]
    rights: Rights,

    /// Treat the resource names as prefixes
    #[arg(long, conflicts_with = "cluster")]
    prefixed: bool,

    /// Only for clients with this IP address, or in a range such as 10.0.0.0/8
    #[arg(long, value_name = "ADDRESS")]
    host: Vec<Hosts>,

    /// Deny rules, which take precedence over allow rules
    #[arg(long)]
    deny: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(acls: Acls) -> anyhow::Result<()> {
    match acls.action {
        Action::Add(selection) => add(&selection),
        Action::List(selection) => list(&selection),
        Action::Delete { selection, yes } => delete(&selection, yes),
    }
}

fn add(selection: &Selection) -> anyhow::Result<()> {
    let acls = selection.filters()?.into_iter().map(exactly).collect::<anyhow::Result<BTreeSet<_>>>()?;
    acls.iter().try_for_each(check_for_mistake)?;
    selection.connect.run(async |admin| Ok(admin.create_acls(&acls).await?))?;
    if selection.rights.is_consumer_without_group() && !selection.deny {
        note("a consumer in a group also needs an ACL on the group: add --group NAME");
    }
    selection.show(&acls, &format!("added {}\n{}", counted(acls.len(), "ACL", "ACLs"), table(&acls)))
}

fn check_for_mistake(acl: &Acl) -> anyhow::Result<()> {
    let (name, user) = (&acl.resource_name, acl.principal.name());
    match Mistake::find(acl) {
        None => Ok(()),
        Some(Mistake::PrincipalGlob) => {
            bail!("{user} would be matched literally: give '*' alone, or --user once for each user")
        }
        Some(Mistake::ResourceGlob) => {
            bail!("{name} would be matched literally: give '*' alone, or a prefix with --prefixed")
        }
        Some(Mistake::InvalidTopicName) => {
            bail!(
                "{name} can match no topic, as topic names have only letters, digits and . _ -: give --topic once for each topic"
            )
        }
        Some(Mistake::NotAPrincipal) => bail!("give --user-principal as User:{name}"),
    }
}

fn list(selection: &Selection) -> anyhow::Result<()> {
    let widened = |filter: AclFilter| AclFilter {
        covering: !selection.prefixed,
        pattern_type: filter.pattern_type.filter(|_| selection.prefixed),
        permission: filter.permission.filter(|_| selection.deny),
        ..filter
    };
    let filters: Vec<_> = selection.filters()?.into_iter().map(widened).collect();
    let acls = selection.connect.run(async |admin| Ok(admin.describe_acls(&filters).await?))?;
    match acls.is_empty() {
        true => selection.show(&acls, "no ACLs match: `ottla acl add --help` shows how to add one\n"),
        false => selection.show(&acls, &table(&acls).to_string()),
    }
}

fn delete(selection: &Selection, is_confirmed: bool) -> anyhow::Result<()> {
    let filters = selection.filters()?;
    let is_narrow = |filter: &AclFilter| filter.principal.is_some() || filter.resource_name.is_some();
    ensure!(filters.iter().all(is_narrow), "give a --user, or a resource such as a --topic");
    selection.connect.run(async |admin| {
        let acls = admin.describe_acls(&filters).await?;
        ensure!(!acls.is_empty(), "no ACLs match: `ottla acl list` shows all, and deny rules need --deny");
        let (count, table) = (counted(acls.len(), "ACL", "ACLs"), table(&acls));
        if !is_confirmed {
            confirm(&format!("the options match\n{table}This deletes {count}"))?;
        }
        admin.delete_acls(&acls).await?;
        selection.show(&acls, &format!("deleted {count}\n{table}"))
    })
}

impl Selection {
    /// A filter for each combination of the options.
    fn filters(&self) -> anyhow::Result<Vec<AclFilter>> {
        let mut filters = Vec::new();
        for mut filter in self.rights.filters()? {
            let literal = filter.resource_name.is_some().then_some(PatternType::Literal);
            filter.pattern_type = if self.prefixed { Some(PatternType::Prefixed) } else { literal };
            filter.permission = Some(if self.deny { AclPermission::Deny } else { AclPermission::Allow });
            for principal in or_any(&self.user) {
                let hosts = or_any(&self.host).into_iter().map(|host| Some(host?.to_string()));
                filters.extend(hosts.map(|host| AclFilter { principal: principal.clone(), host, ..filter.clone() }));
            }
        }
        Ok(filters)
    }

    fn show(&self, acls: &BTreeSet<Acl>, human: &str) -> anyhow::Result<()> {
        let entry = |acl: &Acl| {
            json!({
                "principal": acl.principal.to_string(),
                "host": acl.host,
                "permission": acl.permission.name(),
                "operation": acl.operation.name(),
                "resource_type": acl.resource_type.name(),
                "resource_name": acl.resource_name,
                "pattern_type": acl.pattern_type.name(),
            })
        };
        self.output.show(&acls.iter().map(entry).collect::<Vec<_>>(), &human)
    }
}

/// A table with one row for the ACLs that differ only in their operation.
fn table(acls: &BTreeSet<Acl>) -> Table {
    let mut rows = BTreeMap::<_, Vec<AclOperation>>::new();
    for acl in acls {
        let (kind, name) = (word(acl.resource_type.name()), &acl.resource_name);
        let resource = match acl.pattern_type {
            _ if acl.resource_type == AclResourceType::Cluster => kind,
            PatternType::Literal => format!("{kind} {name}"),
            PatternType::Prefixed => format!("{kind} {name} (prefixed)"),
        };
        rows.entry((&acl.principal, resource, &acl.host, acl.permission)).or_default().push(acl.operation);
    }
    let mut table = Table::new(["principal", "host", "resource", "permission", "operations"]);
    for ((principal, resource, host, permission), operations) in rows {
        table.row([principal.to_string(), host.clone(), resource, word(permission.name()), listed(&operations)]);
    }
    table
}

/// Parses a user's name, with or without its type.
fn principal(text: &str) -> anyhow::Result<String> {
    let name = text.strip_prefix("User:").unwrap_or(text);
    ensure!(!name.is_empty(), "give a user's name");
    Ok(Principal::user(name).to_string())
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;

    fn check(options: &str) -> anyhow::Result<()> {
        let command = Selection::augment_args(clap::Command::new("add").no_binary_name(true));
        let selection = Selection::from_arg_matches(&command.try_get_matches_from(options.split(' '))?)?;
        selection.filters()?.into_iter().try_for_each(|filter| check_for_mistake(&exactly(filter)?))
    }

    #[test]
    fn an_acl_that_would_apply_to_nothing_is_rejected() {
        check("--operation all --user * --user CN=a,O=b --topic * --group a,b --user-principal User:a").unwrap();
        for (options, words) in [
            ("--user team-* --topic a", "--user once for each"),
            ("--user a --topic a,b", "--topic once for each"),
            ("--user a --topic *.logs", "can match no topic"),
            ("--user a --group a*", "--prefixed"),
            ("--user a --topic * --prefixed", "'*' alone"),
            ("--user a --user-principal b", "User:b"),
        ] {
            let message = check(&format!("--operation all {options}")).unwrap_err().to_string();
            assert!(message.contains(words), "{options}: {message}");
        }
    }
}
