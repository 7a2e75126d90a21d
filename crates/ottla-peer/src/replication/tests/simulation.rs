//! Three brokers that follow one another over a simulated network, on simulated disks. `TEST_CASES=FIRST..END` sets the range of seeds.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_base::testing::{HandClock, chosen_cases};
use ottla_base::{
    BrokerEpoch, BrokerId, Clock, ClockDoubt, Entropy, Job, Lane, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex,
    Saturated, SeededEntropy, TopicId, TopicName, TopicPartition, Uuid, Workers,
};
use ottla_metadata::Image;
use ottla_net::transport::{Endpoint, SimNetwork, SimOptions, Transport};
use ottla_net::{
    Acceptor, ConnectionInfo, Frame, Limits, Reply, RequestMemory, Service, ServiceOutcome, TaskScope, timer,
};
use ottla_protocol::messages::fetch_request::FetchPartition;
use ottla_protocol::messages::fetch_response::{EpochEndOffset, FetchableTopicResponse, PartitionData};
use ottla_protocol::messages::{FetchRequest, FetchResponse};
use ottla_protocol::{ErrorCode, FollowerLog, Request, RequestHeader, Response};
use ottla_records::{BatchBuilder, Compression, Rules};
use ottla_replica::{
    AckLevel, AssignedReplica, Assignment, Durability, Error, FetchPosition, FollowerFetch, Partition, PartitionConfig,
    ProduceOptions, ReplicaRead, RequiredAcks,
};
use ottla_storage::disk::sim::{self, SimDisk};
use ottla_storage::disk::{Disk, ensure_dir};
use ottla_storage::{
    Access, DirectoryHealth, Flusher, FlusherSeams, Log, LogConfig, LogEnvironment, LogOpenOptions, ReadRequest,
};
use parking_lot::Mutex;
use tokio::runtime;
use tokio::sync::{Notify, watch};

use crate::replication::{FetchSettings, Follower, LeaderAddress, Replication};

const PORT: u16 = 9092;
const BROKERS: usize = 3;
const PARTITIONS: usize = 3;
const TOPIC_ID: TopicId = TopicId(Uuid([7; 16]));

/// Runs `test` on one thread, with paused time and a seeded scheduler.
fn simulate<T>(seed: u64, test: impl Future<Output = T>) -> T {
    let seed = runtime::RngSeed::from_bytes(&seed.to_le_bytes());
    let runtime = runtime::Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build();
    runtime.expect("a runtime without I/O").block_on(test)
}

fn address(broker: usize) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, broker as u8))
}

fn broker_id(broker: usize) -> BrokerId {
    BrokerId(broker as i32)
}

/// Workers whose jobs take some milliseconds, and now and then much longer.
struct LateWorkers {
    scope: TaskScope,
    /// Holds the jobs of the lane for appends while it is `Some`.
    held: Mutex<Option<Vec<Job>>>,
}

impl fmt::Debug for LateWorkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LateWorkers")
    }
}

impl Workers for LateWorkers {
    fn submit(&self, lane: Lane, job: Job) -> Result<(), Saturated> {
        if lane == Lane::Replication
            && let Some(held) = &mut *self.held.lock()
        {
            held.push(job);
            return Ok(());
        }
        let entropy = self.scope.entropy();
        let delay = if entropy.one_in(50) { 200 } else { entropy.below(4) };
        self.scope.spawn(async move {
            timer::sleep(Duration::from_millis(delay)).await;
            job()();
        });
        Ok(())
    }
}

/// The facts that the service of each broker checks and counts.
#[derive(Debug, Default)]
struct Ledger {
    /// The leader of each partition in each epoch.
    leaders: BTreeMap<(PartitionIndex, LeaderEpoch), usize>,
    answers: BTreeMap<&'static str, usize>,
}

/// Answers the Fetch of followers. A further request on the connection ends the wait of the one before it.
struct LeaderService {
    broker: usize,
    partitions: Vec<Arc<Partition>>,
    clock: Arc<HandClock>,
    ledger: Arc<Mutex<Ledger>>,
}

/// A partition in a request.
type Requested = (PartitionIndex, Arc<Partition>, FollowerFetch);

