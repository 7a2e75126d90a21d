//! Two times that users of a cluster feel: that of a lone record which every replica has on disk, and that from the death of a leader to
//! the next record which its successor takes.

use std::fs::File;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use e2e::config;
use ottla_base::{Clock, SystemClock, Timestamp};
use ottla_records::Compression;
use rdkafka::ClientContext;
use rdkafka::producer::{BaseRecord, DeliveryResult, ProducerContext, ThreadedProducer};
use testkit::{Cluster, ClusterPlan, OttlaCli, proof, requests, wait};

const TOPIC: &str = "alone";

/// A topic of which each broker leads a partition.
const SPREAD: &str = "spread";

/// Rounds of the comparison with the disk, and the number of writes of each kind in one.
const ROUNDS: usize = 60;
const WRITES: usize = 50;

/// Number of kills by default.
const FEW_KILLS: u64 = 3;

/// One kind of failover.
struct Kind {
    what: &'static str,
    /// The killed node has the active controller.
    with_controller: bool,
    /// The producer has written to the other brokers too. Without such a connection, librdkafka asks nobody for the next leader until its
    /// next look at its topics, which comes once a second.
    knows_others: bool,
    /// The limits of p50 and p99.
    limits_ms: [u128; 2],
}

const KINDS: [Kind; 3] = [
    Kind { what: "a leader", with_controller: false, knows_others: true, limits_ms: [500, 1500] },
    Kind { what: "the producer's only broker", with_controller: false, knows_others: false, limits_ms: [1500; 2] },
    Kind { what: "a leader and controller", with_controller: true, knows_others: true, limits_ms: [400, 1500] },
];

/// The value below which `percent` of `times` lie.
fn percentile(times: &mut [Duration], percent: usize) -> Duration {
    times.sort_unstable();
    times[(times.len() * percent / 100).min(times.len() - 1)]
}

/// Appends 4 KiB to each of three files at once, and returns the time until all are on disk.
fn sync_three(files: &[File]) -> Duration {
    let begun = wait::now();
    thread::scope(|scope| {
        for mut file in files {
            scope.spawn(move || file.write_all(&[7; 4096]).and_then(|()| file.sync_data()).expect("the disk works"));
        }
    });
    wait::now() - begun
}

/// Compares a lone acks=all record with what the disk needs for three files. Both take turns, since disks have moods. Returns the
/// figures that miss their limits.
fn compare_with_the_disk(cluster: &mut Cluster) -> Vec<String> {
    let leader = cluster.leader(TOPIC, 0);
    let mut client = cluster.node(leader).client().expect("the leader listens");
    let files = [(); 3].map(|()| tempfile::tempfile().expect("a file"));
    let record = requests::batch(Compression::None, [[7; 100].as_slice()]);
    let (mut produced, mut synced) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        for _ in 0..WRITES {
            let begun = wait::now();
            let request = requests::produce(TOPIC, 0, record.clone(), -1);
            let response = client.call(requests::PRODUCE_VERSION, &request).expect("Produce is answered");
            assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
            produced.push(wait::now() - begun);
        }
        synced.extend((0..WRITES).map(|_| sync_three(&files)));
    }
    let miss = |(percent, times_allowed): (usize, u32)| {
        let (record, disk) = (percentile(&mut produced, percent), percentile(&mut synced, percent));
        proof::report(&format!("µs for a lone record on three disks, p{percent}"), record.as_micros());
        proof::report(&format!("µs for three syncs at once, p{percent}"), disk.as_micros());
        (record >= disk * times_allowed).then(|| format!("p{percent}: {record:?}, and {disk:?} for three syncs"))
    };
    [(50, 3), (99, 5)].into_iter().filter_map(miss).collect()
}

/// The times of all acknowledgements that a librdkafka producer with default settings has received, one record after the other.
#[derive(Debug, Default)]
struct Acknowledgements {
    times: Mutex<Vec<Instant>>,
    is_over: AtomicBool,
}

