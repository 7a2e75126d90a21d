//! The encoding of [`Record::Backup`](crate::Record::Backup) and [`LogStartRecord`]. **This shapes bytes on disk and between nodes.**

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

use super::codec::{DecodeError, Reader, Writer};
use crate::{Backup, LogStart, LogStartRecord, Restore, RestoreBroker, RestoreScope, RootId};

/// The tags of a restore's scope.
const CLUSTER: u8 = 0;
const TOPIC: u8 = 1;
const SHARING_TOPIC: u8 = 2;

pub(super) fn encode(backup: &Backup, w: &mut Writer<'_>) {
    w.option(backup.confirmed.as_ref(), encode_root);
    w.list(&backup.announced, encode_root);
    w.option(backup.newest_point_at.as_ref(), |w, time| w.signed(time.0));
    w.bool(backup.is_detached);
    w.option(backup.restore.as_ref(), encode_restore);
    w.list(&backup.restored, |w, id| w.uuid(*id));
}

pub(super) fn decode(r: &mut Reader<'_>) -> Result<Backup, DecodeError> {
    Ok(Backup {
        confirmed: r.option(decode_root)?,
        announced: r.list(decode_root)?,
        newest_point_at: r.option(Reader::signed)?.map(Timestamp),
        is_detached: r.bool()?,
        restore: r.option(decode_restore)?,
        restored: r.list(Reader::uuid)?,
    })
}

pub(super) fn encode_log_start(record: &LogStartRecord, w: &mut Writer<'_>) {
    w.uuid(record.topic_id.0);
    w.signed(record.partition.0.into());
    w.option(record.start.as_ref(), |w, start| {
        w.signed(start.offset.0);
        w.signed(start.leader_epoch.0.into());
    });
}

pub(super) fn decode_log_start(r: &mut Reader<'_>) -> Result<LogStartRecord, DecodeError> {
    Ok(LogStartRecord {
        topic_id: TopicId(r.uuid()?),
        partition: PartitionIndex(r.signed()?),
        start: r.option(|r| Ok(LogStart { offset: Offset(r.signed()?), leader_epoch: LeaderEpoch(r.signed()?) }))?,
    })
}

fn encode_root(w: &mut Writer<'_>, root: &RootId) {
    w.unsigned(root.number);
    w.uuid(root.id);
}

fn decode_root(r: &mut Reader<'_>) -> Result<RootId, DecodeError> {
    Ok(RootId { number: r.unsigned()?, id: r.uuid()? })
}

fn encode_restore(w: &mut Writer<'_>, restore: &Restore) {
    w.uuid(restore.id);
    encode_root(w, &restore.root);
    w.signed(restore.began_at.0);
    match &restore.scope {
        RestoreScope::Cluster { is_drill, audit_topic } => {
            w.unsigned(CLUSTER.into());
            w.bool(*is_drill);
            w.option(audit_topic.as_ref(), |w, name| w.string(name.as_str()));
        }
        RestoreScope::Topic { source, name } => {
            w.unsigned(if restore.shares_chunks { SHARING_TOPIC } else { TOPIC }.into());
            w.uuid(source.0);
            w.string(name.as_str());
        }
    }
    w.list(&restore.skipped, |w, id| w.uuid(*id));
    w.list(&restore.brokers, |w, broker| {
        w.broker(&broker.broker_id);
        w.option(broker.rack.as_ref(), |w, rack| w.string(rack));
        w.directories(&broker.directories);
    });
}

fn decode_restore(r: &mut Reader<'_>) -> Result<Restore, DecodeError> {
    let id = r.uuid()?;
    let root = decode_root(r)?;
    let began_at = Timestamp(r.signed()?);
    let tag = r.byte()?;
    let scope = match tag {
        CLUSTER => RestoreScope::Cluster { is_drill: r.bool()?, audit_topic: r.option(Reader::topic_name)? },
        TOPIC | SHARING_TOPIC => RestoreScope::Topic { source: TopicId(r.uuid()?), name: r.topic_name()? },
        tag => return Err(DecodeError::UnknownTag { tag }),
    };

    Ok(Restore {
        id,
        root,
        began_at,
        scope,
        shares_chunks: tag == SHARING_TOPIC,
        skipped: r.list(Reader::uuid)?,
        brokers: r.list(|r| {
            Ok(RestoreBroker { broker_id: r.broker()?, rack: r.option(Reader::string)?, directories: r.directories()? })
        })?,
    })
}
