//! A flipped bit on one of three nodes: no consumer sees it, the node gets sound data from the others, and nothing is lost.
#![expect(
    clippy::disallowed_methods,
    reason = "damages the files of the process under test, outside of any simulation"
)]

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use e2e::log_files;
use ottla_base::{Entropy, Offset, SeededEntropy, Timestamp};
use ottla_protocol::ErrorCode;
use ottla_records::{BatchBuilder, Compression, batches};
use testkit::{Cluster, ClusterPlan, OttlaCli, proof, requests, wait};

/// Records of a topic, each a batch. They fill one segment and begin the next.
const RECORDS: i64 = 150;
const RECORD_BYTES: usize = 8_000;

/// The time after which a node no longer assumes that the records it has written are in the page cache: two ticks of a
/// second, which a busy machine delays.
const FRESH_MAX: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    SealedSegment,
    ActiveSegment,
    /// The fields of a batch that its CRC does not cover.
    BatchHeader,
    /// A segment on the disk, while the node runs.
    ServedSegment,
    OffsetIndex,
    TimeIndex,
    LeaderEpochs,
    Checkpoint,
    MetadataLog,
}

const PLACES: [Place; 9] = [
    Place::SealedSegment,
    Place::ActiveSegment,
    Place::BatchHeader,
    Place::ServedSegment,
    Place::OffsetIndex,
    Place::TimeIndex,
    Place::LeaderEpochs,
    Place::Checkpoint,
    Place::MetadataLog,
];

const CHECKPOINTS: [&str; 3] = ["log-start-offset-checkpoint", "manifest.0", "manifest.1"];

impl Place {
    fn file(self, data: &Path, topic: &str, entropy: &SeededEntropy) -> PathBuf {
        let of_segment = |extension, number: u64| log_files(data, topic, extension).remove(number as usize);
        match self {
            Place::SealedSegment => of_segment("log", 0),
            Place::ActiveSegment => of_segment("log", 1),
            Place::BatchHeader | Place::ServedSegment => of_segment("log", entropy.below(2)),
            Place::OffsetIndex => of_segment("index", entropy.below(2)),
            Place::TimeIndex => of_segment("timeindex", entropy.below(2)),
            Place::LeaderEpochs => of_segment("log", 0).with_file_name("leader-epoch-checkpoint"),
            Place::Checkpoint => data.join(CHECKPOINTS[entropy.below(3) as usize]),
            Place::MetadataLog => data.join("__cluster_metadata-0/log/00000000000000000000.log"),
        }
    }

    fn flip_a_bit(self, data: &Path, topic: &str, entropy: &SeededEntropy) {
        let path = self.file(data, topic, entropy);
        let mut position = entropy.below(fs::metadata(&path).expect("the node has this file").len());
        if self == Place::BatchHeader {
            position = position - position % batch(0).len() as u64 + entropy.below(17);
        }
        let bit = entropy.below(8);
        println!("{topic}, {self:?}: bit {bit} of byte {position} in {}", path.display());
        flip(&path, position, bit);
    }
}

fn flip(path: &Path, position: u64, bit: u64) {
    let file = fs::File::options().read(true).write(true).open(path).expect("it can be opened");
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).expect("it can be read");
    file.write_all_at(&[byte[0] ^ 1 << bit], position).expect("it can be written");
    // A bit that flips on a disk shows only once the page cache has lost its copy.
    file.sync_data().expect("it can be synced");
    rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).expect("it is a hint");
}

/// The batch at `offset`, whose timestamp is one more than that.
fn batch(offset: i64) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.append(Timestamp(offset + 1), None, Some(&[offset as u8; RECORD_BYTES]));
    builder.build().bytes()
}

/// Three nodes with Kafka's session timeout, so that a stall on a busy machine moves no leader.
fn start() -> Cluster {
    ClusterPlan::combined(3).setting("broker.session.timeout.ms", 9_000).start().expect("the cluster starts")
}

fn write(cluster: &mut Cluster, topic: &str) {
    let settings = [("segment.bytes", "1048576"), ("retention.ms", "-1")];
    requests::make_replicated_topic(&mut cluster.node(1).client().expect("it listens"), topic, 1, 3, &settings);
    cluster.wait_until_in_sync(topic);
    let leader = cluster.leader(topic, 0);
    let mut client = cluster.node(leader).client().expect("the leader listens");
    for offset in 0..RECORDS {
        let response = client.call(requests::PRODUCE_VERSION, &requests::produce(topic, 0, batch(offset), -1));
        assert_eq!(response.expect("Produce is answered").responses[0].partition_responses[0].error_code, 0);
    }
}

/// The segments of `node`, one after the other; `None` if it removes one meanwhile.
fn stored(cluster: &mut Cluster, node: u8, topic: &str) -> Option<Vec<u8>> {
    let files = log_files(cluster.node(node).data_dir(), topic, "log");
    files.iter().map(|file| fs::read(file).ok()).collect::<Option<Vec<_>>>().map(|segments| segments.concat())
}