/// Notes each acknowledgement when it arrives.
struct Reports(Arc<Acknowledgements>);

impl ClientContext for Reports {}

impl ProducerContext for Reports {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        assert!(result.is_ok(), "a record is given up");
        self.0.times().push(wait::now());
    }
}

/// Ends the producer when it is dropped, also by a test that fails.
struct End<'a>(&'a Acknowledgements);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Release);
    }
}

impl Acknowledgements {
    fn times(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.times.lock().expect("nobody panics holding it")
    }

    /// Sends one record after the other until the test is over.
    fn produce(self: &Arc<Self>, bootstrap: &str, knows_others: bool) {
        let producer: ThreadedProducer<Reports> =
            config(bootstrap, &[]).create_with_context(Reports(Arc::clone(self))).expect("the configuration is right");
        if knows_others {
            for partition in 0..3 {
                producer
                    .send(BaseRecord::<(), str>::to(SPREAD).partition(partition).payload("record"))
                    .expect("the queue has room");
            }
            wait::until("all brokers have acknowledged", || (self.times().len() == 3).then_some(()));
        }
        while !self.is_over.load(Ordering::Acquire) {
            let before = self.times().len();
            producer.send(BaseRecord::<(), str>::to(TOPIC).payload("record")).expect("the queue is empty");
            wait::until("the record is acknowledged", || (self.times().len() > before).then_some(()));
        }
    }

    /// The second acknowledgement after `time`. The first one may have been under way already.
    fn second_after(&self, time: Instant) -> Option<Instant> {
        let times = self.times();
        times.get(times.partition_point(|acknowledged| *acknowledged <= time) + 1).copied()
    }
}

/// The steps of a failover: the active controller finds the process gone, the quorum has the next leader on disk, a broker names that to
/// clients, and the producer has found it and got an acknowledgement.
const STEPS: [&str; 4] = ["detect", "elect", "publish", "refresh"];

/// One failover, from the kill on.
struct Failover {
    /// The time of each of [`STEPS`].
    steps: [Duration; 4],
    /// Until the client's next record is acknowledged.
    served: Duration,
}

/// Has the node with the active controller lead the partition, or another one.
fn move_the_leader(cluster: &mut Cluster, to_controller: bool) {
    cluster.wait_until_in_sync(TOPIC);
    let controller = cluster.active_controller(1);
    let mut replicas: Vec<u8> = cluster.ids().collect();
    replicas.sort_by_key(|id| (*id == controller) != to_controller);
    let order: Vec<_> = replicas.iter().map(u8::to_string).collect();
    let ottla = OttlaCli::new(cluster.bootstrap());
    ottla.run(&["partition", "reassign", TOPIC, "--to", &order.join(",")], b"").expect("only the order changes");
    ottla.run(&["partition", "elect-leader", TOPIC], b"").expect("all replicas are in sync");
    cluster.wait_until_in_sync(SPREAD);
    ottla.run(&["partition", "elect-leader", SPREAD], b"").expect("all replicas are in sync");
    wait::until("the preferred replica leads", || (cluster.leader(TOPIC, 0) == replicas[0]).then_some(()));
}

/// Kills the leader under a new producer. One that has lived through the kill before would wait for the end of its pause between two
/// attempts to connect to the node that was killed then.
fn kill_the_leader(cluster: &mut Cluster, kind: &Kind, case: u64) -> Failover {
    move_the_leader(cluster, kind.with_controller);
    let (acknowledgements, bootstrap) = (Arc::new(Acknowledgements::default()), cluster.bootstrap());
    thread::scope(|scope| {
        scope.spawn(|| acknowledgements.produce(&bootstrap, kind.knows_others));
        let _end = End(&acknowledgements);
        // librdkafka looks for lost leaders once a second from its start on. The kills are spread evenly over that second.
        wait::observe(Duration::from_millis(100 + case * 370 % 1000), || None::<()>);
        kill_the_leader_of(cluster, &acknowledgements)
    })
}

