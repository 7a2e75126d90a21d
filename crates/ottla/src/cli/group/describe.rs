//! `ottla group describe`.

use ottla_admin::groups::{GroupDescription, GroupType, Member};
use ottla_admin::text::{counted, list, span};

use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla group describe`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "COMMITTED is the next offset that the group reads, END the high watermark, and LAG their difference.
BEHIND is the age of the oldest unread record, and LATENCY the time from a record's timestamp to the commit that covered it.
LAG includes transaction markers and aborted records, and BEHIND does not: at 0s, all is read.
The lag of a partition without a committed offset is unknown, and is missing from the sum.
In a share group, all records before START are finished, and LAG counts the unfinished ones that are due.

Example:
    ottla group describe email-service billing-service"
)]
pub(super) struct Describe {
    /// The group ids
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(describe: &Describe) -> anyhow::Result<()> {
    describe.connect.run(async |admin| {
        let groups = admin.for_each(&describe.groups, async |group| admin.describe_group(group).await).await;
        for other in groups.iter().flatten().filter(|group| group.group_type == GroupType::Other) {
            note(format_args!(
                "group {} is not a classic, consumer, share or streams group, so its members are not shown",
                other.group
            ));
        }
        describe.output.show_each(groups, render)
    })
}

fn render(group: &GroupDescription) -> String {
    let kind = match group.group_type {
        GroupType::Share => "share group",
        GroupType::Streams => "streams group",
        GroupType::Classic | GroupType::Consumer | GroupType::Other => "group",
    };
    let mut text =
        format!("{kind} {}: {}, {}", group.group, group.state, counted(group.members.len(), "member", "members"));
    if !group.protocol.is_empty() {
        text += &format!(", assignor {}", group.protocol);
    }
    text += &group.lag.map_or_else(|| ", lag unknown\n".to_owned(), |lag| format!(", lag {lag}\n"));
    for warning in group.obstacle.iter().chain(&group.delay.retention_warning()) {
        text += &format!("warning: {warning}\n");
    }
    if !group.partitions.is_empty() {
        let table =
            if group.group_type == GroupType::Share { share_offsets_table(group) } else { offsets_table(group) };
        text += &format!("\n{table}");
    }
    if !group.members.is_empty() {
        text += &format!("\n{}", members_table(&group.members));
    }
    text
}

fn offsets_table(group: &GroupDescription) -> Table {
    let mut table =
        Table::new(["topic", "partition", "committed", "end", "lag", "client", "host", "behind", "latency"]);
    for partition in &group.partitions {
        let owner = partition.owner(&group.members);
        table.row([
            partition.name.topic.clone(),
            partition.name.partition.to_string(),
            or_dash(partition.committed_offset),
            or_dash(partition.end_offset),
            or_dash(partition.lag),
            or_dash(owner.map(|member| &member.client_id)),
            or_dash(owner.map(|member| &member.host)),
            or_dash(partition.delay.lag_seconds.map(compact_span)),
            or_dash(partition.delay.processing_latency_seconds.map(compact_span)),
        ]);
    }
    table
}

fn share_offsets_table(group: &GroupDescription) -> Table {
    let mut table = Table::new(["topic", "partition", "start", "end", "lag"]);
    for partition in &group.partitions {
        let [start, end, lag] = [partition.committed_offset, partition.end_offset, partition.lag].map(or_dash);
        table.row([partition.name.topic.clone(), partition.name.partition.to_string(), start, end, lag]);
    }
    table
}

/// A span as one word, so that scripts can split a row at spaces.
pub(in crate::cli) fn compact_span(seconds: f64) -> String {
    span(seconds).replace(' ', "")
}

fn members_table(members: &[Member]) -> Table {
    let mut table = Table::new(["member", "client", "host", "instance id", "partitions"]);
    for member in members {
        let instance = member.group_instance_id.clone().unwrap_or_default();
        let (id, client, host) = (member.member_id.clone(), member.client_id.clone(), member.host.clone());
        table.row([id, client, host, instance, assignment(member).join(" ")]);
    }
    table
}

/// The partitions of `member`, as `orders:0,1` for each topic.
pub(in crate::cli) fn assignment(member: &Member) -> Vec<String> {
    member.partitions.iter().map(|(topic, partitions)| format!("{topic}:{}", list(partitions))).collect()
}
