//! [`Overtaking`]: keeps an idempotent producer's batch from overtaking an earlier one that the producer has to send again.
//!
//! A log accepts any sequence from a producer that it does not know, because it may have forgotten it. If the producer's first batch meets
//! a passing error and its second does not, the first is then out of order for good (KAFKA-15591). The second was sent before the error had
//! arrived, so it is on the same connection. A connection therefore remembers its rejected batches for a while.
//!
//! Kafka 4.5 demands sequence 0 in an empty log instead. That leaves out all other logs, and is a fatal error for a librdkafka producer
//! whose topic was deleted and created again.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use ottla_base::{ProducerEpoch, ProducerId};
use ottla_broker::error::Failure;
use ottla_net::Session;
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::Uuid;
use ottla_protocol::messages::produce_request::PartitionProduceData;
use ottla_records::Header;
use ottla_replica::Partition;
use parking_lot::Mutex;

/// The most partitions for which one connection remembers a rejected batch.
const REJECTED_MAX: usize = 4096;

/// The time for which it does: the default `request.timeout.ms`. The retry may have gone to another leader.
const LIFETIME: Duration = Duration::from_secs(30);

/// The guard of one connection. It has no state until a batch is rejected.
pub(super) struct Overtaking(pub(super) Session);

/// A batch of a request, and the topic that the request names for it.
#[derive(Clone, Copy)]
pub(super) struct Sent<'a> {
    pub(super) topic: &'a str,
    /// Nil if the request names the topic by its name.
    pub(super) topic_id: Uuid,
    pub(super) batch: &'a PartitionProduceData,
}

/// One run of sequence numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Run {
    producer_id: ProducerId,
    producer_epoch: ProducerEpoch,
    /// A hash of the topic and the partition, which need not exist yet.
    partition: u64,
}

/// The lowest sequence of each run that its producer has to send again, with the time of the rejection.
#[derive(Default)]
struct Rejected {
    runs: BTreeMap<Run, (i32, Instant)>,
    swept_at: Option<Instant>,
}

impl Overtaking {
    /// Rejects `sent` if it would overtake a batch in `partition`. A log that knows the producer notices that itself.
    pub(super) fn check(&self, sent: Sent<'_>, partition: &Partition) -> Result<(), Failure> {
        let Some(rejected) = self.rejected() else { return Ok(()) };
        let Some((run, sequence)) = sent.place() else { return Ok(()) };
        let awaited = rejected.lock().awaited(run, timer::now());

        let is_unknown = || partition.with_log(|log| log.producer(run.producer_id).is_none());
        match awaited {
            Some(awaited) if sequence > awaited && is_unknown() => Err(Failure::new(
                ErrorCode::OutOfOrderSequenceNumber,
                format!(
                    "The batch with sequence {awaited} was rejected, and must be written before sequence {sequence}"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Notes that `sent` is in its log.
    pub(super) fn on_appended(&self, sent: Sent<'_>) {
        if let Some(rejected) = self.rejected()
            && let Some((run, _)) = sent.place()
        {
            rejected.lock().runs.remove(&run);
        }
    }

    /// Notes that `sent` has failed with `code`.
    pub(super) fn on_rejected(&self, sent: Sent<'_>, code: ErrorCode) {
        // Java's producer splits a batch that is too large, and sends the parts with its sequence.
        let is_sent_again = code.is_retriable() || code == ErrorCode::MessageTooLarge;
        let Some((run, sequence)) = sent.place().filter(|_| is_sent_again) else { return };

        self.0.begin(Mutex::new(Rejected::default()));
        if let Some(rejected) = self.0.get::<Mutex<Rejected>>() {
            rejected.lock().insert(run, sequence, timer::now());
        }
    }

    /// `None` while the connection remembers no batch.
    fn rejected(&self) -> Option<&Mutex<Rejected>> {
        self.0.get::<Mutex<Rejected>>().filter(|rejected| !rejected.lock().runs.is_empty())
    }
}

impl Sent<'_> {
    /// The batch's run and its first sequence; `None` unless it is an idempotent producer's.
    fn place(self) -> Option<(Run, i32)> {
        let header = Header::read(self.batch.records.as_ref()?).ok()?;
        let Header { producer_id, producer_epoch, base_sequence, .. } = header;
        if producer_id == ProducerId::NONE || base_sequence < 0 {
            return None;
        }

        // The name that belongs to an id is known only once the topic exists.
        let mut hasher = DefaultHasher::new();
        (self.topic_id, self.topic_id.is_nil().then_some(self.topic), self.batch.index).hash(&mut hasher);
        Some((Run { producer_id, producer_epoch, partition: hasher.finish() }, base_sequence))
    }
}

impl Rejected {
    fn insert(&mut self, run: Run, sequence: i32, now: Instant) {
        let is_kept = match self.awaited(run, now) {
            Some(awaited) => sequence <= awaited,
            None => self.runs.len() < REJECTED_MAX,
        };
        if is_kept {
            self.runs.insert(run, (sequence, now));
        }
    }

    /// The sequence with which `run` must continue, if any.
    fn awaited(&mut self, run: Run, now: Instant) -> Option<i32> {
        let is_recent = |time: Instant| now < time + LIFETIME;
        if !self.swept_at.is_some_and(is_recent) {
            self.runs.retain(|_, (_, rejected_at)| is_recent(*rejected_at));
            self.swept_at = Some(now);
        }
        self.runs.get(&run).filter(|(_, rejected_at)| is_recent(*rejected_at)).map(|(sequence, _)| *sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(partition: u64) -> Run {
        Run { producer_id: ProducerId(7), producer_epoch: ProducerEpoch(0), partition }
    }

    #[test]
    fn the_lowest_rejected_sequence_is_awaited_for_a_while() {
        let (mut rejected, now) = (Rejected::default(), timer::now());
        for sequence in [5, 3, 9] {
            rejected.insert(run(0), sequence, now);
        }
        assert_eq!([0, 1].map(|partition| rejected.awaited(run(partition), now)), [Some(3), None]);
        assert_eq!(rejected.awaited(run(0), now + LIFETIME), None);
    }

    #[test]
    fn a_connection_remembers_a_bounded_number_of_batches() {
        let (mut rejected, now) = (Rejected::default(), timer::now());
        (0..2 * REJECTED_MAX as u64).for_each(|partition| rejected.insert(run(partition), 0, now));
        assert_eq!(rejected.runs.len(), REJECTED_MAX);

        rejected.insert(run(u64::MAX), 0, now + LIFETIME);
        assert_eq!(rejected.runs.len(), 1);
    }
}