fn kill_the_leader_of(cluster: &mut Cluster, acknowledgements: &Acknowledgements) -> Failover {
    let leader = cluster.leader(TOPIC, 0);
    let other = cluster.ids().find(|id| *id != leader).expect("several nodes");
    let whole = wait::now();
    wait::until("the producer is at work", || acknowledgements.second_after(whole));
    let (killed, killed_at) = (wait::now(), SystemClock::new().wall());
    cluster.node(leader).kill().expect("it ran until it was killed");
    let named = wait::until("another broker names the next leader", || {
        let next = cluster.partitions(other, TOPIC).ok()?.first()?.leader?;
        (next != leader).then(|| wait::now() - killed)
    });
    let served = wait::until("a record is acknowledged", || acknowledgements.second_after(killed)) - killed;
    let (elected, election) = wait::until("a controller has logged the fencing", || {
        cluster.ids().find_map(|id| fencing(&cluster.node(id).stderr(), killed_at))
    });
    cluster.node(leader).start().expect("it starts again");
    let steps =
        [elected.saturating_sub(election), election, named.saturating_sub(elected), served.saturating_sub(named)];
    Failover { steps, served }
}

/// The time from `killed_at` until a controller has logged the fencing of a broker, and the time that its decision took.
fn fencing(log: &str, killed_at: Timestamp) -> Option<(Duration, Duration)> {
    const DAY_MS: i64 = 24 * 60 * 60 * 1000;
    let line = log.lines().rfind(|line| line.contains("fenced broker"))?;
    let time_of_day = line.split_once('T')?.1.split_once('Z')?.0;
    let seconds = time_of_day.split(':').try_fold(0.0, |sum, part| Some(sum * 60.0 + part.parse::<f64>().ok()?))?;
    let after = Duration::from_millis(((seconds * 1000.0) as i64 - killed_at.0).rem_euclid(DAY_MS) as u64);
    let took = Duration::from_millis(line.split_once("took_ms=")?.1.parse().ok()?);
    (after < wait::TIMEOUT).then_some((after, took))
}

/// Reports the figures of one kind of failovers. Returns those that miss their limits.
fn report(&Kind { what, limits_ms, .. }: &Kind, failovers: &[Failover]) -> Vec<String> {
    for (index, step) in STEPS.into_iter().enumerate() {
        let mut times: Vec<_> = failovers.iter().map(|failover| failover.steps[index]).collect();
        proof::report(&format!("ms after a kill of {what}: {step}, p50"), percentile(&mut times, 50).as_millis());
    }
    let mut served: Vec<_> = failovers.iter().map(|failover| failover.served).collect();
    println!("{what}: {served:.0?}");
    let miss = |(percent, limit_ms)| {
        let took = percentile(&mut served, percent).as_millis();
        proof::report(&format!("ms after a kill of {what}: the next record, p{percent}"), took);
        (took >= limit_ms).then(|| format!("p{percent} after a kill of {what}: {took} ms"))
    };
    [50, 99].into_iter().zip(limits_ms).filter_map(miss).collect()
}

#[test]
#[ignore = "a measurement: cargo xtask bench limits cluster-times"]
fn a_record_and_a_failover_are_quick() {
    let mut cluster = ClusterPlan::combined(3).start().expect("the cluster starts");
    let mut client = cluster.node(1).client().expect("it listens");
    requests::make_replicated_topic(&mut client, TOPIC, 1, 3, &[("min.insync.replicas", "2")]);
    cluster.wait_until_in_sync(TOPIC);
    let mut misses = compare_with_the_disk(&mut cluster);

    requests::make_replicated_topic(&mut client, SPREAD, 3, 3, &[]);
    for (index, kind) in KINDS.iter().enumerate() {
        let cases = proof::cases(FEW_KILLS).skip(index).step_by(KINDS.len());
        let failovers: Vec<_> = cases.map(|case| kill_the_leader(&mut cluster, kind, case)).collect();
        misses.extend(report(kind, &failovers));
    }
    assert!(!proof::has_time_limits() || misses.is_empty(), "{misses:#?}");
}
