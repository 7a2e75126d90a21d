//! Finds the traces of partitions that the metadata may have forgotten, and keeps new partitions from taking their place.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, Offset, TopicName};
use ottla_coordinator::PartitionId;
use ottla_metadata::{Image, Topic};
use ottla_protocol::strays::{Call, Reply, Scope, Trace, Traces};
use ottla_protocol::{ErrorCode, tags};

use super::listing::find;
use super::{ReadPositions, Rejection, Strays};
use crate::cluster::inter_broker::{CONNECT_TIMEOUT, INTERNAL_CALL_VERSION, internal_call};
use crate::error::Failure;

/// The longest wait for the traces of another broker.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

impl Strays {
    /// Checks that partitions which are added to the topic `name` have not existed before. Only a topic that has been through a
    /// recovery costs a call to each broker.
    ///
    /// Errors: INVALID_PARTITIONS; COORDINATOR_NOT_AVAILABLE if a retry may tell.
    pub async fn check_growth(self: &Arc<Self>, name: &TopicName) -> Result<(), Failure> {
        let image = self.cluster.image();
        let Some(topic) = image.topics.by_name(name.as_str()) else { return Ok(()) };
        if topic.skipped_epoch().is_none() || topic.is_mirrored() {
            return Ok(());
        }

        let answers = join_all(image.brokers.unfenced().map(|it| self.traces_at(it.broker_id, topic))).await;
        let partitions = answers.iter().flatten().flat_map(|traces| &traces.partitions).map(|it| it.partition);
        if let Some(index) = partitions.filter(|index| topic.partition(*index).is_none()).min() {
            let message = format!(
                "Partition {name}-{index} existed before the metadata was recovered, and a new one would reuse its offsets: \
                 run `ottla log stray adopt {name}`"
            );
            return Err(Failure::new(ErrorCode::InvalidPartitions, message));
        }

        let unknown = |code, cause| {
            let message = format!("Topic {name} may have had more partitions before a recovery, and {cause}");
            Err(Failure::new(code, message))
        };
        if answers.iter().flatten().any(|traces| traces.is_offline) {
            let cause = "the state of its groups is offline or set aside: `ottla cluster describe` has the remedy";
            return unknown(ErrorCode::InvalidPartitions, cause);
        }
        if answers.contains(&None) || answers.iter().flatten().any(|traces| traces.is_loading) {
            return unknown(ErrorCode::CoordinatorNotAvailable, "a coordinator of its groups is not available");
        }
        Ok(())
    }

    async fn traces_at(self: &Arc<Self>, broker: BrokerId, topic: &Topic) -> Option<Traces> {
        let scope = Scope::Topic(topic.name.clone(), topic.topic_id);
        if broker == self.cluster.broker_id() {
            return self.clone().on_worker(move |strays| strays.traces(&scope)).await.ok();
        }

        let call = serde_json::to_vec(&Call::Trace(scope)).ok()?;
        let request = internal_call(&self.cluster, tags::STRAY_CALL, call.into())?;
        let connection = self.brokers.connection(broker, "strays", CONNECT_TIMEOUT).await.ok()?;
        let response = connection.call(INTERNAL_CALL_VERSION, &request, CALL_TIMEOUT).await.ok()?;
        match serde_json::from_slice::<Result<Reply, String>>(response.unknown_tagged_fields.get(&tags::STRAY_CALL)?) {
            Ok(Ok(Reply::Traced(traces))) => Some(traces),
            _ => None,
        }
    }

    /// The traces on this broker. Blocks.
    pub(super) fn traces(&self, scope: &Scope) -> Result<Traces, Rejection> {
        let image = self.cluster.image();
        let id_of = |name: &TopicName| match scope {
            Scope::Topic(wanted, topic_id) => (wanted == name).then_some(*topic_id),
            Scope::Forgotten => image.topics.by_name(name.as_str()).map(|topic| topic.topic_id),
        };
        let mut positions = ReadPositions::default();
        let are_loaded = positions.add_shards(&self.coordinators, id_of, |id| name_in(scope, &image, id).is_some());

        if let Scope::Topic(name, _) = scope {
            self.strays_of(name.as_str())?.into_iter().for_each(|id| positions.raise(id, Offset::ZERO));
        }
        let partitions = positions.reached.into_iter().filter_map(|(id @ (_, partition), reached)| {
            Some(Trace { topic: name_in(scope, &image, id)?.clone(), partition, reached })
        });
        Ok(Traces {
            partitions: partitions.collect(),
            is_loading: !are_loaded,
            is_offline: !self.are_positions_served(&image)?,
        })
    }

    /// False if a partition that stores read positions has no leader, or is only here as a stray.
    fn are_positions_served(&self, image: &Image) -> Result<bool, Rejection> {
        for name in ReadPositions::TOPICS {
            let is_served = match image.topics.by_name(name) {
                Some(topic) => topic.partitions.iter().all(|partition| partition.leader.is_some()),
                None => self.strays_of(name)?.is_empty(),
            };
            if !is_served {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The partitions of topics called `name` whose strays wait for an operator.
    fn strays_of(&self, name: &str) -> Result<Vec<PartitionId>, Rejection> {
        let mut ids = Vec::new();
        let current = self.cluster.image().topics.by_name(name).map(|topic| topic.topic_id);
        for directory in self.log_dirs.all().iter().filter(|it| it.health().failure().is_none()) {
            for stray in find(directory, name)?.into_iter().filter(|stray| stray.has_reason) {
                // The stand-in for a vanished directory has no topic id.
                let topic_id = if stray.vanished_end > Offset::ZERO { current } else { stray.topic_id };
                ids.extend(topic_id.map(|topic_id| (topic_id, stray.partition)));
            }
        }
        Ok(ids)
    }
}

/// The name of a partition's topic; `None` if the partition is not in `scope`.
fn name_in<'a>(scope: &'a Scope, image: &'a Image, (topic_id, index): PartitionId) -> Option<&'a TopicName> {
    match scope {
        Scope::Topic(name, wanted) => (*wanted == topic_id).then_some(name),
        Scope::Forgotten => {
            let topic = image.topics.by_id(topic_id)?;
            (topic.partition(index).is_none() && !topic.is_mirrored()).then_some(&topic.name)
        }
    }
}
