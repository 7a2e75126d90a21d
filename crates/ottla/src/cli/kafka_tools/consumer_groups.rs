//! `kafka-consumer-groups.sh`: lists, describes and deletes consumer groups, and resets their offsets.

use anyhow::{Context as _, ensure};
use ottla_admin::groups::{GroupListing, Member, Membership, PartitionLag, Selection};
use ottla_admin::{Admin, TopicPartition};
use ottla_protocol::ErrorCode;

use super::exception::ApiException;
use super::reset_offsets::Reset;
use super::server::Server;
use super::tell;
use crate::cli::group::describe::assignment;
use crate::cli::group::selection;
use crate::cli::terminal::output::write_to_stdout;
use crate::cli::terminal::table::{Table, or_dash};

/// List, describe and delete consumer groups, and reset their offsets.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-consumer-groups", version, infer_long_args = true)]
pub(super) struct ConsumerGroups {
    #[command(flatten)]
    action: Action,

    #[command(flatten)]
    server: Server,

    #[command(flatten)]
    reset: Reset,

    /// A group; may be repeated
    #[arg(long)]
    group: Vec<String>,

    /// All groups
    #[arg(long, conflicts_with = "group")]
    all_groups: bool,

    /// A topic, or some of its partitions, as in orders:0,1; may be repeated
    #[arg(long, value_parser = selection::parse)]
    topic: Vec<Selection>,

    /// Show members
    #[arg(long, conflicts_with = "state")]
    members: bool,

    /// Show the state of groups, or list only groups in these states
    #[arg(long, value_name = "STATES", num_args = 0..=1, default_missing_value = "", value_delimiter = ',')]
    state: Option<Vec<String>>,

    /// List the groups with their types, or only groups of these types: classic, consumer
    #[arg(long = "type", value_name = "TYPES", num_args = 0..=1, default_missing_value = "", value_delimiter = ',')]
    group_type: Option<Vec<String>>,

    /// Show offsets, which is the default
    #[arg(long)]
    offsets: bool,

    /// Show the partitions of members
    #[arg(long)]
    verbose: bool,

    /// Ignored
    #[arg(long, hide = true)]
    timeout: Option<u64>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct Action {
    /// List the groups
    #[arg(long)]
    pub(super) list: bool,

    /// Show the committed offsets and lag of groups
    #[arg(long)]
    pub(super) describe: bool,

    /// Reset the committed offsets of an empty group
    #[arg(long)]
    pub(super) reset_offsets: bool,

    /// Delete groups
    #[arg(long)]
    pub(super) delete: bool,

    /// Delete a group's committed offsets for topics
    #[arg(long)]
    pub(super) delete_offsets: bool,
}

pub(super) fn run(tool: &ConsumerGroups) -> anyhow::Result<()> {
    let has_groups = !tool.group.is_empty() || tool.all_groups;
    ensure!(tool.action.list || has_groups, "this takes one of these options: --all-groups, --group");
    let done = tool.server.run(async |admin| match &tool.action {
        Action { list: true, .. } => tool.list(admin).await,
        Action { describe: true, .. } => tool.describe(admin).await,
        Action { reset_offsets: true, .. } => {
            let mut output = String::new();
            for group in tool.groups(admin).await? {
                output += &tool.reset.run(admin, &group, &tool.topic).await?;
            }
            Ok(output)
        }
        Action { delete: true, .. } => delete_groups(admin, "consumer", tool.groups(admin).await?, Vec::new()).await,
        _ => tool.delete_offsets(admin).await,
    });
    match done {
        Ok(output) => write_to_stdout(output.as_bytes()),
        // As with Kafka's tool, a rejection is not a failure: scripts act on groups that may not exist, and continue.
        Err(error) if error.is::<ApiException>() => {
            write_to_stdout(format!("\nError: Executing consumer group command failed due to {error}\n").as_bytes())
        }
        Err(error) => Err(error),
    }
}

impl ConsumerGroups {
    async fn list(&self, admin: &Admin) -> anyhow::Result<String> {
        let mut groups = consumer_groups(admin).await?;
        let (has_type, has_state) = (self.group_type.is_some(), self.state.is_some());
        if !has_type && !has_state {
            return Ok(groups.iter().map(|group| format!("{}\n", group.group)).collect());
        }
        groups.retain(|group| is_chosen(&self.state, &group.state) && is_chosen(&self.group_type, &group.group_type));
        let heading = [Some(("GROUP", 25)), has_type.then_some(("TYPE", 20)), has_state.then_some(("STATE", 20))];
        let mut table = Table::of_kafka(&heading.into_iter().flatten().collect::<Vec<_>>());
        for GroupListing { group, state, mut group_type, .. } in groups {
            group_type.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
            table.row([Some(group), has_type.then_some(group_type), has_state.then_some(state)].into_iter().flatten());
        }
        Ok(table.to_string())
    }

