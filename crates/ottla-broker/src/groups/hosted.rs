//! [`GroupCoordinator`]: a shard of groups with its parked requests, and the ways in which handlers reach it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Entropy, Instant, Offset, PartitionIndex, memory};
use ottla_coordinator::{
    Completion, Config, DeletedPartition, Error, GroupShard, LoadError, LoadReport, MemberMemory, Now, Outcome,
    ParkedReply, Ticket,
};
use ottla_metadata::Image;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_settings::{BrokerSettings, LiveSettings};
use tokio::sync::oneshot;

use super::cluster::NodeCluster;
use super::queue_work::QueueTasks;
use crate::coordinators::{self, Coordinator, Hosted, Leadership, Query, ReplicaWriter, Unacknowledged};
use crate::topics::internal::CONSUMER_OFFSETS;
use crate::{ClusterView, Coordinators, PublishedImage};

/// The most memory of what the members of all groups say of themselves: names, subscriptions and assignments.
const MEMBER_MEMORY_BYTES: usize = 128 * 1024 * 1024;

/// Time for which a member is kept waiting if its join or assignment could not be recorded, as on a full disk. Clients
/// then look for the coordinator, which is this node again. Without the pause some would try again thousands of times a
/// second.
const REJECTION_PAUSE: Duration = Duration::from_secs(1);

/// A shard of groups that this node hosts.
pub(super) type HostedShard = Hosted<GroupCoordinator>;

/// The senders that deliver the replies to parked requests.
type Parked = BTreeMap<Ticket, oneshot::Sender<Unacknowledged<ParkedReply>>>;

/// The settings and seams of a node's shards of groups.
#[derive(Debug)]
pub struct GroupSettings {
    config: Config,
    cluster: Arc<NodeCluster>,
    entropy: Arc<dyn Entropy>,
    read_bytes_max: usize,
    pub(super) queue_tasks: Arc<QueueTasks>,
}

impl GroupSettings {
    pub(crate) fn new(settings: &BrokerSettings, clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> GroupSettings {
        let groups = &settings.groups;
        let cluster = Arc::new(NodeCluster::new(clock));
        let config = Config {
            initial_rebalance_delay: groups.group_initial_rebalance_delay,
            session_timeout_min: groups.group_min_session_timeout,
            session_timeout_max: groups.group_max_session_timeout,
            members_max: groups.group_max_size,
            member_memory: MemberMemory::new(memory::scaled(MEMBER_MEMORY_BYTES)),
            offset_metadata_max: groups.offset_metadata_max_bytes,
            offsets_retention_check_interval: groups.offsets_retention_check_interval,
            cluster: cluster.clone(),
        };
        let read_bytes_max = groups.offsets_load_buffer_size;
        GroupSettings { config, cluster, entropy, read_bytes_max, queue_tasks: Arc::default() }
    }
}

/// A loaded shard of groups, with its parked requests.
pub struct GroupCoordinator {
    pub(crate) shard: GroupShard<ReplicaWriter>,
    parked: Parked,
    queue_tasks: Arc<QueueTasks>,
}

impl Coordinator for GroupCoordinator {
    const TOPIC: &'static str = CONSUMER_OFFSETS;

    type Shared = GroupSettings;

    fn load(
        settings: &GroupSettings,
        leadership: &Leadership,
        clock: &Arc<dyn Clock>,
    ) -> Result<(GroupCoordinator, LoadReport), LoadError> {
        let writer = ReplicaWriter::new(leadership.partition.clone(), clock.clone(), settings.read_bytes_max);
        let config = settings.config.clone();
        let entropy = settings.entropy.clone();
        let (mut shard, report) =
            GroupShard::load(writer, leadership.leader_epoch, config, entropy, || Now::of(&**clock))?;
        let queue_tasks = settings.queue_tasks.clone();
        queue_tasks.add(shard.take_groups_with_work(), leadership);
        Ok((GroupCoordinator { shard, parked: Parked::new(), queue_tasks }, report))
    }

    fn next_deadline(&self) -> Instant {
        self.shard.next_deadline()
    }

    fn on_time(&mut self, now: Now) {
        let Outcome { completions, wait_for, .. } = self.shard.on_time(now);
        complete(&mut self.parked, completions, wait_for);
    }

    fn forget_partitions(&mut self, partitions: &[DeletedPartition], now: Now) {
        let Outcome { response, completions, wait_for } = self.shard.forget_partitions(partitions, now);
        complete(&mut self.parked, completions, wait_for);
        if let Err(error) = response {
            tracing::warn!(
                code = "offsets-delete-failed",
                %error,
                "failed to delete the committed offsets of a deleted topic; they remain until they expire"
            );
        }
    }

