//! The operator, who runs `ottla cluster describe` and does what its problems say, until there are none.

use std::time::Duration;

use ottla_admin::TopicPartition;
use ottla_admin::backup::BackupState;
use ottla_admin::cluster::{DiskUsage, Health, Problem};
use ottla_admin::elections::ElectionType;
use ottla_admin::strays::Adoption;
use ottla_admin::text::problems::describe;
use ottla_net::timer;
use ottla_storage::disk::remove_tree;

use super::workload::TRIMMED;
use super::{PATIENCE, SHORT_PATIENCE, Story, acls, damage, record, verdict};
use crate::storage::Ending;

const PAUSED: &str = "deletion is paused";

const TAKE_OVER: &str = "`ottla backup attach --take-over`";
const DELETE: &str = "`ottla topic delete-records ";
const RELEASE: &str = "`ottla backup release ";

const INTERVAL: Duration = Duration::from_millis(400);
const HEALTHY_WITHIN: Duration = Duration::from_secs(30);

/// The time that the operator lets the cluster heal by itself before a remedy that may lose records.
const LAST_RESORT_AFTER: Duration = Duration::from_secs(4);

/// Returns once the cluster is healthy. An ordinary incident must need no remedy.
pub(super) async fn restore_health(story: &mut Story) -> Result<(), String> {
    let begin = timer::now();
    let mut last_remedy = story.journal.elapsed();
    // No cluster can be healthy before its store is.
    let deadline = begin + story.cluster.world.store_hangs_for() + HEALTHY_WITHIN;
    loop {
        story.cluster.start_all().await?;
        let is_backed_up = has_point_since(story, last_remedy).await?;
        let client = story.cluster.client(PATIENCE);
        let state = match story.cluster.during(client.admin.health()).await? {
            Ok(mut health) => {
                // The skew is measured against the real clock.
                health.problems.retain(|problem| !matches!(problem, Problem::ClockSkew(_)));
                if let Some(position) = health.problems.iter().position(|it| is_false_alarm(story, it)) {
                    return Err(format!("a false alarm: {}", describe(health.problems.swap_remove(position))));
                }

                let is_quorum_whole = complete_quorum(story, &health).await?;
                if health.problems.is_empty() && is_quorum_whole && is_backed_up {
                    return Ok(());
                }
                let waited = story.journal.elapsed() - last_remedy;
                if story.cluster.may_fail && remedy(story, &health.problems, waited).await? {
                    last_remedy = story.journal.elapsed();
                } else if let Some(warning) = health.problems.iter().find_map(|it| late_report(story, it)) {
                    release(story, warning).await?;
                }
                let problems = health.problems.into_iter().map(describe);
                format!("{:?}, whole quorum: {is_quorum_whole}, new point: {is_backed_up}", Vec::from_iter(problems))
            }
            Err(error) => error.to_string(),
        };

        story.journal.trace(format_args!("the operator sees {state}"));
        if timer::now() > deadline {
            return Err(format!("the cluster does not become healthy: {state}"));
        }
        story.cluster.rest(INTERVAL).await?;
    }
}

/// True for a problem that ordinary life must not cause even for a moment. The others only have to end by themselves.
fn is_false_alarm(story: &Story, problem: &Problem) -> bool {
    let is_alarm = match problem {
        Problem::LostRecords { .. }
        | Problem::CorruptReplicas { .. }
        | Problem::SetAsideRecords(_)
        | Problem::OfflineLogDir(_) => true,
        // The backup warns in this way while its store is faulty.
        Problem::Misconfiguration { warning, .. } => story.cluster.world.store.is_none() || warning.contains(PAUSED),
        _ => false,
    };
    is_alarm && !story.cluster.may_fail
}

/// Returns false until a backup has a complete point from after `time`. Before that, it may still find a conflict or lost records.
async fn has_point_since(story: &mut Story, time: Duration) -> Result<bool, String> {
    let Some(store) = story.cluster.world.store.clone() else { return Ok(true) };
    let client = story.cluster.client(SHORT_PATIENCE);
    let status = story.cluster.during(client.admin.backup_status()).await?;
    let newest = status.ok().filter(|it| it.state == BackupState::Running).and_then(|it| it.newest_point);
    Ok(newest.is_some_and(|point| store.time_before(point.number) >= time))
}

