//! [`Elections`]: the changes of partitions that nobody asks for.
//!
//! Most leaders change with the decision that fences or unfences a broker. What is left needs time to pass: partitions without a sound
//! replica wait for one, leaderships return to the preferred replicas, and topics get the replicas for which brokers had not come yet.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Instant, PartitionIndex, TopicId};
use ottla_metadata::{AddMissingReplicas, ElectLeaders, ElectionReason, Image, Partition, RECORDS_PER_REQUEST_MAX};

/// The time that a partition without a leader waits for a sound replica from when another one could lead. Afterwards the best of those that
/// are there leads, if the topic's settings accept a loss.
const PATIENCE: Duration = Duration::from_secs(10);

/// The largest number of leaderships that return at once: clients have to find each new leader. Source: Kafka
/// `ReplicationControlManager.MAX_ELECTIONS_PER_IMBALANCE`.
const RETURNS_MAX: usize = 1000;
/// The time between two groups of leaderships that return.
const RETURNS_PAUSE: Duration = Duration::from_secs(1);

/// The partitions whose leaders the active controller has to look after.
#[derive(Debug)]
pub(crate) struct Elections {
    /// The image that `waiting` is taken from.
    image: Arc<Image>,
    waiting: BTreeMap<(TopicId, PartitionIndex), Waiting>,
    /// The time between two returns of leaderships to the preferred replicas; `None` if they stay where they are.
    balance_interval: Option<Duration>,
    balance_at: Instant,
}

/// A partition without a leader that has [candidates](Partition::candidates).
#[derive(Debug)]
struct Waiting {
    since: Instant,
    /// The time of the next election. Nothing may have changed by then, so that it fails as the one before.
    elect_at: Instant,
}

impl Elections {
    pub(crate) fn new(balance_interval: Option<Duration>) -> Elections {
        Elections { image: Arc::default(), waiting: BTreeMap::new(), balance_interval, balance_at: Instant::default() }
    }

    /// Forgets since when partitions have waited.
    pub(crate) fn begin(&mut self, now: Instant) {
        *self = Elections::new(self.balance_interval);
        self.balance_at = now + self.balance_interval.unwrap_or_default();
    }

    /// The request that gives topics the replicas that they miss, if the metadata has changed so that it can. To be called before
    /// [`Elections::due`].
    pub(crate) fn missing_replicas(&self, image: &Arc<Image>) -> Option<AddMissingReplicas> {
        (!Arc::ptr_eq(image, &self.image) && AddMissingReplicas::is_due(image)).then_some(AddMissingReplicas {})
    }

    /// The elections that are due.
    pub(crate) fn due(&mut self, image: &Arc<Image>, now: Instant) -> Vec<ElectLeaders> {
        self.take_changes(image, now);
        let election = |reason, partitions: Vec<_>| {
            (!partitions.is_empty()).then_some(ElectLeaders { reason, partitions: Some(partitions) })
        };
        let overdue = election(ElectionReason::Overdue, self.take_overdue(now));
        let preferred = election(ElectionReason::Preferred, self.take_imbalanced(image, now));
        overdue.into_iter().chain(preferred).collect()
    }

    fn take_changes(&mut self, image: &Arc<Image>, now: Instant) {
        let changes = image.changed_topics(&self.image);
        for topic in &changes.deleted {
            self.waiting.retain(|(topic_id, _), _| *topic_id != topic.topic_id);
        }
        for topic in changes.created.iter().chain(changes.changed.iter().map(|(_, newer)| newer)) {
            for (index, partition) in topic.indexed_partitions() {
                let key = (topic.topic_id, index);
                if partition.candidates.is_empty() {
                    self.waiting.remove(&key);
                } else {
                    let waiting = self.waiting.entry(key).or_insert(Waiting { since: now, elect_at: now });
                    // A replica may have returned that can lead now.
                    waiting.elect_at = waiting.since + PATIENCE;
                }
            }
        }
        self.image = image.clone();
    }

    fn take_overdue(&mut self, now: Instant) -> Vec<(TopicId, PartitionIndex)> {
        let overdue = self.waiting.iter_mut().filter(|(_, waiting)| waiting.elect_at <= now);
        let take = |(key, waiting): (&(TopicId, PartitionIndex), &mut Waiting)| {
            waiting.elect_at = now + PATIENCE;
            *key
        };
        overdue.take(RECORDS_PER_REQUEST_MAX).map(take).collect()
    }

