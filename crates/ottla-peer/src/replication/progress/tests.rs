//! A leader and its follower, whose reports travel over a simulated network. The records themselves are handed over by the test.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use ottla_base::testing::HandWorkers;
use ottla_base::{
    ClockDoubt, Entropy, Generation, Lane, PartitionEpoch, SeededEntropy, TopicName, TopicPartition, Uuid, Wake,
};
use ottla_metadata::{ClusterSecret, GenerationRecord, Record, TopicRecord};
use ottla_net::transport::{Endpoint, SimNetwork, SimOptions, Transport};
use ottla_net::{Acceptor, RequestMemory, timer};
use ottla_protocol::follower_proof;
use ottla_records::{BatchBuilder, Compression, Rules};
use ottla_replica::{
    AckLevel, AssignedReplica, Assignment, DeferredReport, Durability, FollowerFetch, PartitionConfig, ProduceOptions,
    ReplicaRead, RequiredAcks,
};
use ottla_security::acl::Authorizer;
use ottla_storage::disk::sim::SimDisk;
use ottla_storage::disk::{Disk, ensure_dir};
use ottla_storage::{DirectoryHealth, Flusher, FlusherSeams, Log, LogConfig, LogEnvironment, LogOpenOptions};
use tokio::runtime;
use tokio::sync::watch;

use super::*;
use crate::messages::{decode_progress, encode_high_watermarks};
use crate::testing::{Directory, PORT, SimClock, address, identity, name, simulate};
use crate::{LocalNode, PeerService, limits};

const TOPIC_ID: TopicId = TopicId(Uuid([7; 16]));
const LEADER: i32 = 1;
const FOLLOWER: i32 = 2;
/// A report must be faster than a Fetch, which waits for 500 ms.
const AT_ONCE: Duration = Duration::from_millis(100);

/// A broker with one partition, whose syncs the test runs.
struct Broker {
    partition: Arc<Partition>,
    workers: Arc<HandWorkers>,
    connections: Connections,
    scope: TaskScope,
}

fn open_partition(workers: Arc<HandWorkers>, clock: Arc<SimClock>) -> Arc<Partition> {
    let (disk, folder) = (SimDisk::new(Default::default()), PathBuf::from("/data/t-0"));
    ensure_dir(&*disk, &folder).expect("the disk is sound");
    let (health, now) = (DirectoryHealth::default(), clock.wall());
    let file_system = disk.file_system(Path::new("/data")).expect("the disk is sound");
    let seams = FlusherSeams { disk: disk.clone(), file_system, workers, clock };
    let flusher = Flusher::new(Lane::Flush, Duration::from_secs(30), health.clone(), seams);
    let opening = LogOpenOptions {
        config: LogConfig::default(),
        topic_id: Some(TOPIC_ID),
        log_start_offset: Offset::ZERO,
        recovery_point: Offset::ZERO,
        was_clean: false,
        now,
    };
    let environment = LogEnvironment::new(disk, Arc::new(SeededEntropy::new(1)), 16);
    let (log, _) = Log::open(&environment, &folder, opening).expect("the disk is sound");
    let config = PartitionConfig {
        rules: Rules::default(),
        log: LogConfig::default(),
        write_caching: false,
        throttled: Default::default(),
        queue: Default::default(),
        is_stream: false,
        schema_validation: Default::default(),
        tiering: Default::default(),
    };
    let name = TopicPartition::new(TopicName::new("t").expect("valid"), PartitionIndex(0));
    Partition::new(name, TOPIC_ID, log, config, Offset::ZERO, Durability::new(flusher, health))
}

fn image_with_secret() -> Image {
    let (generation, secret) = (Generation(Uuid([1; 16])), ClusterSecret([1; 32]));
    let generation = GenerationRecord { generation, secret, earlier: Vec::new() };
    Image { generation: Some(Arc::new(generation)), ..Image::empty() }
}

