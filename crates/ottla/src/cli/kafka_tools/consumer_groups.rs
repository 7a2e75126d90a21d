//! `kafka-consumer-groups.sh`: lists, describes and deletes consumer groups, and resets their offsets.

use anyhow::{Context as _, ensure};
use ottla_client::Topics;
use ottla_protocol::ErrorCode;

use super::columns::Columns;
use super::refused::Refused;
use super::reset_offsets::Reset;
use super::server::Server;
use super::tell;
use crate::cli::connect::Session;
use crate::cli::group::delete::delete_group;
use crate::cli::group::delete_offsets::delete_offsets;
use crate::cli::group::describe;
use crate::cli::group::members::{Member, Members};
use crate::cli::group::selection::Selection;
use crate::cli::group::{committed, list};
use crate::cli::output::write_to_stdout;
use crate::cli::table::or_dash;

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

    /// A group; may be given more than once
    #[arg(long)]
    group: Vec<String>,

    /// All groups
    #[arg(long, conflicts_with = "group")]
    all_groups: bool,

    /// A topic, or some of its partitions, as in orders:0,1; may be given more than once
    #[arg(long, value_parser = Selection::parse)]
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

    /// Without effect
    #[arg(long, hide = true)]
    timeout: Option<u64>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Action {
    /// List the groups
    #[arg(long)]
    list: bool,

    /// Show the committed offsets and lag of groups
    #[arg(long)]
    describe: bool,

    /// Set where a group that has no members goes on
    #[arg(long)]
    reset_offsets: bool,

    /// Delete groups
    #[arg(long)]
    delete: bool,

    /// Delete what a group has committed for topics
    #[arg(long)]
    delete_offsets: bool,
}

pub(super) fn run(tool: &ConsumerGroups) -> anyhow::Result<()> {
    let has_groups = !tool.group.is_empty() || tool.all_groups;
    ensure!(tool.action.list || has_groups, "this takes one of these options: --all-groups, --group");
    let done = tool.server.run(async |session| match &tool.action {
        Action { list: true, .. } => tool.list(session).await,
        Action { describe: true, .. } => tool.describe(session).await,
        Action { reset_offsets: true, .. } => {
            let mut output = String::new();
            for group in tool.groups(session).await? {
                output += &tool.reset.run(session, &group, &tool.topic).await?;
            }
            Ok(output)
        }
        Action { delete: true, .. } => tool.delete(session).await,
        _ => tool.delete_offsets(session).await,
    });
    match done {
        Ok(output) => write_to_stdout(output.as_bytes()),
        // As with Kafka's tool, a refusal is no failure: scripts act on groups that may not exist, and go on.
        Err(error) if error.is::<Refused>() => {
            write_to_stdout(format!("\nError: Executing consumer group command failed due to {error}\n").as_bytes())
        }
        Err(error) => Err(error),
    }
}

impl ConsumerGroups {
    async fn list(&self, session: &Session) -> anyhow::Result<String> {
        let mut groups = list::all(session).await?;
        groups.sort_by(|one, other| one.group.cmp(&other.group));
        let (has_type, has_state) = (self.group_type.is_some(), self.state.is_some());
        if !has_type && !has_state {
            return Ok(groups.iter().map(|group| format!("{}\n", group.group)).collect());
        }
        groups.retain(|group| is_chosen(&self.state, &group.state) && is_chosen(&self.group_type, &group.group_type));
        let heading = [Some(("GROUP", 25)), has_type.then_some(("TYPE", 20)), has_state.then_some(("STATE", 20))];
        let mut table = Columns::new(&heading.into_iter().flatten().collect::<Vec<_>>());
        for list::Summary { group, state, mut group_type, .. } in groups {
            group_type.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
            table.row([Some(group), has_type.then_some(group_type), has_state.then_some(state)].into_iter().flatten());
        }
        Ok(table.to_string())
    }

    /// The groups that the options name. Errors: one of them does not exist.
    async fn groups(&self, session: &Session) -> anyhow::Result<Vec<String>> {
        if !self.all_groups {
            return Ok(self.group.clone());
        }
        let mut groups: Vec<String> = list::all(session).await?.into_iter().map(|group| group.group).collect();
        groups.sort_unstable();
        Ok(groups)
    }

    async fn describe(&self, session: &Session) -> anyhow::Result<String> {
        let existing = list::all(session).await?;
        let mut output = String::new();
        for group in self.groups(session).await? {
            if !existing.iter().any(|existing| existing.group == group) {
                return Err(Refused::new(ErrorCode::GroupIdNotFound, format!("Group {group} not found.")).into());
            }
            let members = Members::of(session, &group).await?;
            if members.members.is_empty() {
                tell(format_args!("\nConsumer group '{group}' has no active members."));
            }
            let table = match (&self.state, self.members) {
                (Some(_), _) => state_table(&group, &members, &coordinator(session, &group).await?),
                (None, true) => members_table(&group, &members, self.verbose),
                (None, false) => offsets_table(session, &group, &members).await?,
            };
            output += &format!("\n{table}");
        }
        Ok(output)
    }