    fn take_imbalanced(&mut self, image: &Image, now: Instant) -> Vec<(TopicId, PartitionIndex)> {
        let Some(interval) = self.balance_interval.filter(|_| self.balance_at <= now) else { return Vec::new() };
        let partitions =
            image.topics.iter().flat_map(|t| t.indexed_partitions().map(|(index, p)| (t.topic_id, index, p)));
        let imbalanced = partitions.filter(|(_, _, partition)| may_return(image, partition));
        let imbalanced: Vec<_> = imbalanced.map(|(topic_id, index, _)| (topic_id, index)).take(RETURNS_MAX).collect();
        self.balance_at = now + if imbalanced.len() < RETURNS_MAX { interval } else { RETURNS_PAUSE };
        imbalanced
    }
}

/// True if another replica leads than the preferred one, which is in sync and can take over.
fn may_return(image: &Image, partition: &Partition) -> bool {
    let (Some(preferred), Some(directory)) = (partition.replicas.first(), partition.directories.first()) else {
        return false;
    };
    let is_led_by_another = partition.leader.is_some_and(|leader| leader != *preferred);
    is_led_by_another && partition.isr.contains(preferred) && image.may_join(*preferred, *directory)
}

#[cfg(test)]
mod tests {
    use ottla_base::BrokerId;

    use super::*;
    use crate::testing::Metadata;

    const BALANCE_INTERVAL: Duration = Duration::from_secs(300);

    fn at(secs: u64) -> Instant {
        Instant(Duration::from_secs(secs))
    }

    fn begun(balance_interval: Option<Duration>) -> Elections {
        let mut elections = Elections::new(balance_interval);
        elections.begin(at(0));
        elections
    }

    fn reasons(due: &[ElectLeaders]) -> Vec<ElectionReason> {
        due.iter().map(|election| election.reason).collect()
    }

    #[test]
    fn a_partition_waits_ten_seconds_for_a_sound_replica_once_another_one_could_lead() {
        let (mut metadata, mut elections) = (Metadata::of(2), begun(None));
        metadata.create_on("t", &[1, 2]);
        metadata.create_on("led", &[2]);
        metadata.set_isr("t", &[1]);
        assert_eq!(elections.due(&metadata.image, at(1)), []);
        metadata.fence(1);
        assert_eq!(metadata.partition("t").leader, None);
        assert_eq!(elections.due(&metadata.image, at(50)), [], "nobody could lead");
        metadata.report(2, "t");
        for second in [100, 105, 109] {
            assert_eq!(elections.due(&metadata.image, at(second)), []);
        }
        let [ElectLeaders { reason: ElectionReason::Overdue, partitions: Some(partitions) }] =
            &elections.due(&metadata.image, at(110))[..]
        else {
            panic!("an election is due");
        };
        let topic_id = metadata.image.topics.by_name("t").expect("created").topic_id;
        assert_eq!(partitions[..], [(topic_id, PartitionIndex(0))]);
        assert_eq!(elections.due(&metadata.image, at(111)), [], "nobody has returned");
        assert_eq!(reasons(&elections.due(&metadata.image, at(120))), [ElectionReason::Overdue]);
        metadata.unfence(1);
        assert_eq!(elections.due(&metadata.image, at(200)), [], "it has a leader");
        assert!(elections.waiting.is_empty());
    }

    #[test]
    fn leaderships_return_to_replicas_that_are_in_sync_again() {
        for (interval, expected) in [(Some(BALANCE_INTERVAL), vec![ElectionReason::Preferred]), (None, vec![])] {
            let (mut metadata, mut elections) = (Metadata::of(2), begun(interval));
            metadata.create_on("t", &[1, 2]);
            metadata.create_on("behind", &[1, 2]);
            metadata.fence(1);
            assert_eq!(elections.due(&metadata.image, at(300)), [], "the preferred replica is fenced");
            metadata.unfence(1);
            metadata.set_isr("t", &[2, 1]);
            assert_eq!(elections.due(&metadata.image, at(599)), []);
            let due = elections.due(&metadata.image, at(600));
            assert_eq!(reasons(&due), expected);
            due.iter()
                .for_each(|election| assert!(metadata.submit(election).iter().all(|(_, _, result)| result.is_ok())));
            let leads = |topic| metadata.partition(topic).leader == Some(BrokerId(1));
            assert_eq!((leads("t"), leads("behind")), (interval.is_some(), false));
            assert_eq!(elections.due(&metadata.image, at(900)), []);
        }
    }
}