fn boot(network: &SimNetwork, broker_id: i32, clock: &Arc<SimClock>) -> Broker {
    let entropy = Arc::new(SeededEntropy::new(broker_id as u64));
    let scope = TaskScope::new("broker", runtime::Handle::current(), entropy.clone());
    let transport = Arc::new(network.host(&name(broker_id), address(broker_id)));
    let listener = transport.bind(SocketAddr::new(address(broker_id), PORT)).expect("free");
    let workers = Arc::new(HandWorkers::default());
    let partition = open_partition(workers.clone(), clock.clone());
    let replicas = Arc::new(Replicas::new());
    replicas.insert(partition.clone());

    let topic = Record::Topic(TopicRecord { topic_id: TOPIC_ID, name: TopicName::new("t").expect("valid") });
    let (_images, image) = watch::channel(Arc::new(image_with_secret().apply(&[topic], Offset(1))));
    let local = LocalNode::new(identity(broker_id, &Directory::new(broker_id as u8), None, &*entropy), image, None);
    local.serve_followers(replicas, clock.clone(), workers.clone());
    let connections = Connections::new(transport, scope.clone());
    connections.introduce(local.clone());
    let runtimes = Arc::new([runtime::Handle::current()]);
    let no_clients = Arc::new(PeerService::new(local.clone(), Authorizer::default()));
    let acceptor = Acceptor::new(
        Arc::new(PeerService::new(local, Authorizer::default()).beside(no_clients)),
        limits(),
        RequestMemory::new(64 << 20),
        runtimes,
    );
    acceptor.serve("INNER", listener, &scope);
    Broker { partition, workers, connections, scope }
}

fn assign(broker: &Broker, broker_id: i32, clock: &SimClock) {
    let replica = |id: i32| AssignedReplica {
        broker_id: BrokerId(id),
        broker_epoch: BrokerEpoch(id.into()),
        is_in_sync: true,
        is_eligible: false,
        is_active: true,
        may_join: true,
        is_added: false,
    };
    let assignment = Assignment {
        broker_id: BrokerId(broker_id),
        leader: Some(BrokerId(LEADER)),
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(1),
        replicas: [LEADER, FOLLOWER].map(replica).into(),
        min_in_sync_replicas: 2,
        ack_level: AckLevel::Durable,
        accepts_unclean_losses: false,
        is_recovering: false,
        writer: Default::default(),
    };
    broker.partition.apply_role(&assignment, clock.now());
}

fn append(leader: &Broker, clock: &SimClock) {
    let mut batch = BatchBuilder::new(Compression::None);
    batch.append(clock.wall(), None, Some(b"value"));
    let options = ProduceOptions {
        acks: RequiredAcks::Leader,
        zstd_is_allowed: true,
        may_block: true,
        now: clock.wall(),
        doubt: ClockDoubt::NONE,
    };
    leader.partition.append(batch.build().bytes(), &options).expect("it leads");
    leader.workers.run_all();
}

fn fetch(leader: &Broker, follower: &Broker, clock: &SimClock) {
    let position = follower.partition.fetch_position().expect("it follows");
    let fetch = FollowerFetch {
        broker_id: BrokerId(FOLLOWER),
        broker_epoch: BrokerEpoch(FOLLOWER.into()),
        position,
        bytes_max: 1 << 20,
        at_least_one_batch: true,
    };
    match leader.partition.read_as_replica(&fetch, clock.now()).expect("it leads") {
        ReplicaRead::Fetched(fetched) => follower.partition.append_fetched(&position, fetched, clock.wall()),
        ReplicaRead::Diverging(at) => panic!("the follower has only what it fetched: {at:?}"),
    }
    .expect("the disk is sound");
}

#[test]
fn a_leader_hears_at_once_what_is_durable_and_the_follower_what_is_committed() {
    for seed in 0..10 {
        simulate(seed, async {
            let network = SimNetwork::new(SimOptions::default(), Arc::new(SeededEntropy::new(seed)));
            let clock = SimClock::new();
            let [leader, follower] = [LEADER, FOLLOWER].map(|broker_id| {
                let broker = boot(&network, broker_id, &clock);
                assign(&broker, broker_id, &clock);
                broker
            });
            let address_of_leader =
                LeaderAddress { broker_id: BrokerId(LEADER), endpoint: Endpoint::new(name(LEADER), PORT) };
            let reports = ProgressReports::new(
                follower.connections.clone(),
                BrokerEpoch(FOLLOWER.into()),
                follower.scope.clone(),
            );
            for end in (1..20).map(Offset) {
                reports.follow(&follower.partition, &address_of_leader);
                append(&leader, &clock);
                fetch(&leader, &follower, &clock);
                fetch(&leader, &follower, &clock);
                assert_eq!(leader.partition.high_watermark(), end + -1, "nobody knows that the follower has it");
                follower.workers.run_all();
                for partition in [&leader.partition, &follower.partition] {
                    let committed = timer::timeout(AT_ONCE, partition.wait_for_high_watermark(end)).await;
                    assert_eq!(committed.expect("at once"), Wake::Reached(end));
                }
                assert_eq!(reports.shared.followed.lock().len(), 1);
                network.reset(address(LEADER), address(FOLLOWER));
                timer::sleep(Duration::from_millis(5)).await;
            }
            follower.partition.stop();
            timer::sleep(Duration::from_millis(1)).await;
            assert_eq!(reports.shared.followed.lock().len(), 0, "nothing is left of a role that has ended");
        });
    }
}

