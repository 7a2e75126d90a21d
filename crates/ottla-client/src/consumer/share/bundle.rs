//! [`Bundle`]: the acknowledgements that share one request to a leader, each with the caller that waits for it.

use std::collections::BTreeMap;

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{ShareAcknowledgeResponse, ShareFetchResponse};
use tokio::sync::oneshot;

use super::acknowledge::Acknowledgement;
use super::session::Fetch;
use super::{AcknowledgeType, PartitionId};
use crate::{Rejection, Result};

/// The most bytes of notes in a request, which then stays far below any broker's limit.
const NOTES_BYTES_MAX: usize = 512 << 10;

/// An acknowledgement, and the way back to its caller.
pub(super) type Entry = (Acknowledgement, oneshot::Sender<Result<()>>);

/// The outcome for each partition of a request, or the failure of the whole request.
pub(super) type Outcomes = Result<BTreeMap<PartitionId, Result<(), Rejection>>, Rejection>;

/// Acknowledgements by partition and offset.
#[derive(Debug, Default)]
pub(super) struct Bundle(Vec<Entry>);

impl Bundle {
    /// Packs `entries` into as few bundles as their notes allow.
    pub(super) fn pack(mut entries: Vec<Entry>) -> Vec<Bundle> {
        entries.sort_by_key(|(it, _)| (it.partition, *it.offsets.start()));
        let mut bundles: Vec<Bundle> = Vec::new();
        let mut bytes = 0;
        for entry in entries {
            let size: usize = entry.0.tagged_fields.values().map(|field| field.len()).sum();
            match bundles.last_mut() {
                Some(last) if bytes + size <= NOTES_BYTES_MAX => last.0.push(entry),
                _ => {
                    bundles.push(Bundle(vec![entry]));
                    bytes = 0;
                }
            }
            bytes += size;
        }
        bundles
    }

    /// Returns true if `fetch` can carry the bundle. A renewal needs a request that fetches nothing, and a fetch
    /// adds every partition that it names to the session.
    pub(super) fn fits(&self, fetch: &Fetch) -> bool {
        let fits =
            |(it, _): &Entry| it.code != AcknowledgeType::Renew.code() && fetch.partitions.contains(&it.partition);
        fetch.is_carrier && self.0.iter().all(fits)
    }

    /// The batches to send, in which equal neighbours are joined. Acknowledgements whose callers are gone are dropped.
    pub(super) fn batches(&mut self) -> Vec<Acknowledgement> {
        self.0.retain(|(_, reply)| !reply.is_closed());
        let mut batches: Vec<Acknowledgement> = Vec::new();
        for (next, _) in &self.0 {
            match batches.last_mut() {
                Some(last) if continues(last, next) => last.offsets = *last.offsets.start()..=*next.offsets.end(),
                _ => batches.push(next.clone()),
            }
        }
        batches
    }

    /// Tells the callers their outcomes, and returns the acknowledgements to send again, in two halves. Those of a
    /// partition fail together, so one lost lock would otherwise fail the records that the consumer does hold.
    pub(super) fn settle(self, outcomes: &Outcomes) -> [Bundle; 2] {
        let is_single = self.0.len() == 1;
        let mut undecided = Vec::new();
        for (acknowledgement, reply) in self.0 {
            let outcome = outcomes.as_ref().map_err(Rejection::clone).and_then(|all| {
                all.get(&acknowledgement.partition)
                    .cloned()
                    .unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into()))
            });
            match outcome.as_ref().err().and_then(Rejection::code) {
                Some(ErrorCode::InvalidRecordState | ErrorCode::InvalidRequest) if !is_single => {
                    undecided.push((acknowledgement, reply));
                }
                _ => drop(reply.send(outcome.map_err(Into::into))),
            }
        }
        let second = undecided.split_off(undecided.len() / 2);
        [Bundle(undecided), Bundle(second)]
    }
}

/// The outcome for each partition of a ShareAcknowledge.
pub(super) fn acknowledged(response: &ShareAcknowledgeResponse) -> BTreeMap<PartitionId, Result<(), Rejection>> {
    let mut outcomes = BTreeMap::new();
    for topic in &response.responses {
        for data in &topic.partitions {
            let outcome = Rejection::check(data.error_code, data.error_message.as_ref());
            outcomes.insert((topic.topic_id, data.partition_index), outcome);
        }
    }
    outcomes
}