impl Service for LeaderService {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let mut body = frame.bytes;
        let header = RequestHeader::decode(&mut body).expect("a follower sends whole headers");
        let request = FetchRequest::decode(header.api_version, body).expect("a follower sends whole requests");
        let requested: Vec<_> = request.topics.iter().flat_map(|topic| &topic.partitions).collect();
        let requested: Vec<_> = requested.into_iter().map(|partition| self.requested(&request, partition)).collect();
        connection.session.begin(Arc::new(Notify::new()));
        let arrivals: &Arc<Notify> = connection.session.get().expect("it has begun");
        arrivals.notify_waiters();
        let (overtaken, ledger, clock) = (arrivals.clone().notified_owned(), self.ledger.clone(), self.clock.clone());
        ServiceOutcome::later(async move {
            let mut waits: FuturesUnordered<_> = requested
                .iter()
                .filter_map(|(_, partition, fetch)| partition.wait_for_log_end(fetch.position.offset + 1).ok())
                .collect();
            let mut response = read(&requested, &clock, &ledger);
            if response.is_none() {
                tokio::select! {
                    biased;
                    Some(_) = waits.next() => (),
                    () = overtaken => (),
                    () = timer::sleep(Duration::from_millis(request.max_wait_ms as u64)) => (),
                }
                response = read(&requested, &clock, &ledger);
            }
            let partitions =
                response.unwrap_or_else(|| requested.iter().map(|one| data(one, &clock, &ledger)).collect());
            let topic = FetchableTopicResponse::default()
                .with_topic_id(ottla_protocol::messages::Uuid::from_bytes(TOPIC_ID.0.0));
            let response = FetchResponse::default().with_responses(vec![topic.with_partitions(partitions)]);
            Reply::Send(response.encode(header.api_version, header.correlation_id).expect("it can be encoded"))
        })
    }
}

impl LeaderService {
    fn requested(&self, request: &FetchRequest, partition: &FetchPartition) -> Requested {
        let log = FollowerLog::of(partition).expect("a follower tells it");
        let position = FetchPosition {
            leader_epoch: LeaderEpoch(partition.current_leader_epoch),
            generation: log.generation,
            offset: Offset(partition.fetch_offset),
            last_epoch: (partition.last_fetched_epoch >= 0).then_some(LeaderEpoch(partition.last_fetched_epoch)),
            durable_offset: log.durable_offset,
            last_batch: None,
            durable_log_start: None,
            waits_for_disk_space: partition.partition_max_bytes == 0,
        };
        let index = PartitionIndex(partition.partition);
        let leader = self.ledger.lock().leaders[&(index, position.leader_epoch)];
        assert_eq!(leader, self.broker, "a partition is fetched only from the leader of its epoch");
        let fetch = FollowerFetch {
            broker_id: BrokerId(request.replica_state.replica_id.0),
            broker_epoch: BrokerEpoch(request.replica_state.replica_epoch),
            position,
            bytes_max: 300,
            at_least_one_batch: true,
        };
        (index, self.partitions[index.0 as usize].clone(), fetch)
    }
}

/// The data of all partitions, if there is anything but agreement.
fn read(requested: &[Requested], clock: &HandClock, ledger: &Mutex<Ledger>) -> Option<Vec<PartitionData>> {
    let data: Vec<_> = requested.iter().map(|one| data(one, clock, ledger)).collect();
    let has_news = |data: &PartitionData| {
        data.error_code != 0
            || data.diverging_epoch.end_offset >= 0
            || data.records.as_ref().is_some_and(|r| !r.is_empty())
    };
    data.iter().any(has_news).then_some(data)
}

fn data((index, partition, fetch): &Requested, clock: &HandClock, ledger: &Mutex<Ledger>) -> PartitionData {
    let data = PartitionData::default().with_partition_index(index.0);
    let refused = |error: ErrorCode| data.clone().with_error_code(error.code()).with_log_start_offset(-1);
    let (name, data) = match partition.read_as_replica(fetch, clock.now()) {
        Ok(ReplicaRead::Fetched(fetched)) => {
            let name = if fetched.records.is_empty() { "empty" } else { "records" };
            let data = data.clone().with_high_watermark(fetched.high_watermark.0).with_records(Some(fetched.records));
            (name, data.with_log_start_offset(fetched.log_start_offset.0))
        }
        Ok(ReplicaRead::Diverging(at)) => {
            let at = EpochEndOffset::default().with_epoch(at.epoch.0).with_end_offset(at.end_offset.0);
            ("diverging", data.clone().with_diverging_epoch(at))
        }
        Err(Error::OffsetOutOfRange { log_start, .. }) => {
            ("out of range", refused(ErrorCode::OffsetOutOfRange).with_log_start_offset(log_start.0))
        }
        Err(Error::FencedLeaderEpoch { .. }) => ("fenced", refused(ErrorCode::FencedLeaderEpoch)),
        Err(Error::UnknownLeaderEpoch { .. }) => ("unknown epoch", refused(ErrorCode::UnknownLeaderEpoch)),
        Err(Error::NotLeader) => ("not leader", refused(ErrorCode::NotLeaderOrFollower)),
        Err(error) => panic!("the disks are sound: {error}"),
    };
    *ledger.lock().answers.entry(name).or_default() += 1;
    data
}