/// The warning of a point that is kept for losses of earlier incidents. A backup only notices a hole when it rewrites those records.
fn late_report<'a>(story: &Story, problem: &'a Problem) -> Option<&'a str> {
    let Problem::Misconfiguration { warning, .. } = problem else { return None };
    let (partitions, _) = warning.split_once("the cluster has lost from ")?.1.split_once(':')?;
    partitions.split(", ").all(|it| story.acknowledged.contains(topic_of(it))).then_some(warning)
}

/// Restarts the broker that has other defaults, with a file that states those of the others.
async fn correct_settings(story: &mut Story) -> Result<(), String> {
    let Some((index, mut settings)) = story.correct_settings.take() else { return Ok(()) };
    settings.push("log.cleanup.policy=delete".to_owned());
    story.cluster.end([index], Ending::Stop).await;
    *story.cluster.world.nodes[index].settings_mut() = settings;
    story.cluster.start_all().await
}

/// Returns true if all controllers vote. After a recovery, the manual has the operator add them.
async fn complete_quorum(story: &mut Story, health: &Health) -> Result<bool, String> {
    let Some(quorum) = &health.quorum else { return Ok(false) };
    let mut ids = story.cluster.plan.controllers.clone().map(|index| index as i32 + 1);
    let Some(missing) = ids.find(|id| quorum.voters().all(|voter| voter.id != *id)) else {
        return Ok(quorum.controllers.iter().all(|it| it.voter || quorum.voters().all(|voter| voter.id != it.id)));
    };

    if story.cluster.is_recovered {
        let client = story.cluster.client(PATIENCE);
        let added = story.cluster.during(client.admin.add_voter(missing)).await?;
        story.journal.trace(format_args!("the operator adds voter {missing}: {added:?}"));
    }
    Ok(false)
}

/// Returns true if the operator has done something.
async fn remedy(story: &mut Story, problems: &[Problem], waited: Duration) -> Result<bool, String> {
    if delete_again(story).await? || adopt(story, problems).await? {
        return Ok(true);
    }

    let mut has_acted = false;
    for problem in problems {
        match problem {
            Problem::OfflineLogDir(disk) => story.cluster.end([disk.broker as usize - 1], Ending::Stop).await,
            Problem::SetAsideRecords(disk) if waited > INTERVAL => export_and_delete(story, disk)?,
            Problem::CorruptReplicas { broker, replicas, .. } if waited > LAST_RESORT_AFTER => {
                salvage(story, *broker as usize - 1, topic_of(&replicas[0].partition)).await?;
            }
            Problem::LostRecords { losses, .. } if waited > INTERVAL => {
                acknowledge(story, topic_of(&losses[0].partition), problems).await?;
            }
            Problem::OfflinePartitions { partitions, down, .. } if down.is_empty() && waited > LAST_RESORT_AFTER => {
                elect_uncleanly(story, partitions).await?;
            }
            Problem::Misconfiguration { warning, .. } if warning.contains(PAUSED) => {
                // The pause is there so that everything else can be put right first.
                if problems.len() > 1 {
                    continue;
                }
                resume_deletion(story).await?;
            }
            Problem::Misconfiguration { warning, .. } if warning.contains(TAKE_OVER) => {
                if !take_bucket_over(story).await? {
                    continue;
                }
            }
            Problem::Misconfiguration { warning, .. } if warning.contains(RELEASE) => {
                save_kept_point(story, warning);
                release(story, warning).await?;
            }
            Problem::Misconfiguration { warning, .. } if warning.contains(DELETE) && waited > LAST_RESORT_AFTER => {
                let words = Vec::from_iter(warning.rsplit(DELETE).take(1).flat_map(|it| it.split([' ', '`'])));
                delete_missing(story, words[0], words[4]).await?;
            }
            Problem::Misconfiguration { warning, .. } if warning.contains("default") => correct_settings(story).await?,
            _ => continue,
        }
        has_acted = true;
    }
    Ok(has_acted)
}