    fn resign(mut self) {
        complete(&mut self.parked, self.shard.resign(), Offset::ZERO);
    }
}

fn complete(parked: &mut Parked, completions: Vec<Completion>, wait_for: Offset) {
    for Completion { ticket, reply } in completions {
        let sender = parked.remove(&ticket).expect("a ticket is completed once");
        // The receiver is gone if the connection has ended.
        let _ = sender.send(Unacknowledged::new(reply, wait_for));
    }
}

impl HostedShard {
    /// Runs `operation` on the shard. Errors: COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub fn execute<R>(
        &self,
        operation: impl FnOnce(&mut GroupShard<ReplicaWriter>, Now) -> Outcome<R>,
    ) -> Result<Unacknowledged<R>, ErrorCode> {
        self.operate(|coordinator, now| {
            let Outcome { response, completions, wait_for } = operation(&mut coordinator.shard, now);
            complete(&mut coordinator.parked, completions, wait_for);
            coordinator.queue_tasks.add(coordinator.shard.take_groups_with_work(), self.leadership());
            Unacknowledged::new(response, wait_for)
        })
    }

    /// Runs `operation`, whose reply comes when a later operation completes its ticket. [`HostedShard::completed`]
    /// waits for that. Errors: as [`HostedShard::execute`].
    pub fn park(
        &self,
        operation: impl FnOnce(&mut GroupShard<ReplicaWriter>, Now) -> Outcome<Ticket>,
    ) -> Result<oneshot::Receiver<Unacknowledged<ParkedReply>>, ErrorCode> {
        self.operate(|coordinator, now| {
            let Outcome { response: ticket, completions, wait_for } = operation(&mut coordinator.shard, now);
            let (sender, receiver) = oneshot::channel();
            coordinator.parked.insert(ticket, sender);
            complete(&mut coordinator.parked, completions, wait_for);
            receiver
        })
    }

    /// Waits until a parked request is completed and clients may see its reply. The shard's deadlines bound the wait
    /// for the completion. Errors: as [`Leadership::acknowledged`]. A reply that says that nothing could be recorded
    /// comes after [`REJECTION_PAUSE`].
    pub async fn completed(
        &self,
        parked: oneshot::Receiver<Unacknowledged<ParkedReply>>,
    ) -> Result<ParkedReply, ErrorCode> {
        let reply = self.leadership().acknowledged(parked.await.map_err(|_| ErrorCode::NotCoordinator)?).await?;
        if let ParkedReply::Join(Err(Error::Append(_))) | ParkedReply::Sync(Err(Error::Append(_))) = &reply {
            timer::sleep(REJECTION_PAUSE).await;
        }
        Ok(reply)
    }
}

impl<R> Query<R> {
    /// Runs `operation` on the coordinator of `group_id`. The query fails if that is not this node.
    pub(crate) fn on_group(
        coordinators: &Coordinators,
        cluster: &ClusterView,
        group_id: &str,
        operation: impl FnOnce(&mut GroupShard<ReplicaWriter>, Now) -> Outcome<R>,
    ) -> Query<R> {
        match coordinators.groups.of_key(cluster, group_id) {
            Ok(shard) => Query::on_shard(shard, operation),
            Err(code) => Query::rejected(code),
        }
    }

    /// Runs `operation` on `shard`.
    pub fn on_shard(
        shard: Arc<HostedShard>,
        operation: impl FnOnce(&mut GroupShard<ReplicaWriter>, Now) -> Outcome<R>,
    ) -> Query<R> {
        Query::new(shard.leadership(), shard.execute(operation))
    }
}

impl Coordinators {
    /// Has consumer groups follow the node's metadata and settings. This comes before [`Coordinators::lead`].
    pub fn follow(&self, published: PublishedImage, settings: LiveSettings) {
        self.groups.shared().cluster.follow(published, settings);
    }

    /// The memory of what the members of all groups say of themselves.
    pub fn member_memory(&self) -> &MemberMemory {
        &self.groups.shared().config.member_memory
    }

    /// The shard that coordinates `group_id`. Errors: NOT_COORDINATOR if this node does not host it.
    pub fn of_group(&self, group_id: &str, image: &Image) -> Result<Arc<HostedShard>, ErrorCode> {
        self.groups.of_partition(partition_of(group_id, image).ok_or(ErrorCode::NotCoordinator)?)
    }
}

/// The partition of `__consumer_offsets` that `group_id` belongs to; `None` while the topic does not exist.
pub(crate) fn partition_of(group_id: &str, image: &Image) -> Option<PartitionIndex> {
    coordinators::partition_of(CONSUMER_OFFSETS, group_id, image)
}