/// Reads all records from `node`, whether it leads or follows. It may refuse for a while, and must never serve other bytes than `sound`.
fn read_from(cluster: &mut Cluster, node: u8, topic: &str, sound: &[u8]) {
    let mut client = cluster.node(node).client().expect("it listens");
    let (mut offset, mut position) = (Offset::ZERO, 0);
    wait::until("the node serves all records", || {
        let response = client.call(requests::FETCH_VERSION, &requests::fetch(topic, 0, offset, 50_000, 0));
        let read = response.expect("Fetch is answered").responses.remove(0).partitions.remove(0);
        assert_ne!(read.error_code, ErrorCode::CorruptMessage.code(), "consumers would give up");
        assert_ne!(read.error_code, ErrorCode::OffsetOutOfRange.code(), "consumers would lose their place");
        let records = read.records.unwrap_or_default();
        assert!(sound[position..].starts_with(&records), "{topic}: damaged records are served from offset {offset} on");
        position += records.len();
        offset += batches(records).count() as i64;
        (position == sound.len()).then_some(())
    });
}

/// Has `node`, the preferred leader, lead again, and asks it for each record by its time.
fn search_by_time(cluster: &mut Cluster, node: u8, topic: &str) {
    wait::until("the node leads", || {
        OttlaCli::new(cluster.bootstrap()).run(&["partition", "elect-leader", topic], b"").ok()?;
        (cluster.leader(topic, 0) == node).then_some(())
    });
    let mut client = cluster.node(node).client().expect("it listens");
    for offset in 0..RECORDS {
        let found = wait::until("the leader answers", || {
            let response = client.call(requests::LIST_OFFSETS_VERSION, &requests::list_offsets(topic, 0, offset + 1));
            let found = response.expect("ListOffsets is answered").topics.remove(0).partitions.remove(0);
            (found.error_code == 0).then_some(found.offset)
        });
        assert_eq!(found, offset, "{topic}");
    }
}

/// Shows that `node` has the metadata and its vote again: with it, the quorum elects a controller and decides without the active one.
fn need_the_vote_of(cluster: &mut Cluster, node: u8) {
    let mark = cluster.node(node).data_dir().join("__cluster_metadata-0/abstaining");
    wait::until("the node votes again", || (!mark.exists()).then_some(()));
    let active = cluster.active_controller(node);
    if active != node {
        cluster.node(active).kill().expect("it ran until it was killed");
        wait::until("another controller is active", || (cluster.active_controller(node) != active).then_some(()));
        cluster.node(active).start().expect("it starts again");
    }
}

fn damage_and_repair(cluster: &mut Cluster, seed: u64) {
    let (place, entropy) = (PLACES[seed as usize % PLACES.len()], SeededEntropy::new(seed));
    let topic = &format!("seed-{seed}");
    write(cluster, topic);
    let node = cluster.leader(topic, 0);
    let sound = stored(cluster, node, topic).expect("nothing is removed");
    if place == Place::ServedSegment {
        wait::observe(FRESH_MAX, || None::<()>);
        place.flip_a_bit(cluster.node(node).data_dir(), topic, &entropy);
    } else {
        cluster.node(node).stop().expect("it stops");
        place.flip_a_bit(cluster.node(node).data_dir(), topic, &entropy);
        cluster.node(node).start().expect("it starts with the damage");
    }
    // Damage that nobody reads is repaired too.
    if place != Place::ActiveSegment {
        read_from(cluster, node, topic, &sound);
    }
    for id in cluster.ids() {
        wait::until("the replica is whole", || (stored(cluster, id, topic)? == sound).then_some(()));
    }
    cluster.wait_until_in_sync(topic);
    search_by_time(cluster, node, topic);
    read_from(cluster, node, topic, &sound);
    if place == Place::MetadataLog {
        need_the_vote_of(cluster, node);
    }
    OttlaCli::new(cluster.bootstrap()).run(&["topic", "delete", topic], b"").expect("the quorum decides");
}

#[test]
fn a_flipped_bit_reaches_no_consumer_and_is_repaired() {
    let mut cluster = start();
    proof::cases(PLACES.len() as u64).for_each(|seed| damage_and_repair(&mut cluster, seed));
}

/// With a flipped bit in each replica, none could be copied from another as a whole.
#[test]
fn idle_for_eight_seconds_corrupt_batches_are_replaced_in_place_and_the_leader_stays() {
    let mut cluster = start();
    let topic = "in-place";
    write(&mut cluster, topic);
    let leader = cluster.leader(topic, 0);
    let sound = stored(&mut cluster, leader, topic).expect("nothing is removed");
    for id in cluster.ids() {
        wait::until("the replica has all records", || (stored(&mut cluster, id, topic)? == sound).then_some(()));
    }
    wait::observe(FRESH_MAX, || None::<()>);
    for id in cluster.ids() {
        let first_segment = log_files(cluster.node(id).data_dir(), topic, "log").remove(0);
        flip(&first_segment, (40 * u64::from(id)) * batch(0).len() as u64 + 100, 0);
    }
    for id in cluster.ids() {
        read_from(&mut cluster, id, topic, &sound);
        cluster.node(id).wait_for_log("replaced corrupt batches");
        assert!(stored(&mut cluster, id, topic) == Some(sound.clone()), "node {id} has other bytes");
        assert!(
            !cluster.node(id).stderr().contains("cannot repair corrupt records in place"),
            "node {id} has copied its log"
        );
    }
    assert_eq!(cluster.leader(topic, 0), leader);
}
