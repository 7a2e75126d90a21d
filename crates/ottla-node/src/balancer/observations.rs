//! [`Observations`]: what no single image tells. Every broker keeps them, so that it can take over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::text::{list, span};
use ottla_base::{BrokerEpoch, BrokerId, PartitionIndex, TopicId};
use ottla_metadata::{BalanceAction, Image, Partition};
use ottla_net::timer::Instant;
use ottla_settings::BrokerSettings;

/// The intervals for which balancing rests after the reassignment of somebody else, who may have further ones in mind.
const YIELDED_INTERVALS: u32 = 10;

const RELIEF_DELAY_MAX: Duration = Duration::from_secs(600);

pub(super) struct Observations {
    image: Arc<Image>,
    /// The brokers that have replicas and do not run.
    down: BTreeMap<BrokerId, Absence>,
    /// The targets that this broker has given partitions since `image`.
    own_targets: BTreeMap<(TopicId, PartitionIndex), Vec<BrokerId>>,
    /// True if this broker has changed its moves since `image`, in ways that only the controller knows.
    has_changed_moves: bool,
    /// The broker that was gone when the moves in progress were planned.
    pub(super) planned_without: Option<i32>,
    /// The time for which the moves in progress leave their files on a disk that they relieve.
    pub(super) relief_delay: Option<Duration>,
    /// The time until which a relieved disk still looks full.
    relieved_at: Option<Instant>,
    /// The last sign of the reassignment of somebody else.
    yielded_at: Option<Instant>,
}

struct Absence {
    since: Instant,
    /// Another one shows that the broker has been back. `None` if it is not registered.
    broker_epoch: Option<BrokerEpoch>,
}

impl Observations {
    pub(super) fn new(image: Arc<Image>) -> Observations {
        Observations {
            image,
            down: BTreeMap::new(),
            own_targets: BTreeMap::new(),
            has_changed_moves: false,
            planned_without: None,
            relief_delay: None,
            relieved_at: None,
            yielded_at: None,
        }
    }

    pub(super) fn on_image(&mut self, image: &Arc<Image>, now: Instant) {
        if image.count_reassignments() > image.balancing_moves().count()
            || (!self.has_changed_moves && self.has_foreign_targets(image))
        {
            self.yielded_at = Some(now);
        }
        if image.balancing_moves().next().is_none()
            && let Some(delay) = self.relief_delay.take()
        {
            self.relieved_at = Some(now + delay.min(RELIEF_DELAY_MAX));
        }
        self.own_targets.clear();
        self.has_changed_moves = false;
        self.image = image.clone();

        let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
        let mut down = BTreeSet::from_iter(partitions.flat_map(|partition| &partition.replicas).copied());
        down.retain(|id| image.brokers.get(*id).is_none_or(|broker| broker.fenced || broker.shutting_down));

        self.planned_without = self.planned_without.filter(|id| down.contains(&BrokerId(*id)));

        let epoch_of = |id| image.brokers.get(id).map(|broker| broker.broker_epoch);
        self.down.retain(|id, absence| down.contains(id) && epoch_of(*id) <= absence.broker_epoch);
        for id in down {
            self.down.entry(id).or_insert(Absence { since: now, broker_epoch: epoch_of(id) });
        }
    }

    pub(super) fn on_own_action(&mut self, action: &BalanceAction) {
        match action {
            BalanceAction::Start(moves) => {
                self.own_targets.extend(moves.iter().map(|it| ((it.topic_id, it.partition), it.replicas.clone())));
            }
            BalanceAction::Replace(gone) => (self.has_changed_moves, self.planned_without) = (true, Some(gone.0)),
            BalanceAction::Cancel => self.has_changed_moves = true,
            BalanceAction::Report => {}
        }
    }

    /// The end of a sentence about balancing, if it must not start a move now.
    pub(super) fn reason_to_rest(&self, settings: &BrokerSettings, now: Instant) -> Option<String> {
        let down = list(&Vec::from_iter(self.down.keys().map(|id| id.0)));
        if self.are_several_down() {
            return Some(format!("rests while several brokers are down ({down})"));
        }
        if !self.down.is_empty() && self.gone(settings, now).is_none() {
            let timeout = settings.replication.auto_balance_broker_timeout;
            let sequel =
                timeout.map(|it| format!(", and restores its replicas on others after {}", span(it.as_secs_f64())));
            return Some(format!("waits for broker {down}{}", sequel.unwrap_or_default()));
        }

        if self.down.is_empty()
            && self.relieved_at.is_some_and(|at| now < at + settings.replication.auto_balance_interval)
        {
            return Some("waits for the files of moved replicas to be deleted (file.delete.delay.ms)".to_owned());
        }

        let mut partitions =
            self.image.topics.iter().flat_map(|it| it.indexed_partitions().map(move |of| (&it.name, of)));
        let is_stuck = |partition: &Partition| {
            partition.is_moving() && partition.target_replicas().iter().any(|id| self.down.contains_key(id))
        };
        if let Some((topic, (index, _))) = partitions.find(|(_, (_, partition))| is_stuck(partition)) {
            return Some(format!(
                "cannot restore the replicas of broker {down}, because the reassignment of {topic}-{index} waits for that broker: \
                 run `ottla partition reassign --cancel`"
            ));
        }

        let pause = settings.replication.auto_balance_interval * YIELDED_INTERVALS;
        let yields = self.yielded_at.is_some_and(|at| now < at + pause);
        yields.then(|| {
            format!(
                "rests during other reassignments and cancellations, and for {} afterwards",
                span(pause.as_secs_f64())
            )
        })
    }

    pub(super) fn are_several_down(&self) -> bool {
        self.down.len() > 1
    }

    /// The broker that has been down for longer than a restart takes.
    pub(super) fn gone(&self, settings: &BrokerSettings, now: Instant) -> Option<i32> {
        let timeout = settings.replication.auto_balance_broker_timeout?;
        self.down.iter().find(|(_, absence)| now - absence.since >= timeout).map(|(id, _)| id.0)
    }

    /// A short reassignment may begin and end between two looks.
    fn has_foreign_targets(&self, image: &Image) -> bool {
        image.changed_topics(&self.image).changed.iter().any(|(older, topic)| {
            older.indexed_partitions().zip(&topic.partitions).any(|((index, before), partition)| {
                let own = self.own_targets.get(&(topic.topic_id, index)).cloned();
                partition.target_replicas() != own.unwrap_or_else(|| before.target_replicas())
            })
        })
    }
}
