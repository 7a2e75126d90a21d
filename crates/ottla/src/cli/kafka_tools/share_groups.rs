//! `kafka-share-groups.sh`: lists, describes and deletes share groups, and resets their start offsets.

use anyhow::{Context as _, bail, ensure};
use ottla_admin::groups::{GroupListing, GroupType, Membership, ResetTarget, Selection};
use ottla_admin::offsets::OffsetSpec;
use ottla_admin::{Admin, Error};
use ottla_protocol::ErrorCode;

use super::consumer_groups::{Action, coordinator, delete_groups, is_chosen, member_cells};
use super::exception::ApiException;
use super::reset_offsets::datetime;
use super::server::Server;
use super::tell;
use crate::cli::group::describe::assignment;
use crate::cli::group::selection;
use crate::cli::terminal::output::write_to_stdout;
use crate::cli::terminal::table::{Table, or_dash};

/// List, describe, reset and delete share groups.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-share-groups", version, infer_long_args = true)]
#[command(mut_arg("list", |it| it.help("List the share groups")))]
#[command(mut_arg("describe", |it| it.help("Show the start offsets and lag of groups")))]
#[command(mut_arg("reset_offsets", |it| it.help("Reset the start offsets of an empty group")))]
#[command(mut_arg("delete_offsets", |it| it.help("Delete a group's progress in topics")))]
pub(super) struct ShareGroups {
    #[command(flatten)]
    action: Action,

    #[command(flatten)]
    server: Server,

    /// A group; may be repeated
    #[arg(long)]
    group: Vec<String>,

    /// All share groups
    #[arg(long, conflicts_with = "group")]
    all_groups: bool,

    /// A topic, or for a reset some of its partitions, as in orders:0,1; may be repeated
    #[arg(long, value_parser = selection::parse)]
    topic: Vec<Selection>,

    /// Reset all topics in which the group has begun
    #[arg(long, conflicts_with = "topic")]
    all_topics: bool,

    /// Reset to the first record
    #[arg(long, group = "target")]
    to_earliest: bool,

    /// Reset to the end
    #[arg(long, group = "target")]
    to_latest: bool,

    /// Reset to the first record since a time, as in 2030-01-31T10:00:00.000; UTC if it names no zone
    #[arg(long, group = "target")]
    to_datetime: Option<String>,

    /// Show what a reset would change
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,

    /// Carry the reset out
    #[arg(long)]
    execute: bool,

    /// Show members
    #[arg(long, conflicts_with_all = ["state", "offsets"])]
    members: bool,

    /// Show the state of groups, or list only groups in these states
    #[arg(long, value_name = "STATES", num_args = 0..=1, default_missing_value = "", value_delimiter = ',')]
    state: Option<Vec<String>>,

    /// Show start offsets and lag, which is the default
    #[arg(long, conflicts_with = "state")]
    offsets: bool,

    /// Show the leader epochs with the offsets
    #[arg(long, conflicts_with_all = ["members", "state"])]
    verbose: bool,

    /// Ignored
    #[arg(long, hide = true)]
    timeout: Option<u64>,
}

pub(super) fn run(tool: &ShareGroups) -> anyhow::Result<()> {
    let has_groups = !tool.group.is_empty() || tool.all_groups;
    ensure!(tool.action.list || has_groups, "this takes one of these options: --all-groups, --group");
    let output = tool.server.run(async |admin| match &tool.action {
        Action { list: true, .. } => tool.list(admin).await,
        Action { describe: true, .. } => tool.describe(admin).await,
        Action { reset_offsets: true, .. } => tool.reset_offsets(admin).await,
        Action { delete: true, .. } => tool.delete(admin).await,
        _ => tool.delete_offsets(admin).await,
    })?;
    write_to_stdout(output.as_bytes())
}

impl ShareGroups {
    async fn list(&self, admin: &Admin) -> anyhow::Result<String> {
        let groups = share_groups(admin).await?;
        if self.state.is_none() {
            return Ok(groups.iter().map(|group| format!("{}\n", group.group)).collect());
        }
        let mut table = Table::of_kafka(&[("GROUP", 15), ("STATE", 0)]);
        groups
            .into_iter()
            .filter(|it| is_chosen(&self.state, &it.state))
            .for_each(|it| table.row([it.group, it.state]));
        Ok(table.to_string())
    }

    async fn describe(&self, admin: &Admin) -> anyhow::Result<String> {
        let mut output = String::new();
        for group in self.groups(admin).await? {
            let membership = admin.group_membership(&group).await?;
            if membership.group_type != GroupType::Share {
                bail!(ApiException::new(ErrorCode::GroupIdNotFound, format!("Group {group} not found.")));
            }
            if membership.members.is_empty() && (self.members || self.state.is_some()) {
                tell(format_args!("\nShare group '{group}' has no active members."));
            }
            let table = match (&self.state, self.members) {
                (Some(_), _) => state_table(admin, &group, &membership).await?,
                (None, true) if membership.members.is_empty() => continue,
                (None, true) => members_table(&group, &membership),
                (None, false) => self.offsets_table(admin, &group).await?,
            };
            output += &format!("\n{table}");
        }
        Ok(output)
    }

