//! `ottla acl`: adds, lists and deletes the rules on who may do what.

pub(super) mod requests;
pub(super) mod rights;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use ottla_base::Principal;
use ottla_metadata::{Acl, AclFilter, AclOperation, AclPermission, AclResourceType, PatternType};
use ottla_security::acl::Hosts;
use serde_json::json;

use self::rights::{Rights, exactly, listed, or_any, word};
use super::confirm::confirm;
use super::connect::Connect;
use super::output::{Output, counted, note};
use super::table::Table;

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
    /// List all ACLs, or those that the options select
    #[command(after_help = "A resource selects all ACLs that apply to it, also by a prefix or by '*'.

Example:
    ottla acl list --topic orders")]
    List(Selection),
    /// Delete the ACLs that the options select
    #[command(
        after_help = "The options of `add` delete what they have added. One that is left out selects more, but denials are deleted only with --deny.

Example:
    ottla acl delete --user billing --topic orders"
    )]
    Delete {
        #[command(flatten)]
        selection: Selection,

        /// Do not ask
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

    /// The names of the resources are beginnings of names
    #[arg(long, conflicts_with = "cluster")]
    prefixed: bool,

    /// Only for clients with this IP address, or in a range such as 10.0.0.0/8
    #[arg(long, value_name = "ADDRESS")]
    host: Vec<Hosts>,

    /// Denials, which win over all that is allowed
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
    acls.iter().try_for_each(check_meaning)?;
    selection.connect.run(async |session| requests::create(session, &acls).await)?;
    if selection.rights.is_consumer_without_group() && !selection.deny {
        note("a consumer in a group also needs a right on that: add --group NAME");
    }
    selection.show(&acls, &format!("added {}\n{}", counted(acls.len(), "ACL", "ACLs"), table(&acls)))
}

/// Refuses an ACL that brokers would take, and that would not do what its user means. A denial would then protect nothing.
fn check_meaning(acl: &Acl) -> anyhow::Result<()> {
    let (name, user) = (&acl.resource_name, acl.principal.name());
    let is_glob = |name: &str| name.ends_with('*') && name != Acl::WILDCARD;
    ensure!(!is_glob(user), "{user} would be taken letter by letter: give '*' alone, or --user once for each user");
    ensure!(
        !is_glob(name) && (name != Acl::WILDCARD || acl.pattern_type == PatternType::Literal),
        "{name} would be taken letter by letter: give '*' alone, or the beginning of names with --prefixed"
    );
    match acl.resource_type {
        _ if name == Acl::WILDCARD => {}
        AclResourceType::Topic => ensure!(
            name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)),
            "{name} fits no topic, whose names have only letters, digits and . _ -: give --topic once for each"
        ),
        AclResourceType::User => ensure!(name.starts_with("User:"), "give --user-principal as User:{name}"),
        AclResourceType::Group
        | AclResourceType::Cluster
        | AclResourceType::TransactionalId
        | AclResourceType::DelegationToken => {}
    }
    Ok(())
}

fn list(selection: &Selection) -> anyhow::Result<()> {
    let widened = |filter: AclFilter| AclFilter {
        covering: !selection.prefixed,
        pattern_type: filter.pattern_type.filter(|_| selection.prefixed),
        permission: filter.permission.filter(|_| selection.deny),
        ..filter
    };
    let filters: Vec<_> = selection.filters()?.into_iter().map(widened).collect();
    let acls = selection.connect.run(async |session| requests::describe(session, &filters).await)?;
    match acls.is_empty() {
        true => selection.show(&acls, "there are no such ACLs: `ottla acl add --help` tells how to add one\n"),
        false => selection.show(&acls, &table(&acls).to_string()),
    }
}

fn delete(selection: &Selection, is_confirmed: bool) -> anyhow::Result<()> {
    let filters = selection.filters()?;
    let is_narrow = |filter: &AclFilter| filter.principal.is_some() || filter.resource_name.is_some();
    ensure!(filters.iter().all(is_narrow), "name a --user, or a resource such as a --topic");
    selection.connect.run(async |session| {
        let acls = requests::describe(session, &filters).await?;
        ensure!(!acls.is_empty(), "there are no such ACLs: `ottla acl list` shows all, and denials need --deny");
        let (count, table) = (counted(acls.len(), "ACL", "ACLs"), table(&acls));
        if !is_confirmed {
            confirm(&format!("the options select\n{table}This deletes {count}"))?;
        }
        requests::delete(session, &acls).await?;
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

/// Reads a user's name, with or without its type.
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
        selection.filters()?.into_iter().try_for_each(|filter| check_meaning(&exactly(filter)?))
    }

    #[test]
    fn an_acl_that_would_apply_to_nothing_is_refused() {
        check("--operation all --user * --user CN=a,O=b --topic * --group a,b --user-principal User:a").unwrap();
        for (options, words) in [
            ("--user team-* --topic a", "--user once for each"),
            ("--user a --topic a,b", "--topic once for each"),
            ("--user a --topic *.logs", "fits no topic"),
            ("--user a --group a*", "--prefixed"),
            ("--user a --topic * --prefixed", "'*' alone"),
            ("--user a --user-principal b", "User:b"),
        ] {
            let message = check(&format!("--operation all {options}")).unwrap_err().to_string();
            assert!(message.contains(words), "{options}: {message}");
        }
    }
}
