//! Brings an [`Incident`] about. That takes a time without faults, but the mirror may notice it only among them.

use std::time::Duration;

use ottla_admin::topics::NewTopic;
use ottla_base::{BrokerId, Entropy, PartitionIndex};
use ottla_metadata::{ElectLeaders, ElectionReason, MirrorState};
use ottla_net::timer;
use ottla_protocol::ErrorCode;

use super::Run;
use super::client::{Client, Isolation};
use super::plan::{FRAGILE, Incident, MIRROR, MISLED_GROUP};
use super::site::INTERVAL;
use crate::client::topics;

/// The time in which the brokers act on a pause that they know of.
const PAUSE_TIME: Duration = Duration::from_millis(300);

/// The indexes of the nodes with replicas before a truncation. The third keeps the quorum alive.
const LEADER: usize = 0;
const FOLLOWER: usize = 1;

impl Run {
    /// Creates the mirror, lets it copy [`FRAGILE`], and causes `incident`. The mirror may be paused afterwards.
    pub(super) async fn cause(&mut self, incident: Incident) {
        match incident {
            Incident::Truncated => Box::pin(self.leave_follower_behind()).await,
            Incident::Overtaken | Incident::Recreated => self.operator.create_topic(FRAGILE).await,
        }
        self.operator.source.write(FRAGILE, 2).await;
        self.operator.source.read(FRAGILE, 0, Isolation::Uncommitted).await;
        self.operator.create_mirror().await;
        self.operator.await_copy(FRAGILE).await;
        self.fragile_end = self.operator.copy.read(FRAGILE, 0, Isolation::Uncommitted).await.high_watermark;
        if incident == Incident::Overtaken || !self.source.world.entropy.one_in(3) {
            self.pause().await;
        }
        self.operator.journal.fault(format_args!("the source's partition {FRAGILE} is {incident:?}"));
        match incident {
            Incident::Overtaken => self.overtake().await,
            Incident::Truncated => Box::pin(self.elect_follower()).await,
            Incident::Recreated => self.recreate().await,
        }
    }

    async fn pause(&self) {
        self.operator.pause().await;
        while self.destination.images().any(|image| image.mirrors[MIRROR].state != MirrorState::Paused) {
            timer::sleep(INTERVAL).await;
        }
        timer::sleep(PAUSE_TIME).await;
    }

    async fn overtake(&mut self) {
        self.operator.source.write(FRAGILE, 2).await;
        let lost = 1 + self.source.world.entropy.below(4) as i64;
        self.operator.delete_records(FRAGILE, self.fragile_end + lost).await;
    }

    async fn recreate(&mut self) {
        let source = &mut self.operator.source.context;
        let topic = source.topic_of(FRAGILE).to_owned();
        topics::delete(&mut source.cluster, &source.journal, &topic).await;
        self.operator.create_topic(FRAGILE).await;
        self.write_other_records().await;
    }

    async fn leave_follower_behind(&mut self) {
        let topic = NewTopic {
            name: self.source.client.context.topic_of(FRAGILE).to_owned(),
            assignment: vec![vec![broker_id(LEADER).0, broker_id(FOLLOWER).0]],
            configs: vec![("min.insync.replicas".to_owned(), "1".to_owned())],
            ..NewTopic::default()
        };
        let create = || async {
            match self.operator.source_admin.create_topic(&topic).await {
                Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error),
                _ => Ok(()),
            }
        };
        self.operator.retry("create a topic with two replicas", create).await;
        self.operator.source.write(FRAGILE, 1).await;
        self.source.world.nodes[FOLLOWER].stop().await;
    }

    async fn elect_follower(&mut self) {
        self.source.world.nodes[LEADER].stop().await;
        if let Err(error) = self.source.world.nodes[FOLLOWER].start().await {
            self.operator.journal.violation(format_args!("the follower does not start: {error:#}"));
        }
        let name = self.source.client.context.topic_of(FRAGILE);
        let topic_id = self.source.image().topics.by_name(name).expect("it has records").topic_id;
        while self.source.partition(FRAGILE).is_some_and(|it| it.leader != Some(broker_id(FOLLOWER))) {
            let partitions = Some(vec![(topic_id, PartitionIndex(FRAGILE.partition))]);
            let request = ElectLeaders { reason: ElectionReason::Unclean, partitions };
            if let Some(node) = self.source.world.nodes[FOLLOWER].running() {
                _ = timer::timeout(Duration::from_secs(5), node.submissions().submit(request)).await;
            }
            timer::sleep(INTERVAL).await;
        }
        self.write_other_records().await;
        self.source.nemesis.start_all(&mut self.source.world).await;
    }

    /// Mostly makes the new log longer than the copy, so that no offset is out of range. The source's ledger keeps the
    /// records that were lost, because the copy must. A group then reads the new records.
    async fn write_other_records(&self) {
        let mut client = Client { ledger: Default::default(), ..self.source.new_client("usurper") };
        client.write(FRAGILE, if self.source.world.entropy.one_in(4) { 1 } else { 4 }).await;
        let end = client.ledger.lock().end(FRAGILE);
        client.commit(MISLED_GROUP, FRAGILE, end).await;
    }
}

fn broker_id(index: usize) -> BrokerId {
    BrokerId(index as i32 + 1)
}