struct Broker {
    partitions: Vec<Arc<Partition>>,
    replication: Replication,
    workers: Arc<LateWorkers>,
}

struct World {
    network: SimNetwork,
    entropy: SeededEntropy,
    clock: Arc<HandClock>,
    brokers: Vec<Broker>,
    /// The leader and the epoch of each partition.
    leaders: Vec<(usize, i32)>,
    appended: usize,
    ledger: Arc<Mutex<Ledger>>,
}

fn config() -> PartitionConfig {
    let log =
        LogConfig { segment_bytes: 700, index_interval_bytes: 100, retention_ms: Some(2_000), ..LogConfig::default() };
    PartitionConfig {
        rules: Rules::default(),
        log,
        write_caching: false,
        throttled: Default::default(),
        queue: Default::default(),
        is_stream: false,
        schema_validation: Default::default(),
        tiering: Default::default(),
    }
}

/// An empty partition on a disk of its own.
fn open(index: usize, workers: Arc<dyn Workers>, clock: Arc<HandClock>) -> Arc<Partition> {
    let (disk, folder) = (SimDisk::new(sim::SimOptions::default()), PathBuf::from(format!("/data/t-{index}")));
    ensure_dir(&*disk, &folder).expect("the disk is sound");
    let health = DirectoryHealth::default();
    let file_system = disk.file_system(Path::new("/data")).expect("the disk is sound");
    let now = clock.wall();
    let seams = FlusherSeams { disk: disk.clone(), file_system, workers, clock };
    let flusher = Flusher::new(Lane::Flush, Duration::from_secs(30), health.clone(), seams);
    let environment = LogEnvironment::new(disk, Arc::new(SeededEntropy::new(1)), 16);
    let opening = LogOpenOptions {
        config: config().log,
        topic_id: Some(TOPIC_ID),
        log_start_offset: Offset::ZERO,
        recovery_point: Offset::ZERO,
        was_clean: false,
        now,
    };
    let (log, _) = Log::open(&environment, &folder, opening).expect("the disk is sound");
    let name = TopicPartition::new(TopicName::new("t").expect("valid"), PartitionIndex(index as i32));
    Partition::new(name, TOPIC_ID, log, config(), Offset::ZERO, Durability::new(flusher, health))
}

impl World {
    /// Brokers without leaders.
    fn new(seed: u64) -> World {
        let entropy = SeededEntropy::new(seed);
        let network = SimNetwork::new(SimOptions::default(), Arc::new(entropy.fork()));
        let (clock, ledger) = (Arc::new(HandClock::default()), Arc::new(Mutex::new(Ledger::default())));
        let boot = |broker: usize| {
            let scope = TaskScope::new("broker", runtime::Handle::current(), Arc::new(entropy.fork()));
            let transport = Arc::new(network.host(&format!("broker-{broker}"), address(broker)));
            let workers = Arc::new(LateWorkers { scope: scope.clone(), held: Mutex::new(None) });
            let partitions: Vec<_> = (0..PARTITIONS).map(|index| open(index, workers.clone(), clock.clone())).collect();
            let service =
                LeaderService { broker, partitions: partitions.clone(), clock: clock.clone(), ledger: ledger.clone() };
            let runtimes = Arc::new([runtime::Handle::current()]);
            let acceptor = Acceptor::new(Arc::new(service), Limits::default(), RequestMemory::new(64 << 20), runtimes);
            acceptor.serve("INNER", transport.bind(SocketAddr::new(address(broker), PORT)).expect("free"), &scope);
            let (broker_id, broker_epoch) = (broker_id(broker), BrokerEpoch(broker as i64));
            let follower = Follower {
                broker_id,
                broker_epoch,
                images: watch::Sender::new(Arc::new(Image::empty())).subscribe(),
                throttles: Arc::default(),
                has_several_disks: broker_id.0 == 0,
                serves_consumers: false,
                lost_leaders: watch::Sender::default(),
                transport,
                threads: Arc::new([scope.clone(), scope]),
                settings: FetchSettings::KAFKA_DEFAULTS,
                workers: workers.clone(),
                clock: clock.clone(),
            };
            Broker { partitions, replication: Replication::new(follower), workers }
        };
        let brokers = (0..BROKERS).map(boot).collect();
        World { network, entropy, clock, brokers, leaders: vec![(0, 0); PARTITIONS], appended: 0, ledger }
    }