    async fn offsets_table(&self, admin: &Admin, group: &str) -> anyhow::Result<Table> {
        let epoch = self.verbose.then_some(("LEADER-EPOCH", 13));
        let heading = [("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10)].into_iter().chain(epoch);
        let mut table = Table::of_kafka(&Vec::from_iter(heading.chain([("START-OFFSET", 13), ("LAG", 0)])));
        for offset in admin.share_offsets(group).await? {
            let cells = [group.to_owned(), offset.name.topic, offset.name.partition.to_string()].into_iter();
            let cells = cells.chain(self.verbose.then(|| or_dash(offset.leader_epoch)));
            table.row(cells.chain([or_dash(offset.start_offset), or_dash(offset.lag)]));
        }
        Ok(table)
    }

    async fn reset_offsets(&self, admin: &Admin) -> anyhow::Result<String> {
        let group = self.only_group("--reset-offsets")?;
        ensure!(self.execute || self.dry_run, "--reset-offsets takes one of these options: --dry-run, --execute");
        ensure!(
            self.all_topics || !self.topic.is_empty(),
            "--reset-offsets takes one of these options: --all-topics, --topic"
        );
        let position = match &self.to_datetime {
            Some(text) => OffsetSpec::Timestamp(datetime(text)?),
            None if self.to_earliest => OffsetSpec::Earliest,
            None if self.to_latest => OffsetSpec::Latest,
            None => bail!("--reset-offsets takes one of these options: --to-earliest, --to-latest, --to-datetime"),
        };
        ensure!(admin.group_membership(group).await?.members.is_empty(), "Share group '{group}' is not empty.");
        let plan = admin.plan_offset_reset(group, &self.topic, ResetTarget::To(position)).await?;
        if self.execute && !plan.changes.is_empty() {
            admin.alter_share_offsets(group, &plan.offsets()).await.map_err(ApiException::if_permanent)?;
        }
        let mut table = Table::of_kafka(&[("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10), ("NEW-OFFSET", 0)]);
        for (name, offset) in plan.offsets() {
            table.row([group.to_owned(), name.topic, name.partition.to_string(), offset.to_string()]);
        }
        Ok(format!("\n{table}"))
    }

    /// DeleteGroups would also delete a consumer group of the name.
    async fn delete(&self, admin: &Admin) -> anyhow::Result<String> {
        let existing = share_groups(admin).await?;
        let is_share_group = |group: &String| existing.iter().any(|listing| listing.group == *group);
        let (groups, others): (Vec<_>, Vec<_>) = self.groups(admin).await?.into_iter().partition(is_share_group);
        let refusal = |group: String| {
            let reason = format!("java.lang.IllegalArgumentException: Group '{group}' is not a share group.");
            (group, reason)
        };
        delete_groups(admin, "share", groups, others.into_iter().map(refusal).collect()).await
    }

    async fn delete_offsets(&self, admin: &Admin) -> anyhow::Result<String> {
        let group = self.only_group("--delete-offsets")?;
        ensure!(!self.topic.is_empty(), "--delete-offsets needs --topic");
        ensure!(
            self.topic.iter().all(|it| it.partitions.is_empty()),
            "--delete-offsets takes whole topics, without partitions"
        );
        let topics: Vec<String> = self.topic.iter().map(|selection| selection.topic.clone()).collect();
        let outcomes = match admin.delete_share_offsets(group, &topics).await {
            Err(Error::ActiveGroup(_)) => bail!("Share group '{group}' is not empty."),
            outcomes => outcomes?,
        };
        let mut table = Table::of_kafka(&[("TOPIC", 15), ("STATUS", 0)]);
        for (topic, rejection) in outcomes {
            let failure = rejection.map(|rejection| format!("Error: {}", ApiException::of(&rejection).message));
            table.row([topic, failure.unwrap_or_else(|| "Successful".to_owned())]);
        }
        Ok(format!("\n{table}"))
    }

    /// The groups that the options name.
    async fn groups(&self, admin: &Admin) -> anyhow::Result<Vec<String>> {
        if !self.all_groups {
            return Ok(self.group.clone());
        }
        Ok(share_groups(admin).await?.into_iter().map(|listing| listing.group).collect())
    }

    fn only_group(&self, action: &str) -> anyhow::Result<&str> {
        let group = self.group.first().filter(|_| self.group.len() == 1);
        Ok(group.with_context(|| format!("{action} takes one --group"))?)
    }
}

async fn share_groups(admin: &Admin) -> anyhow::Result<Vec<GroupListing>> {
    Ok(admin.list_groups().await?.into_iter().filter(GroupListing::is_share_group).collect())
}

fn members_table(group: &str, membership: &Membership) -> Table {
    let heading =
        [("GROUP", 15), ("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 15), ("#PARTITIONS", 12), ("ASSIGNMENT", 0)];
    let mut table = Table::of_kafka(&heading);
    for member in &membership.members {
        table.row(member_cells(group, member).chain([assignment(member).join(";")]));
    }
    table
}

async fn state_table(admin: &Admin, group: &str, membership: &Membership) -> anyhow::Result<Table> {
    let mut table = Table::of_kafka(&[("GROUP", 15), ("COORDINATOR (ID)", 25), ("STATE", 15), ("#MEMBERS", 0)]);
    let coordinator = coordinator(admin, group).await?;
    table.row([group.to_owned(), coordinator, membership.state.clone(), membership.members.len().to_string()]);
    Ok(table)
}