    /// The groups that the options name.
    async fn groups(&self, admin: &Admin) -> anyhow::Result<Vec<String>> {
        if !self.all_groups {
            return Ok(self.group.clone());
        }
        Ok(consumer_groups(admin).await?.into_iter().map(|listing| listing.group).collect())
    }

    async fn describe(&self, admin: &Admin) -> anyhow::Result<String> {
        let existing = admin.list_groups().await?;
        let mut output = String::new();
        for group in self.groups(admin).await? {
            let listing = existing.iter().find(|existing| existing.group == group);
            if !listing.is_some_and(is_consumer_group) {
                let flaw = if listing.is_some() { "is not a consumer group" } else { "not found" };
                return Err(ApiException::new(ErrorCode::GroupIdNotFound, format!("Group {group} {flaw}.")).into());
            }
            let membership = admin.group_membership(&group).await?;
            let members = &membership.members;
            if members.is_empty() {
                tell(format_args!("\nConsumer group '{group}' has no active members."));
            }
            let table = match (&self.state, self.members) {
                (Some(_), _) => state_table(&group, &membership, coordinator(admin, &group).await?),
                (None, true) => members_table(&group, members, self.verbose),
                (None, false) => offsets_table(&group, members, &admin.group_lag(&group, members).await?),
            };
            output += &format!("\n{table}");
        }
        Ok(output)
    }