/// The outcome of the acknowledgements for each partition of a ShareFetch.
pub(super) fn carried(response: &ShareFetchResponse) -> BTreeMap<PartitionId, Result<(), Rejection>> {
    let mut outcomes = BTreeMap::new();
    for topic in &response.responses {
        for data in &topic.partitions {
            let outcome = Rejection::check(data.acknowledge_error_code, data.acknowledge_error_message.as_ref());
            outcomes.insert((topic.topic_id, data.partition_index), outcome);
        }
    }
    outcomes
}

fn continues(last: &Acknowledgement, next: &Acknowledgement) -> bool {
    (last.partition, last.code, &last.tagged_fields) == (next.partition, next.code, &next.tagged_fields)
        && last.offsets.end().checked_add(1) == Some(*next.offsets.start())
}

#[cfg(test)]
mod tests {
    use ottla_protocol::job::{AckNote, NOTE_BYTES_MAX};
    use ottla_protocol::messages::Uuid;

    use super::*;

    const PARTITION: PartitionId = (Uuid::nil(), 0);

    /// Packs acknowledgements, each given by its offset, its code and the text of its note.
    fn pack(all: &[(i64, i8, &str)]) -> (Vec<Bundle>, Vec<oneshot::Receiver<Result<()>>>) {
        let entry = |&(offset, code, text): &(i64, i8, &str)| {
            let mut acknowledgement = Acknowledgement::new(PARTITION, offset..=offset, code);
            let note = AckNote { text: (!text.is_empty()).then(|| text.to_owned()), ..AckNote::default() };
            note.add_to(&mut acknowledgement.tagged_fields);
            let (reply, outcome) = oneshot::channel();
            ((acknowledgement, reply), outcome)
        };
        let (entries, outcomes) = all.iter().map(entry).unzip();
        (Bundle::pack(entries), outcomes)
    }

    #[test]
    fn neighbours_of_one_type_and_note_are_one_batch() {
        let all = [(4, 1, ""), (3, 1, ""), (5, 4, ""), (6, 1, ""), (8, 1, ""), (9, 1, "a"), (10, 1, "a"), (11, 1, "b")];
        let (mut bundles, _callers) = pack(&all);
        let batches = Vec::from_iter(bundles[0].batches().into_iter().map(|it| it.offsets));
        assert_eq!(batches, [3..=4, 5..=5, 6..=6, 8..=8, 9..=10, 11..=11]);
    }

    #[test]
    fn long_notes_are_spread_over_requests() {
        let text = "x".repeat(NOTE_BYTES_MAX);
        let (bundles, _callers) = pack(&Vec::from_iter((0..300).map(|offset| (offset, 1, text.as_str()))));
        assert_eq!(Vec::from_iter(bundles.iter().map(|it| it.0.len())), [127, 127, 46]);
    }

    #[test]
    fn a_fetch_carries_no_renewal_and_nothing_for_other_partitions() {
        let fits = |code, partition, is_carrier| {
            let fetch = Fetch { partitions: [(Uuid::nil(), partition)].into(), is_carrier, ..Fetch::default() };
            pack(&[(0, 1, ""), (1, code, "")]).0[0].fits(&fetch)
        };
        assert!(fits(2, 0, true));
        assert_eq!([fits(4, 0, true), fits(2, 1, true), fits(2, 0, false)], [false; 3]);
    }

    #[test]
    fn a_lost_lock_fails_only_its_own_record() {
        let (mut bundles, mut callers) = pack(&[(0, 1, ""), (1, 1, "")]);
        let lost = Ok([(PARTITION, Err(ErrorCode::InvalidRecordState.into()))].into());
        let [first, second] = bundles.remove(0).settle(&lost);
        first.settle(&lost);
        second.settle(&Ok([(PARTITION, Ok(()))].into()));
        assert_eq!(Vec::from_iter(callers.iter_mut().map(|it| it.try_recv().unwrap().is_ok())), [false, true]);
    }
}