    async fn pause(&self, millis: u64) {
        self.clock.advance(Duration::from_millis(millis));
        timer::sleep(Duration::from_millis(millis)).await;
    }

    /// Makes `leader` the leader of a partition. The brokers learn it one after the other.
    async fn elect(&mut self, index: usize, leader: usize) {
        let epoch = self.leaders[index].1 + 1;
        self.leaders[index] = (leader, epoch);
        let leader_epoch = LeaderEpoch(epoch);
        self.ledger.lock().leaders.insert((PartitionIndex(index as i32), leader_epoch), leader);
        let replica = |broker: usize| AssignedReplica {
            broker_id: broker_id(broker),
            broker_epoch: BrokerEpoch(broker as i64),
            is_in_sync: broker == leader,
            is_eligible: false,
            is_active: true,
            may_join: false,
            is_added: false,
        };
        let first = self.entropy.below(BROKERS as u64) as usize;
        for broker in (first..first + BROKERS).map(|at| at % BROKERS) {
            let assignment = Assignment {
                broker_id: broker_id(broker),
                leader: Some(broker_id(leader)),
                leader_epoch,
                partition_epoch: PartitionEpoch(epoch),
                replicas: (0..BROKERS).map(replica).collect(),
                min_in_sync_replicas: 1,
                ack_level: AckLevel::Durable,
                accepts_unclean_losses: false,
                is_recovering: false,
                writer: Default::default(),
            };
            let Broker { partitions, replication, .. } = &self.brokers[broker];
            partitions[index].apply_role(&assignment, self.clock.now());
            let endpoint = Endpoint::new(format!("broker-{leader}"), PORT);
            replication.follow(&partitions[index], &LeaderAddress { broker_id: broker_id(leader), endpoint });
            let followed = partitions.iter().filter(|partition| partition.fetch_position().is_some()).count();
            assert_eq!(replication.followed().values().flatten().sum::<usize>(), followed, "each has one leader");
            self.pause(self.entropy.below(20)).await;
        }
    }

    /// Appends a batch wherever a broker takes itself for the leader.
    fn append(&mut self, index: usize) {
        for Broker { partitions, .. } in &self.brokers {
            let mut builder = BatchBuilder::new(Compression::None);
            let now = self.clock.wall();
            builder.append(now, None, Some(format!("value {}", self.appended).as_bytes()));
            self.appended += 1;
            let options = ProduceOptions {
                acks: RequiredAcks::Leader,
                zstd_is_allowed: true,
                may_block: true,
                now,
                doubt: ClockDoubt::NONE,
            };
            match partitions[index].append(builder.build().bytes(), &options) {
                Ok(_) | Err(Error::NotLeader) => (),
                Err(error) => panic!("the disks are sound: {error}"),
            }
        }
    }

    async fn step(&mut self) {
        let index = self.entropy.below(PARTITIONS as u64) as usize;
        let [one, other] = [(); 2].map(|()| self.entropy.below(BROKERS as u64) as usize);
        match self.entropy.below(22) {
            0..10 => self.append(index),
            10..12 => self.elect(index, one).await,
            12 => self.network.reset(address(one), address(other)),
            13..16 if one != other => self.network.cut(address(one), address(other)),
            16..18 => self.network.heal(address(one), address(other)),
            20..22 => self.brokers[one].replication.balance(Some(1 + other)),
            _ => {
                let (leader, _) = self.leaders[index];
                let deletion = self.brokers[leader].partitions[index].retain(self.clock.wall());
                drop(deletion.expect("the disk is sound"));
            }
        }
        self.pause(self.entropy.below(150)).await;
    }

    /// Ends all faults, and waits until all replicas are equal.
    async fn heal(&self) {
        for (one, other) in (0..BROKERS).flat_map(|one| (0..BROKERS).map(move |other| (one, other))) {
            self.network.heal(address(one), address(other));
        }
        for index in 0..PARTITIONS {
            self.until_equal(index, Duration::from_secs(15)).await;
        }
    }

    /// Waits until all replicas of a partition end where that of the leader does.
    async fn until_end_is_equal(&self, index: usize, within: Duration) {
        let begin = timer::now();
        let end = |broker: &Broker| broker.partitions[index].log().log_end_offset();
        let leader = &self.brokers[self.leaders[index].0];
        while self.brokers.iter().any(|broker| end(broker) != end(leader)) {
            assert!(begin.elapsed() <= within, "{:?}", self.brokers.iter().map(end).collect::<Vec<_>>());
            self.pause(1).await;
        }
    }