    async fn delete_offsets(&self, admin: &Admin) -> anyhow::Result<String> {
        ensure!(!self.topic.is_empty(), "--delete-offsets needs --topic");
        let group = self.group.first().context("--delete-offsets needs --group")?;
        let partitions = admin.committed_partitions(group, &self.topic).await?;
        admin.delete_offsets(group, &partitions).await?;
        let mut table = Table::of_kafka(&[("TOPIC", 15), ("PARTITION", 10), ("STATUS", 15)]);
        for TopicPartition { topic, partition } in partitions {
            table.row([topic, partition.to_string(), "Successful".to_owned()]);
        }
        Ok(format!("Request succeeded for deleting offsets from group {group}.\n\n{table}"))
    }
}

async fn consumer_groups(admin: &Admin) -> anyhow::Result<Vec<GroupListing>> {
    Ok(admin.list_groups().await?.into_iter().filter(is_consumer_group).collect())
}

/// False for share and streams groups, which have tools of their own.
fn is_consumer_group(listing: &GroupListing) -> bool {
    !listing.is_share_group() && listing.group_type != "streams"
}

/// Deletes `groups`, and returns the output for this `kind` of group. `failures` are other groups, each with the reason that it stays.
pub(super) async fn delete_groups(
    admin: &Admin,
    kind: &str,
    groups: Vec<String>,
    mut failures: Vec<(String, String)>,
) -> anyhow::Result<String> {
    let mut deleted = Vec::new();
    for group in groups {
        match admin.delete_group(&group).await? {
            None => deleted.push(format!("'{group}'")),
            Some(rejection) => failures.push((group, ApiException::of(&rejection).to_string())),
        }
    }
    let deleted = deleted.join(", ");
    let failed: String = failures
        .iter()
        .map(|(group, reason)| format!("* Group '{group}' could not be deleted due to: {reason}\n"))
        .collect();
    Ok(match (failed.is_empty(), deleted.is_empty()) {
        (true, _) => format!("Deletion of requested {kind} groups ({deleted}) was successful.\n"),
        (false, true) => format!("\nError: Deletion of some {kind} groups failed:\n{failed}"),
        (false, false) => format!(
            "\nError: Deletion of some {kind} groups failed:\n{failed}\n\
             These {kind} groups were deleted successfully: {deleted}\n"
        ),
    })
}

/// Returns true if `value` is among those of an option, or if the option has none.
pub(super) fn is_chosen(option: &Option<Vec<String>>, value: &str) -> bool {
    let mut chosen = option.iter().flatten();
    chosen.clone().all(String::is_empty) || chosen.any(|chosen| chosen.eq_ignore_ascii_case(value))
}

fn offsets_table(group: &str, members: &[Member], partitions: &[PartitionLag]) -> Table {
    let mut table = Table::of_kafka(&[
        ("GROUP", 15),
        ("TOPIC", 15),
        ("PARTITION", 10),
        ("CURRENT-OFFSET", 15),
        ("LOG-END-OFFSET", 15),
        ("LAG", 15),
        ("CONSUMER-ID", 15),
        ("HOST", 15),
        ("CLIENT-ID", 0),
    ]);
    for partition in partitions {
        let owner = partition.owner(members);
        table.row([
            group.to_owned(),
            partition.name.topic.clone(),
            partition.name.partition.to_string(),
            or_dash(partition.committed_offset),
            or_dash(partition.end_offset),
            or_dash(partition.lag),
            or_dash(partition.member_id.as_ref()),
            or_dash(owner.map(host)),
            or_dash(owner.map(|member| &member.client_id)),
        ]);
    }
    table
}

fn members_table(group: &str, members: &[Member], is_verbose: bool) -> Table {
    let heading =
        [("GROUP", 15), ("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 15), ("#PARTITIONS", 15), ("ASSIGNMENT", 15)];
    let mut table = Table::of_kafka(&heading[..if is_verbose { 6 } else { 5 }]);
    for member in members {
        table.row(member_cells(group, member).chain(is_verbose.then(|| assignment(member).join(", "))));
    }
    table
}

fn state_table(group: &str, membership: &Membership, coordinator: String) -> Table {
    let heading =
        [("GROUP", 15), ("COORDINATOR (ID)", 25), ("ASSIGNMENT-STRATEGY", 20), ("STATE", 20), ("#MEMBERS", 0)];
    let mut table = Table::of_kafka(&heading);
    let assignor = or_dash(Some(&membership.protocol).filter(|assignor| !assignor.is_empty()));
    let count = membership.members.len().to_string();
    table.row([group.to_owned(), coordinator, assignor, membership.state.clone(), count]);
    table
}

/// The cells of a member up to `#PARTITIONS`.
pub(super) fn member_cells(group: &str, member: &Member) -> impl Iterator<Item = String> {
    let count: usize = member.partitions.values().map(Vec::len).sum();
    [group.to_owned(), member.member_id.clone(), host(member), member.client_id.clone(), count.to_string()].into_iter()
}

/// The cell `COORDINATOR (ID)`.
pub(super) async fn coordinator(admin: &Admin, group: &str) -> anyhow::Result<String> {
    let coordinator = admin.group_coordinator(group).await?;
    Ok(format!("{}  ({})", coordinator.endpoint, or_dash(coordinator.id)))
}

/// The member's host as Java writes an address without a name.
fn host(member: &Member) -> String {
    format!("/{}", member.host)
}
