//! [`Incident`]: the events of ordinary life and the accidents, and the course of those that only end and start nodes.

use ottla_admin::elections::ElectionType;
use ottla_base::Entropy;

use super::ledger::Due;
use super::ordinary::{self, LostTime};
use super::plan::{KEEP_FOREVER, Plan};
use super::workload::KEPT;
use super::{FENCED_WITHIN, Story, damage, rollback};
use crate::storage::{Ending, pick};

/// Something that happens to a healthy cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Incident {
    Restart,
    PowerCut,
    /// A node starts with an empty disk.
    Replacement,
    /// A broker misses writes and changes.
    Absence,
    /// The power fails while a partition has a file system of its own.
    MountedPartition,
    /// The copy of a stopped node's log directories takes their place.
    CopiedDirectories,
    /// A replica is moved by hand to the other log directory of its stopped node.
    MovedPartition,
    /// Machines sleep, or are off for long.
    LostTime(LostTime),
    /// One, several or all controllers start from an older copy of their metadata.
    OlderControllers,
    /// All disks are restored from a backup, and the operator says so.
    Restore,
    /// The quorum is recovered from a controller that has missed changes.
    LaggingSurvivor,
    /// A single node loses its metadata.
    LostMetadata,
    /// A replica loses its oldest segments, just after others were deleted on purpose.
    LostHead,
    VanishedDirectory,
    /// A script removes a partition's directory or newest segments on every broker.
    LostEverywhere,
    /// The segments of another topic are copied over those of a replica.
    ForeignSegments,
    /// A log directory loses one or both copies of its manifest.
    LostManifest,
    /// A segment is removed while its node runs.
    UnlinkedSegment,
    /// A bit flips in an internal topic, or its directory vanishes.
    DamagedState,
    /// A broker starts with defaults that delete more than those of the others.
    OtherDefaults,
    /// The operator elects an outdated replica, and the others return after all.
    UncleanElection,
}

impl Incident {
    /// The incidents that are drawn. One that has many variants is listed twice.
    pub(super) const ALL: [Incident; 22] = [
        Incident::Restart,
        Incident::PowerCut,
        Incident::Replacement,
        Incident::Absence,
        Incident::MountedPartition,
        Incident::CopiedDirectories,
        Incident::CopiedDirectories,
        Incident::MovedPartition,
        Incident::LostTime(LostTime::SleepOfOne),
        Incident::LostTime(LostTime::SleepOfAll),
        Incident::LostTime(LostTime::Downtime),
        Incident::OlderControllers,
        Incident::OlderControllers,
        Incident::Restore,
        Incident::LaggingSurvivor,
        Incident::LostMetadata,
        Incident::LostHead,
        Incident::VanishedDirectory,
        Incident::UnlinkedSegment,
        Incident::DamagedState,
        Incident::OtherDefaults,
        Incident::UncleanElection,
    ];

    /// True if the cluster must get over it without an operator.
    pub(super) fn is_ordinary(self) -> bool {
        matches!(
            self,
            Incident::Restart
                | Incident::PowerCut
                | Incident::Replacement
                | Incident::Absence
                | Incident::MountedPartition
                | Incident::CopiedDirectories
                | Incident::MovedPartition
                | Incident::LostTime(_)
        )
    }

    pub(super) fn is_possible(self, plan: &Plan) -> bool {
        match self {
            Incident::Replacement | Incident::Absence | Incident::LostTime(LostTime::SleepOfOne) => plan.brokers > 1,
            Incident::MovedPartition => plan.has_two_log_directories,
            Incident::LaggingSurvivor => plan.controllers.len() > 1,
            Incident::UncleanElection => plan.has_separate_controllers(),
            Incident::LostMetadata => plan.brokers == 1,
            _ => true,
        }
    }

