//! Compares the ledger with the disks, and with all that clients are served. An error is a violation.

use std::collections::BTreeMap;

use ottla_protocol::registry::{ErrorKind, SchemaId, SchemaKey};

use super::client::Client;
use super::cluster::Cluster;
use super::ledger::{Commit, Due, Ledger, OFFSETS, SCHEMAS, Topic};
use super::record::{self, Place, Records};
use crate::storage::files;

/// The time of a check, in the course of an incident.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// State may be unavailable, but not wrong.
    Impaired,
    /// The operator has seen and remedied all health problems.
    Remedied,
}

/// The records in the replicas and stray directories of all nodes.
pub(super) fn stored(cluster: &Cluster) -> Records {
    cluster.plan.nodes().flat_map(|index| record::on_disk(&cluster.disk(index))).collect()
}

/// The records that only the bucket has.
pub(super) fn evicted(cluster: &Cluster) -> Records {
    let on_disks = stored(cluster);
    cluster.world.objects().iter().flat_map(record::decode).filter(|(it, _)| !on_disks.contains_key(it)).collect()
}

/// Checks that no record has left its last disk and the bucket without permission, and that no leader epoch was used again.
pub(super) fn check_disks(cluster: &Cluster, ledger: &mut Ledger) -> Result<(), String> {
    let stored = Records::from_iter(stored(cluster).into_iter().chain(evicted(cluster)));
    let is_journaled =
        |number| cluster.plan.nodes().any(|it| record::in_journal(&cluster.disk(it)).contains_key(&number));
    let shelved: Records = cluster.shelved.iter().flat_map(|disk| record::on_disk(disk)).collect();

    for (name, topic) in &mut ledger.topics {
        for (number, sent) in &mut topic.records {
            if let Some(place) = stored.get(number) {
                sent.leader_epoch.get_or_insert(place.leader_epoch);
            } else if sent.due >= Due::Kept && shelved.contains_key(number) {
                sent.due = Due::Reported;
                topic.next_offset_min = 0;
            } else if sent.due >= Due::Kept && !is_journaled(*number) {
                return Err(format!("{name}: record {number} at {:?} has left its last disk", sent.offset));
            }
        }
        check_epochs(topic).map_err(|what| format!("{name}: {what}"))?;
    }

    note_internal_offsets(cluster, ledger);
    Ok(())
}

/// Notes the offsets of commits and schemas, which no response tells a client.
fn note_internal_offsets(cluster: &Cluster, ledger: &mut Ledger) {
    // Those in a write buffer are only in the journal.
    for (number, offset) in (0..cluster.plan.brokers).flat_map(|index| record::labels_in_journal(&cluster.disk(index)))
    {
        ledger.internal_offsets.entry(number).or_insert(offset);
    }

    for index in 0..cluster.plan.brokers {
        let disk = cluster.disk(index);
        let mut directories = record::partition_directories(&disk);
        directories.retain(|it| [OFFSETS, SCHEMAS].iter().any(|topic| files::name(it).starts_with(topic)));
        ledger.internal_offsets.extend(directories.iter().flat_map(|directory| record::labels_in(&disk, directory)));
    }
}

/// Checks that a topic that was deleted while all brokers ran has no files but those that wait for their removal.
pub(super) fn check_freed(cluster: &Cluster, topic: &str) -> Result<(), String> {
    for index in 0..cluster.plan.brokers {
        for directory in record::partition_directories(&cluster.disk(index)) {
            let name = files::name(&directory);
            if name.starts_with(&format!("{topic}-")) {
                return Err(format!("node {} keeps {name} of a deleted topic", index + 1));
            }
        }
    }
    Ok(())
}

/// Checks that no node has stayed on a fork of the metadata: at equal offsets, all know the same topics and epochs.
pub(super) fn check_metadata(cluster: &Cluster) -> Result<(), String> {
    let mut known = BTreeMap::new();
    for image in cluster.images() {
        let topics = Vec::from_iter(image.topics.iter().map(|topic| (topic.topic_id, topic.partitions.clone())));
        if known.insert(image.metadata_offset, topics.clone()).is_some_and(|other| other != topics) {
            return Err(format!("nodes have different metadata at {:?}", image.metadata_offset));
        }
    }
    Ok(())
}

/// Checks that each record is served at its offset, or that offset was reported if it may be missing. Returns the number served.
pub(super) async fn check_records(client: &mut Client, ledger: &mut Ledger) -> Result<usize, String> {
    let mut count = 0;
    for name in ledger.live_topics() {
        let served = client.read(&name).await.ok_or(format!("{name} cannot be read"))?;
        count += served.len();

        let reported = &ledger.reported;
        let records = &mut ledger.topics.get_mut(&name).expect("it is live").records;
        if let Some(number) = served.keys().find(|number| !records.contains_key(number)) {
            return Err(format!("{name} serves record {number} of another topic"));
        }
        for (number, sent) in records {
            let is_served = served.get(number).is_some_and(|place| Some(place.offset) == sent.offset);
            settle(&mut sent.due, is_served, reported.covers(&name, sent.offset)).map_err(|what| {
                format!("{name}: record {number} at {:?} {what}; reported: {:?}", sent.offset, reported.of(&name))
            })?;
        }
    }
    Ok(count)
}

