//! Reads untracked letters, at the leader of their partition.

use std::collections::BTreeSet;
use std::str::FromStr;

use ottla_base::{LeaderEpoch, Offset, TopicId, queue_headers};
use ottla_protocol::ErrorCode;
use ottla_protocol::adoption::{AdoptionReply, Origin, Place, UntrackedLetter};
use ottla_records::{Record, batches};
use ottla_replica::{Isolation, Partition};

use crate::error::Failure;
use crate::queues::commands::high_watermark;
use crate::queues::dead_letters::{HEADER_PREFIX, REJECTED};

/// The offsets that one call searches, and the bytes of one read.
const STEP_OFFSETS: i64 = 256;
const READ_BYTES: usize = 1 << 20;

/// The letters of `group_id` among the last offsets before `end`, but for those in `place`. Blocks.
pub(super) fn read(
    partition: &Partition,
    group_id: &str,
    end: Offset,
    mut place: Place,
) -> Result<AdoptionReply, Failure> {
    let end = end.min(high_watermark(partition, partition.leader_epoch()?)?);
    let end_of_epoch = |epoch| partition.with_log(|log| log.end_offset_for_epoch(LeaderEpoch(epoch)));
    if let Some((_, epoch_end)) = place.leader_epoch.and_then(end_of_epoch) {
        place.next = place.next.min(epoch_end);
        place.singles.retain(|letter| *letter < epoch_end);
    }

    let first = place.next.max(partition.log_start_offset());
    let start = first.max(end + -STEP_OFFSETS);
    let mut letters = Vec::new();
    let mut next = start;
    while next < end {
        let (bytes, _) = partition.read_batches(next..end, READ_BYTES, Isolation::ReadUncommitted)?;
        next = end;
        for batch in batches(bytes) {
            let batch = batch.map_err(|_| ErrorCode::CorruptMessage)?;
            letters.extend(batch.records(usize::MAX).flatten().filter_map(|record| parse(&record, group_id)));
            next = batch.header().next_offset();
        }
    }
    letters.retain(|it| (start..end).contains(&it.letter) && !place.singles.contains(&it.letter));

    let start = if start > first { start } else { Offset::ZERO };
    Ok(AdoptionReply::Letters { start, letters: without_repeats(letters) })
}

/// A leader that crashes may write a letter twice. The last one counts.
fn without_repeats(mut letters: Vec<UntrackedLetter>) -> Vec<UntrackedLetter> {
    let mut seen = BTreeSet::new();
    letters.reverse();
    letters.retain(|letter| seen.insert(letter.origin.clone()));
    letters.reverse();
    letters
}

/// `None` if `record` is another group's letter, or none at all.
fn parse(record: &Record, group_id: &str) -> Option<UntrackedLetter> {
    fact::<String>(record, "group").filter(|group| group == group_id)?;
    let origin = Origin {
        topic: fact(record, "topic")?,
        topic_id: fact(record, "topic.id").map(TopicId),
        partition: fact(record, "partition")?,
        offset: fact(record, "offset").filter(|offset| (0..i64::MAX).contains(offset)).map(Offset)?,
        leader_epoch: fact(record, "leader.epoch").filter(|epoch| *epoch >= 0),
    };
    Some(UntrackedLetter {
        letter: record.offset,
        died_at: record.timestamp,
        origin,
        id: header(record, queue_headers::ID).map(<[u8]>::to_vec),
        attempts: fact(record, "delivery.count").unwrap_or(0),
        was_rejected: fact::<String>(record, "message").is_some_and(|message| message == REJECTED),
    })
}

/// The value of the broker's header `name`.
fn fact<T: FromStr>(record: &Record, name: &str) -> Option<T> {
    str::from_utf8(header(record, &format!("{HEADER_PREFIX}{name}"))?).ok()?.parse().ok()
}

/// The job's own headers come first, and may have the same names as the broker's.
fn header<'a>(record: &'a Record, name: &str) -> Option<&'a [u8]> {
    record.headers.iter().rfind(|header| header.key == name.as_bytes())?.value.as_deref()
}