    async fn delete(&self, session: &Session) -> anyhow::Result<String> {
        let (mut deleted, mut failed) = (Vec::new(), String::new());
        for group in self.groups(session).await? {
            match delete_group(session, &group).await? {
                None => deleted.push(format!("'{group}'")),
                Some(refusal) => {
                    let refused = Refused::of(&refusal);
                    failed += &format!("* Group '{group}' could not be deleted due to: {refused}\n");
                }
            }
        }
        let deleted = deleted.join(", ");
        Ok(match (failed.is_empty(), deleted.is_empty()) {
            (true, _) => format!("Deletion of requested consumer groups ({deleted}) was successful.\n"),
            (false, true) => format!("\nError: Deletion of some consumer groups failed:\n{failed}"),
            (false, false) => format!(
                "\nError: Deletion of some consumer groups failed:\n{failed}\n\
                 These consumer groups were deleted successfully: {deleted}\n"
            ),
        })
    }

    async fn delete_offsets(&self, session: &Session) -> anyhow::Result<String> {
        ensure!(!self.topic.is_empty(), "--delete-offsets needs --topic");
        let group = self.group.first().context("--delete-offsets needs --group")?;
        let committed = committed::all(session, group).await?;
        let is_chosen = |topic: &str, partition| self.topic.iter().any(|chosen| chosen.contains(topic, partition));
        let chosen: Vec<(String, i32)> =
            committed.into_keys().filter(|(topic, partition)| is_chosen(topic, *partition)).collect();
        session.retrying(async || delete_offsets(session, group, &chosen).await).await?;
        let mut table = Columns::new(&[("TOPIC", 15), ("PARTITION", 10), ("STATUS", 15)]);
        chosen.into_iter().for_each(|(topic, partition)| {
            table.row([topic, partition.to_string(), "Successful".to_owned()]);
        });
        Ok(format!("Request succeeded for deleting offsets from group {group}.\n\n{table}"))
    }
}

/// Returns true if `value` is among those of an option, or if the option has none.
fn is_chosen(option: &Option<Vec<String>>, value: &str) -> bool {
    let mut chosen = option.iter().flatten();
    chosen.clone().all(String::is_empty) || chosen.any(|chosen| chosen.eq_ignore_ascii_case(value))
}

/// The address and id of the broker that coordinates `group`.
async fn coordinator(session: &Session, group: &str) -> anyhow::Result<String> {
    let endpoint = session.coordinator_endpoint(group).await?;
    let metadata = session.cluster.metadata(Topics::None).await?;
    let address = endpoint.to_string();
    let found = metadata.brokers.iter().find(|broker| format!("{}:{}", broker.host.as_str(), broker.port) == address);
    Ok(format!("{address}  ({})", or_dash(found.map(|broker| broker.node_id.0))))
}

async fn offsets_table(session: &Session, group: &str, members: &Members) -> anyhow::Result<Columns> {
    let mut table = Columns::new(&[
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
    let committed = committed::all(session, group).await?;
    let ends = describe::ends(session, &describe::partitions(&members.members, &committed)).await?;
    for ((topic, partition), end) in ends {
        let reader = members.members.iter().find(|member| member.reads(&topic, partition));
        let committed = committed.get(&(topic.clone(), partition)).copied();
        table.row([
            group.to_owned(),
            topic,
            partition.to_string(),
            or_dash(committed),
            or_dash(end),
            or_dash(end.zip(committed).map(|(end, committed)| (end - committed).max(0))),
            or_dash(reader.map(|member| member.member_id.clone())),
            or_dash(reader.map(host)),
            or_dash(reader.map(|member| member.client_id.clone())),
        ]);
    }
    Ok(table)
}

fn members_table(group: &str, members: &Members, is_verbose: bool) -> Columns {
    let heading =
        [("GROUP", 15), ("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 15), ("#PARTITIONS", 15), ("ASSIGNMENT", 15)];
    let mut table = Columns::new(&heading[..if is_verbose { 6 } else { 5 }]);
    for member in &members.members {
        let of_topic = |(topic, partitions): (&String, &Vec<i32>)| {
            let partitions: Vec<String> = partitions.iter().map(i32::to_string).collect();
            format!("{topic}:{}", partitions.join(","))
        };
        let count: usize = member.partitions.values().map(Vec::len).sum();
        let assigned: Vec<String> = member.partitions.iter().map(of_topic).collect();
        let cells = [group.to_owned(), member.member_id.clone(), host(member), member.client_id.clone()];
        table.row(cells.into_iter().chain([count.to_string()]).chain(is_verbose.then(|| assigned.join(", "))));
    }
    table
}

fn state_table(group: &str, members: &Members, coordinator: &str) -> Columns {
    let heading =
        [("GROUP", 15), ("COORDINATOR (ID)", 25), ("ASSIGNMENT-STRATEGY", 20), ("STATE", 20), ("#MEMBERS", 0)];
    let mut table = Columns::new(&heading);
    let assignor = or_dash(Some(&members.protocol).filter(|assignor| !assignor.is_empty()));
    let count = members.members.len().to_string();
    table.row([group.to_owned(), coordinator.to_owned(), assignor, members.state.clone(), count]);
    table
}

/// The member's host as Java writes an address without a name.
fn host(member: &Member) -> String {
    format!("/{}", member.host)
}