    /// Waits until all replicas of a partition are equal to that of the leader, from where the last of them starts: one that has led before
    /// may have deleted more.
    async fn until_equal(&self, index: usize, within: Duration) {
        let begin = timer::now();
        let leader = self.leaders[index].0;
        let start = || self.brokers.iter().map(|broker| broker.partitions[index].log().local_start().offset()).max();
        let contents = |partition: &Partition| contents(partition, start().expect("there are brokers"));
        let logs = || self.brokers.iter().map(|broker| contents(&broker.partitions[index]));
        while logs().any(|log| log != contents(&self.brokers[leader].partitions[index])) {
            if begin.elapsed() > within {
                let ends: Vec<_> = logs().map(|(offsets, bytes)| (offsets, bytes.len())).collect();
                panic!("partition {index} of leader {leader} is not the same everywhere: {ends:?}");
            }
            self.pause(1).await;
        }
    }
}

/// The high watermark, the log end, and the bytes of the batches from `from` on.
fn contents(partition: &Partition, mut from: Offset) -> ([Offset; 2], Vec<u8>) {
    let (log, mut found) = (partition.log(), Vec::new());
    let end = log.log_end_offset();
    while from < end {
        let (bytes_max, access) = (1 << 20, Access::Copy);
        let request = ReadRequest { from, up_to: Offset::MAX, bytes_max, at_least_one_batch: true, access };
        let read = log.read(request).expect("the disk is sound");
        found.extend_from_slice(&read.bytes);
        from = read.end_offset;
    }
    ([partition.high_watermark(), end], found)
}

async fn survive_faults(seed: u64) -> BTreeMap<&'static str, usize> {
    let mut world = World::new(seed);
    for index in 0..PARTITIONS {
        world.elect(index, index % BROKERS).await;
    }
    for _ in 0..150 {
        world.step().await;
    }
    world.heal().await;
    world.ledger.lock().answers.clone()
}

#[test]
fn followers_become_equal_to_their_leaders_after_faults() {
    let chosen = chosen_cases();
    let mut answers = BTreeMap::<_, usize>::new();
    for seed in chosen.clone().unwrap_or(0..30) {
        println!("TEST_CASES={seed}..{} repeats this", seed + 1);
        simulate(seed, survive_faults(seed))
            .into_iter()
            .for_each(|(name, times)| *answers.entry(name).or_default() += times);
    }
    println!("{answers:?}");
    let expected = ["records", "empty", "diverging", "out of range", "unknown epoch", "not leader"];
    assert!(chosen.is_some() || expected.iter().all(|name| answers.contains_key(name)), "{answers:?}");
}

#[test]
fn a_slow_disk_holds_up_no_other_partition() {
    simulate(1, async {
        let mut world = World::new(1);
        world.elect(0, 0).await;
        world.elect(1, 0).await;
        world.pause(1000).await;
        world.brokers.iter().for_each(|broker| *broker.workers.held.lock() = Some(Vec::new()));
        world.append(0);
        world.pause(100).await;
        let held: Vec<_> =
            world.brokers.iter().map(|broker| broker.workers.held.lock().take().expect("held")).collect();
        assert_eq!(held.iter().map(Vec::len).collect::<Vec<_>>(), [0, 1, 1], "the appends of partition 0");

        for _ in 0..5 {
            world.append(1);
            world.until_end_is_equal(1, Duration::from_millis(250)).await;
        }
        held.into_iter().flatten().for_each(|job| job()());
        world.append(0);
        world.until_end_is_equal(0, Duration::from_millis(250)).await;
    });
}

#[test]
fn a_partition_that_comes_while_a_request_waits_is_fetched_at_once() {
    simulate(2, async {
        let mut world = World::new(2);
        world.elect(0, 0).await;
        world.pause(1000).await;
        world.elect(1, 0).await;
        world.append(1);
        world.until_end_is_equal(1, Duration::from_millis(100)).await;
    });
}

#[test]
fn partitions_are_dealt_out_to_the_configured_fetchers_and_to_one_at_low_load() {
    simulate(3, async {
        let mut world = World::new(3);
        for index in 0..PARTITIONS {
            world.elect(index, 0).await;
        }
        for (configured, expected) in [(Some(2), vec![2, 1]), (Some(9), vec![1, 1, 1]), (None, vec![3])] {
            (0..PARTITIONS).for_each(|index| world.append(index));
            let replication = &world.brokers[1].replication;
            replication.balance(configured);
            assert_eq!(replication.followed().into_values().collect::<Vec<_>>(), [expected]);
            world.heal().await;
        }
        let replication = &world.brokers[1].replication;
        assert_eq!([0, 2, 0].map(|leader| replication.thread_of(broker_id(leader))), [0, 1, 0]);
    });
}