    /// The name under which a run counts it.
    pub(super) fn label(self) -> &'static str {
        match self {
            Incident::Restart
            | Incident::PowerCut
            | Incident::Replacement
            | Incident::Absence
            | Incident::MountedPartition => "ordinary incidents",
            Incident::CopiedDirectories | Incident::MovedPartition => "copies and moves by hand",
            Incident::LostTime(_) => "sleeps and downtimes",
            Incident::OlderControllers | Incident::Restore | Incident::LaggingSurvivor | Incident::LostMetadata => {
                "rollbacks of metadata"
            }
            Incident::LostHead
            | Incident::VanishedDirectory
            | Incident::LostEverywhere
            | Incident::LostManifest
            | Incident::UnlinkedSegment => "removals of files",
            Incident::ForeignSegments => "foreign segments",
            Incident::DamagedState => "damaged internal topics",
            Incident::OtherDefaults => "brokers with other defaults",
            Incident::UncleanElection => "unclean elections",
        }
    }

    /// Lets it happen. Nodes may be off afterwards.
    pub(super) async fn happen(self, story: &mut Story) -> Result<(), String> {
        match self {
            Incident::Restart => {
                story.end([story.draw_node()]).await;
                Ok(())
            }
            Incident::PowerCut => {
                story.cluster.end(story.cluster.plan.nodes(), Ending::PowerCut).await;
                Ok(())
            }
            Incident::Replacement => ordinary::replace_node(story).await,
            Incident::Absence => {
                story.end([story.draw_broker()]).await;
                story.cluster.rest(FENCED_WITHIN).await?;
                story.change().await?;
                story.try_write().await
            }
            Incident::MountedPartition => ordinary::mount_partition(story).await,
            Incident::CopiedDirectories => ordinary::replace_by_copy(story).await,
            Incident::MovedPartition => ordinary::move_by_hand(story).await,
            Incident::LostTime(how) => ordinary::lose_time(story, how).await,
            Incident::OlderControllers => rollback::restore_controllers(story).await,
            Incident::Restore => rollback::restore_all(story).await,
            Incident::LaggingSurvivor => rollback::recover_from_lagging_survivor(story).await,
            Incident::LostMetadata => rollback::lose_metadata(story).await,
            Incident::LostHead => damage::remove_oldest_segments(story).await,
            Incident::VanishedDirectory => damage::remove_directory(story).await,
            Incident::LostEverywhere => damage::remove_everywhere(story).await,
            Incident::LostManifest => damage::remove_manifest(story).await,
            Incident::UnlinkedSegment => damage::unlink_segment(story).await,
            Incident::ForeignSegments => damage::copy_foreign_segments(story).await,
            Incident::DamagedState => damage::damage_state(story).await,
            Incident::OtherDefaults => change_defaults(story).await,
            Incident::UncleanElection => elect_outdated_replica(story).await,
        }
    }
}

async fn change_defaults(story: &mut Story) -> Result<(), String> {
    let index = story.draw_replica(KEPT);
    story.end([index]).await;

    let settings = story.cluster.world.nodes[index].settings_mut();
    story.correct_settings = Some((index, settings.clone()));
    // A line that is added to the file of the only broker is the cluster's new policy.
    let is_added = story.cluster.plan.brokers > 1 && story.entropy.one_in(2);
    let added = is_added.then(|| pick(&story.entropy, &["log.retention.bytes=1", "log.cleanup.policy=compact"]));
    match added {
        Some(line) => settings.push(line.to_owned()),
        None => settings.retain(|line| line != KEEP_FOREVER),
    }
    story.journal.fault(format_args!("node {} has {}", index + 1, added.unwrap_or("the default retention")));
    Ok(())
}

async fn elect_outdated_replica(story: &mut Story) -> Result<(), String> {
    let outdated = story.draw_broker();
    story.cluster.end([outdated], Ending::Stop).await;
    let missed_from = story.journal.new_number();
    story.try_write().await?;

    story.end((0..story.cluster.plan.brokers).filter(|index| *index != outdated)).await;
    story.cluster.start([outdated]).await?;
    story.cluster.rest(FENCED_WITHIN).await?;

    story.journal.fault(format_args!("the operator elects node {} uncleanly", outdated + 1));
    story.ledger.lower_all(Due::Kept, |number| number > missed_from);
    story.ledger.forget_log_ends();
    story.elect(ElectionType::Unclean, None).await
}