/// Checks that no tiered topic passes records off as deleted that only the bucket has. Its consumers would skip them.
pub(super) async fn check_log_starts(client: &mut Client, ledger: &Ledger, evicted: &Records) -> Result<(), String> {
    for (name, topic) in &ledger.topics {
        let owed =
            topic.records.iter().filter(|(number, sent)| sent.due == Due::Served && evicted.contains_key(number));
        let Some(first) = owed.filter_map(|(_, sent)| sent.offset).min() else { continue };
        if let Some(start) = client.log_start_offset(name).await.filter(|start| *start > first) {
            return Err(format!("{name} starts at {start}, although nobody has deleted the evicted offset {first}"));
        }
    }
    Ok(())
}

/// Checks the group's committed offset, and the schema of each id.
pub(super) async fn check_state(client: &mut Client, ledger: &mut Ledger, stage: Stage) -> Result<(), String> {
    check_commit(client, ledger, stage).await?;
    check_schemas(client, ledger, stage).await
}

async fn check_commit(client: &mut Client, ledger: &mut Ledger, stage: Stage) -> Result<(), String> {
    let fetched = match client.committed().await {
        Some(mut offsets) => offsets.pop(),
        None if stage == Stage::Impaired => return Ok(()),
        None => return Err("the committed offset cannot be read".to_owned()),
    };
    let number_of = |(offset, metadata): (i64, String)| {
        let is_known = |number: &u64| ledger.commits.get(number).is_some_and(|commit| commit.offset == offset);
        let number = record::find_label(metadata.as_bytes()).filter(is_known);
        number.ok_or(format!("the group is at offset {offset}, which it has never committed as {metadata}"))
    };
    let committed = fetched.map(number_of).transpose()?;

    // The loss of a commit explains the absence of earlier ones, which compaction may have removed.
    let mut is_reported = false;
    for (number, Commit { due, .. }) in ledger.commits.iter_mut().rev() {
        is_reported |= ledger.reported.covers(OFFSETS, ledger.internal_offsets.get(number).copied());
        if stage == Stage::Remedied || *due == Due::Served {
            settle(due, committed >= Some(*number), is_reported)
                .map_err(|what| format!("commit {number} {what}: the group is at {committed:?}"))?;
        }
    }
    Ok(())
}

async fn check_schemas(client: &Client, ledger: &mut Ledger, stage: Stage) -> Result<(), String> {
    for (id, schema) in &mut ledger.schemas {
        let text = match client.admin.schema(SchemaKey::Id(SchemaId(*id))).await {
            Ok(found) => Some(found.schema.definition.text.clone()),
            Err(error) if error.kind == ErrorKind::SchemaNotFound => None,
            Err(_) if stage == Stage::Impaired => return Ok(()),
            Err(error) => return Err(format!("the schema with the id {id} cannot be read: {error}")),
        };
        if let Some(text) = text.as_ref().filter(|text| !text.contains(&record::label(schema.number))) {
            return Err(format!("the id {id} of schema {} now names {text}", schema.number));
        }

        if stage == Stage::Remedied || schema.due == Due::Served {
            let offset = ledger.internal_offsets.get(&schema.number).copied();
            settle(&mut schema.due, text.is_some(), ledger.reported.covers(SCHEMAS, offset))
                .map_err(|what| format!("the schema with the id {id} {what}"))?;
        }
    }
    Ok(())
}

/// Ends the excuse of an accident: whatever is still served is owed in full again.
fn settle(due: &mut Due, is_served: bool, is_reported: bool) -> Result<(), &'static str> {
    *due = match *due {
        Due::Nothing => Due::Nothing,
        _ if is_served => Due::Served,
        Due::Served => return Err("is not served"),
        Due::Reported | Due::Kept if is_reported => Due::Nothing,
        Due::Reported | Due::Kept => return Err("is missing, and no health problem has named its offset"),
    };
    Ok(())
}

/// Each acknowledged record must have a higher offset than the one before it, or else a new leader epoch.
fn check_epochs(topic: &Topic) -> Result<(), String> {
    let places =
        topic.records.values().filter_map(|it| Some(Place { leader_epoch: it.leader_epoch?, offset: it.offset? }));
    match Vec::from_iter(places).windows(2).find(|pair| pair[0] >= pair[1]) {
        Some(pair) => Err(format!("a leader epoch is issued twice: {:?} was written after {:?}", pair[1], pair[0])),
        None => Ok(()),
    }
}