/// Deletes a topic that older metadata has brought back. Returns false if there is none.
async fn delete_again(story: &mut Story) -> Result<bool, String> {
    let mut deleted = story.ledger.topics.iter().filter(|(_, topic)| topic.is_deleted).map(|(name, _)| name.clone());
    let Some(name) = deleted.find(|name| story.cluster.partition(name).is_some()) else { return Ok(false) };
    if !story.may_pause {
        return Ok(false);
    }
    Ok(story.work(PATIENCE, async |clients| clients.delete(&name).await).await?.is_ok())
}

/// Adopts a topic of which brokers have replicas that the metadata has forgotten. Returns false if there is none.
async fn adopt(story: &mut Story, problems: &[Problem]) -> Result<bool, String> {
    let disks = problems.iter().filter_map(|problem| match problem {
        Problem::SetAsideRecords(disk) => Some(disk),
        _ => None,
    });
    let forgotten =
        disks.flat_map(|disk| disk.findings.strays.iter().filter(|it| it.is_forgotten).map(move |it| (disk, it)));
    let first =
        forgotten.min_by_key(|(_, stray)| !matches!(topic_of(&stray.name), "__consumer_offsets" | "__queue_state"));
    let Some((disk, stray)) = first else { return Ok(false) };
    let topic = topic_of(&stray.name);

    let client = story.cluster.client(PATIENCE);
    let adopted = story.cluster.during(client.admin.adopt_strays(&Adoption::of(topic))).await?;
    story.journal.trace(format_args!("the operator adopts {topic}: {adopted:?}"));

    // The partition has continued on another copy. Nothing is excused: it must have every record of this one.
    if adopted.is_ok_and(|outcome| outcome.partitions.is_empty() && !outcome.occupied_partitions.is_empty()) {
        let path = disk.path.join(&stray.name);
        damage::durably(&story.cluster.disk(disk.broker as usize - 1), |disk| remove_tree(disk, &path));
    }
    Ok(true)
}

/// Repeats the changes that the metadata may have lost, and resumes. The group has returned by then.
async fn resume_deletion(story: &mut Story) -> Result<(), String> {
    if !story.may_pause {
        return Err("deletion is paused, although the quorum has not gone back".to_owned());
    }
    story.check_state(verdict::Stage::Impaired).await?;
    story.work(PATIENCE, async |clients| acls::revoke(&clients.client, &clients.ledger.denied).await).await??;
    let retention_bytes = story.ledger.topic(TRIMMED).retention_bytes;
    story
        .work(PATIENCE, async |clients| clients.set_retention(retention_bytes).await.and(clients.commit().await))
        .await??;

    story.journal.trace(format_args!("the operator resumes deletion"));
    let client = story.cluster.client(PATIENCE);
    let resumed = story.cluster.during(client.admin.resume_deletion()).await?;
    resumed.map_err(|error| format!("deletion is not resumed: {error}"))
}

/// Returns false if another problem has to be solved first.
async fn take_bucket_over(story: &mut Story) -> Result<bool, String> {
    if !story.may_pause {
        return Err("the bucket is not the cluster's own, although the quorum has not gone back".to_owned());
    }
    let client = story.cluster.client(PATIENCE);
    let attached = story.cluster.during(client.admin.attach_backup(true)).await?;
    story.journal.trace(format_args!("the operator takes the bucket over: {attached:?}"));

    let rejection = attached.err().map(|error| error.to_string()).unwrap_or_default();
    let lacking =
        rejection.split_once("lacks evicted records of ").map(|(_, rest)| Vec::from_iter(rest.split([' ', ',', ':'])));
    match lacking.as_deref() {
        Some([partition, _, _, before, ..]) => delete_missing(story, topic_of(partition), before).await.map(|()| true),
        _ => Ok(rejection.is_empty()),
    }
}

/// Repeats a deletion that older metadata lacks, and the bucket never learnt of. Nothing is excused.
async fn delete_missing(story: &mut Story, topic: &str, before: &str) -> Result<(), String> {
    let before =
        before.parse().ok().filter(|_| story.may_pause).ok_or(format!("{topic} lacks records before {before}"))?;
    let offsets = [(0, before)].into();

    let client = story.cluster.client(PATIENCE);
    let deleted = story.cluster.during(client.admin.delete_records(topic, &offsets)).await?;
    story
        .journal
        .trace(format_args!("the operator deletes the records of {topic} before {before}: {:?}", deleted.err()));
    Ok(())
}