#[test]
fn a_sync_is_reported_unless_a_fetch_tells_of_it() {
    simulate(1, async {
        let network = SimNetwork::new(SimOptions::default(), Arc::new(SeededEntropy::new(1)));
        let clock = SimClock::new();
        let [leader, follower] = [LEADER, FOLLOWER].map(|broker_id| boot(&network, broker_id, &clock));
        assign(&leader, LEADER, &clock);
        assign(&follower, FOLLOWER, &clock);
        for (is_quick, is_fetched) in [(true, true), (true, true), (false, true), (true, false), (true, true)] {
            let (_, report) = follower.partition.watch_durable_offset(LeaderEpoch(1)).expect("it follows");
            append(&leader, &clock);
            fetch(&leader, &follower, &clock);
            let deferred = DeferredReport::begin(&follower.partition).expect("the record waits for its sync");
            if is_quick {
                follower.workers.run_all();
            }
            assert_eq!(deferred.wait_for_sync().expect("it follows").now_or_never().is_some(), is_quick);
            if is_fetched {
                deferred.leave_to_fetch()
            } else {
                drop(deferred)
            }
            fetch(&leader, &follower, &clock);
            follower.workers.run_all();
            assert_eq!(leader.partition.high_watermark() == leader.partition.log().log_end_offset(), is_quick);
            assert_eq!(report.now_or_never().is_none(), is_quick && is_fetched);
        }
    });
}

/// Clients reach the listener that takes the reports, and must not move the high watermark.
#[test]
fn only_a_broker_that_knows_the_secret_reports_progress() {
    let proof = follower_proof(&[1; 32], FOLLOWER, 7);
    let is_taken = |image: &Image, id, epoch| is_follower(image, BrokerId(id), BrokerEpoch(epoch), &proof);
    assert!(is_taken(&image_with_secret(), FOLLOWER, 7));
    assert!(!is_taken(&image_with_secret(), FOLLOWER, 8) && !is_taken(&image_with_secret(), LEADER, 7));
    assert!(!is_taken(&Image::empty(), FOLLOWER, 7), "without a secret nobody can prove anything");
}

#[test]
fn reports_of_progress_are_read_as_they_were_written() {
    let entropy = SeededEntropy::new(1);
    for count in 0..50 {
        let progress: Vec<_> = (0..count)
            .map(|_| PartitionProgress {
                topic_id: TopicId(Uuid::random(&entropy)),
                partition: PartitionIndex(entropy.next_u64() as i32),
                leader_epoch: LeaderEpoch(entropy.next_u64() as i32),
                generation: entropy.next_u64(),
                durable_offset: Offset(entropy.next_u64() as i64),
            })
            .collect();
        let broker_epoch = BrokerEpoch(entropy.next_u64() as i64);
        let bytes = encode_progress(broker_epoch, [count; 32], progress.clone());
        assert_eq!(decode_progress(bytes.clone().into()).expect("whole"), (broker_epoch, [count; 32], progress));
        decode_progress(bytes[..bytes.len() - 1].to_vec().into()).expect_err("the last byte is missing");

        let high_watermarks: Vec<_> =
            (0..count).map(|_| entropy.one_in(2).then(|| Offset(entropy.below(1 << 60) as i64))).collect();
        let bytes = encode_high_watermarks(&high_watermarks);
        assert_eq!(decode_high_watermarks(bytes.into()).collect::<Vec<_>>(), high_watermarks);
    }
}