/// Like an export, the point that `warning` names saves the records that an accident took out of their partitions.
fn save_kept_point(story: &mut Story, warning: &str) {
    let in_bucket = verdict::evicted(&story.cluster);
    for topic in story.ledger.live_topics().into_iter().filter(|topic| warning.contains(&format!(" {topic}-0"))) {
        story.ledger.on_saved(&topic, &in_bucket);
    }
}

/// Releases the point that `warning` names.
async fn release(story: &mut Story, warning: &str) -> Result<(), String> {
    let point = warning.split_once(RELEASE).and_then(|(_, rest)| rest.trim_end_matches('`').parse().ok());
    let point = point.ok_or("a problem names no point")?;

    let client = story.cluster.client(PATIENCE);
    let released = story.cluster.during(client.admin.release_restore_point(point)).await?;
    story.journal.trace(format_args!("the operator releases point {point}: {released:?}"));
    Ok(())
}

/// The export saves the records that an accident took out of their partition. It excuses no others.
fn export_and_delete(story: &mut Story, usage: &DiskUsage) -> Result<(), String> {
    verdict::check_disks(&story.cluster, &mut story.ledger)?;
    let disk = story.cluster.disk(usage.broker as usize - 1);
    for stray in usage.findings.strays.iter().filter(|stray| stray.reason.is_some() && !stray.is_forgotten) {
        let path = usage.path.join(&stray.name);
        let exported = record::in_directory(&disk, &path);
        for topic in story.ledger.live_topics() {
            story.ledger.on_saved(&topic, &exported);
        }
        for offset in record::labels_in(&disk, &path).into_values() {
            story.ledger.reported.add(topic_of(&stray.name), offset..offset + 1);
        }
        damage::durably(&disk, |disk| remove_tree(disk, &path));
    }
    Ok(())
}

async fn salvage(story: &mut Story, index: usize, topic: &str) -> Result<(), String> {
    story.journal.trace(format_args!("the operator salvages {topic} on node {}", index + 1));
    story.cluster.end([index], Ending::Stop).await;
    story.cluster.world.nodes[index].salvage(topic).map_err(|error| format!("{topic} is not salvaged: {error:#}"))
}

/// Acknowledges all losses of `topic`. That excuses the offsets that `problems` name.
async fn acknowledge(story: &mut Story, topic: &str, problems: &[Problem]) -> Result<(), String> {
    for problem in problems {
        let Problem::LostRecords { losses, .. } = problem else { continue };
        for loss in losses.iter().filter(|loss| topic_of(&loss.partition) == topic) {
            story.ledger.reported.add(topic, loss.from..loss.to);
        }
    }
    story.acknowledged.insert(topic.to_owned());

    let client = story.cluster.client(PATIENCE);
    let outcome = story.cluster.during(client.admin.acknowledge_losses(&[TopicPartition::new(topic, 0)])).await?;
    story.journal.trace(format_args!("the operator acknowledges the losses of {topic}: {:?}", outcome.err()));
    Ok(())
}

async fn elect_uncleanly(story: &mut Story, partitions: &[TopicPartition]) -> Result<(), String> {
    for TopicPartition { topic, .. } in partitions {
        if story.cluster.shelved.is_empty() && !story.ledger.has_excuse(topic) {
            return Err(format!("{topic} has lost nothing, but needs an unclean election"));
        }

        // No node can know the offsets on a disk that is gone. The problem names the whole partition, and the operator gives it up.
        if story.given_up == Some(topic.as_str()) {
            story.ledger.reported.add(topic, 0..i64::MAX);
        }
    }
    story.elect(ElectionType::Unclean, Some(partitions)).await
}

/// The topic in the name of a partition or of its directory. No topic of this world has a hyphen.
fn topic_of(name: &str) -> &str {
    name.split_once('-').map_or(name, |(topic, _)| topic)
}
