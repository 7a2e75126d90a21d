//! The cost of the console and the HTTP API: with many topics and groups, for a huge record, and in a long search beside a producer.
//!
//! `cargo xtask bench limits console` runs the tests at full size and with their time limits.
//! Memory is the peak resident size, which includes the pages of mapped segments.
#![expect(clippy::disallowed_types, reason = "a client of the process under test, outside of any simulation")]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{
    FindCoordinatorRequest, GroupId, InitProducerIdRequest, OffsetCommitRequest, StrBytes, TransactionalId,
};
use ottla_records::{BatchBuilder, Compression};
use serde_json::{Value, json};
use testkit::{Broker, Client, Launcher, ProcessUsage, proof, requests, wait};

const MB: u64 = 1_000_000;
const PAGE_TIME_MAX: Duration = Duration::from_secs(1);
const GROWTH_BYTES_MAX: u64 = 50 * MB;

const FIND_COORDINATOR_VERSION: i16 = 3;
const INIT_PRODUCER_ID_VERSION: i16 = 4;
const OFFSET_COMMIT_VERSION: i16 = 7;

/// The pages, and the views of the API. Every group reads the topic `shared`.
const PATHS: &[&str] = &[
    "/",
    "/topics",
    "/topics?sort=behind&page=2",
    "/topics?q=7",
    "/topics/topic-7",
    "/topics/shared",
    "/topics/shared/settings",
    "/topics/shared/records",
    "/topics/shared/records?live=true",
    "/topics/shared/partitions/0/records/1",
    "/groups",
    "/groups?sort=behind&page=2",
    "/groups?q=7",
    "/group?id=group-7",
    "/transactions",
    "/transaction?id=payments",
    "/clients",
    "/users",
    "/acls",
    "/quotas",
    "/reassignments",
    "/create-topic",
    "/topics/shared/alter",
    "/topics/shared/delete",
    "/topics/shared/produce",
    "/topics/shared/partitions/0/records/1/resend",
    "/group/reset?id=group-7",
    "/group/skip?id=group-7",
    "/rebalance",
    "/api/v1/cluster",
    "/api/v1/cluster/history",
    "/api/v1/topics",
    "/api/v1/topics/shared",
    "/api/v1/topics/shared/configs",
    "/api/v1/topics/shared/records",
    "/api/v1/groups",
    "/api/v1/groups/group-7",
    "/api/v1/transactions",
    "/api/v1/transactions/payments",
    "/api/v1/clients",
    "/api/v1/users",
    "/api/v1/acls",
    "/api/v1/quotas",
    "/api/v1/rebalance",
];

/// The text of the records that are searched for.
const NEEDLE: &str = "lost-parcel";

const SEARCHED_PARTITIONS: i32 = 8;
const ORDERS_PER_BATCH: u64 = 1_000;

/// The number of parts of a search. The producer is measured alone before each.
const TURNS: u64 = 5;

#[test]
fn every_page_is_quick_with_many_topics_and_groups() {
    let count = if proof::is_full_size() { 10_000 } else { 20 };
    let broker = start();
    let mut client = Client::connect_within(broker.address(), Duration::from_secs(120)).expect("the broker listens");
    let topics = Vec::from_iter((0..count).map(|number| format!("topic-{number}")));
    topics.chunks(500).for_each(|topics| create_with_three_records(&mut client, topics));
    create_with_three_records(&mut client, &["shared".to_owned()]);
    find_coordinator(&mut client, 0, "group-0");
    for (number, topic) in topics.iter().enumerate() {
        commit_first_record(&mut client, &format!("group-{number}"), [topic, "shared"]);
    }
    register_transactional_id(&mut client, "payments");

    let time = |path: &&'static str| {
        let began_at = wait::now();
        let len = get(broker.admin_address(), path).len();
        let took = began_at.elapsed();
        println!("{:5} ms {len:9} bytes  {path}", took.as_millis());
        (took, *path)
    };
    let (slowest, path) = PATHS.iter().map(time).max().expect("there are pages");
    proof::report("ms of the slowest page", slowest.as_millis());

    for (list, lag, expected) in [("topics", 2, count + 1), ("groups", 4, count)] {
        let list = get_json(broker.admin_address(), &format!("/api/v1/{list}"));
        let items = list["items"].as_array().expect("a list has items");
        assert_eq!(items.iter().filter(|it| it["lag"] == lag && it["lag_seconds"].is_number()).count(), expected);
    }
    assert!(slowest <= proof::limit(PAGE_TIME_MAX), "{path} took {slowest:?}");
}

#[test]
fn a_huge_incompressible_record_takes_little_memory() {
    let mut state = 1_u64;
    let xorshift = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    };
    let words = Vec::from_iter(std::iter::repeat_with(xorshift).take(huge_len() / 8));
    look_at_huge_record("an uncompressed record", Compression::None, words.as_flattened());
}

#[test]
fn a_huge_record_that_compresses_to_little_takes_little_memory() {
    look_at_huge_record("a compressed record", Compression::Zstd, &b"0123456789".repeat(huge_len() / 10));
}

#[test]
fn a_long_search_takes_little_memory_and_spares_a_producer() {
    let mut broker = start();
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "orders", SEARCHED_PARTITIONS, &[]);
    requests::make_topic(&mut client, "neighbour", 1, &[]);
    let orders = Vec::from_iter((0..ORDERS_PER_BATCH).map(|id| order(id, "delivered", 20)));
    let ordinary = batch(Compression::None, now(), &orders);
    let bytes = if proof::is_full_size() { 10_000 * MB } else { 10 * MB };
    let batches = bytes.div_ceil(ordinary.len() as u64 * SEARCHED_PARTITIONS as u64);
    // With acks=all, no dirty pages are left to slow the producer down later.
    (0..batches).for_each(|_| write(&mut client, "orders", SEARCHED_PARTITIONS, &ordinary));
    write(&mut client, "orders", SEARCHED_PARTITIONS, &batch(Compression::None, now(), &[order(0, NEEDLE, 9_000)]));

    let at_rest = restart(&mut broker, &[("orders", SEARCHED_PARTITIONS), ("neighbour", 1)]);
    let mut producer = Producer::connect(&broker);
    let searches = [
        ("text", NEEDLE, batches),
        ("regex", "lost-%5Ba-z%5D%2B", batches.div_ceil(5)),
        ("json_path", "$.total%3E1000", batches.div_ceil(5)),
    ];
    let outcomes = searches.map(|(kind, text, last_batches)| {
        let path = format!("/api/v1/topics/orders/search?match={kind}&q={text}");
        let mut search = Search::new(broker.admin_address(), path, (batches - last_batches) * ORDERS_PER_BATCH);
        let records = (last_batches * ORDERS_PER_BATCH + 1) * SEARCHED_PARTITIONS as u64;
        let mut turns = Vec::new();
        let growth = growth(&broker, at_rest, kind, || {
            while search.position.is_some() {
                turns.push([producer.p99_alone(), producer.p99_beside(|| search.advance(records / TURNS))]);
            }
        });
        assert_eq!((search.scanned_records, search.matches.len()), (records, SEARCHED_PARTITIONS as usize), "{kind}");
        assert!(search.matches.iter().all(|record| record["offset"] == batches * ORDERS_PER_BATCH), "{kind}");

        let megabytes = last_batches * ordinary.len() as u64 * SEARCHED_PARTITIONS as u64 / MB;
        println!("{kind}: {megabytes} MB in {:?}; p99 alone and beside it: {turns:?}", search.time);
        let [alone, beside] = [0, 1].map(|side| percentile(turns.iter().map(|turn| turn[side]).collect(), 50));
        proof::report(&format!("MB/s of a {kind} search"), (megabytes as f64 / search.time.as_secs_f64()) as u128);
        proof::report(&format!("MB of memory for a {kind} search"), growth.div_ceil(MB).into());
        proof::report(&format!("µs of a write without a {kind} search, p99"), alone.as_micros());
        proof::report(&format!("µs of a write beside a {kind} search, p99"), beside.as_micros());
        (kind, growth, alone, beside)
    });
    for (kind, growth, alone, beside) in outcomes {
        assert!(growth <= GROWTH_BYTES_MAX, "a {kind} search took {} MB", growth / MB);
        if proof::has_time_limits() {
            assert!(beside <= 2 * alone, "a {kind} search raised the p99 from {alone:?} to {beside:?}");
        }
    }
}

/// At the small size, it is still more than a response holds of a record.
fn huge_len() -> usize {
    (if proof::is_full_size() { 100 * MB } else { 10 * MB }) as usize
}

/// Stores `value` between two small records, and reads it in every way.
fn look_at_huge_record(what: &str, compression: Compression, value: &[u8]) {
    let mut broker = start();
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "huge", 1, &[("max.message.bytes", "104857600")]);
    let time = now();
    write(&mut client, "huge", 1, &batch(Compression::None, time - 1, &["first"]));
    write(&mut client, "huge", 1, &batch(compression, time, &[value]));
    write(&mut client, "huge", 1, &batch(Compression::None, time + 1, &[NEEDLE]));

    let (at_rest, address) = (restart(&mut broker, &[("huge", 1)]), broker.admin_address());
    let mut highest = 0;
    let mut measure = |path: &str, read: &dyn Fn(&str)| {
        highest = highest.max(growth(&broker, at_rest, path, || read(path)));
    };
    let (page, api) = ("/topics/huge", "/api/v1/topics/huge");
    let has = |text: &'static str| move |path: &str| assert!(get(address, path).contains(text), "{path} lacks {text}");
    let is_huge = |record: &Value| record["offset"] == 1 && record["truncated"]["value_bytes"] == value.len();
    let begins_with_it = |path: &str| assert!(is_huge(&get_json(address, path)["records"][0]), "{path}");

    measure(&format!("{page}/partitions/0/records/1"), &has("/records/1/value"));
    measure(&format!("{page}/records"), &has("/partitions/0/records/1\""));
    measure(&format!("{page}/records?from=@{time}"), &has("/partitions/0/records/1\""));
    measure(&format!("{api}/partitions/0/records/1"), &|path| assert!(is_huge(&get_json(address, path))));
    measure(&format!("{api}/records?from=1"), &begins_with_it);
    measure(&format!("{api}/records?from=@{time}"), &begins_with_it);
    measure(&format!("{api}/search?q={NEEDLE}"), &|path| {
        let mut search = Search::new(address, path.to_owned(), 0);
        search.advance(u64::MAX);
        assert_eq!((search.scanned_records, search.matches.len()), (3, 2));
        assert!(search.matches[0]["error"].is_string(), "the rest of the huge record is not searched");
        assert_eq!(search.matches[1]["value"], NEEDLE);
    });
    for (path, prefix) in [("events?from=beginning", "data: "), ("download", "")] {
        measure(&format!("{api}/{path}"), &|path| {
            let lines = open(address, path).lines().map(|line| line.expect("the stream goes on"));
            let records = lines.filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix(prefix)?).ok());
            let records = Vec::from_iter(records.take(3));
            assert!(records.len() == 3 && is_huge(&records[1]) && records[2]["value"] == NEEDLE, "{path}");
        });
    }
    measure(&format!("{api}/partitions/0/records/1/value"), &|path| {
        let mut downloaded = Vec::new();
        open(address, path).read_to_end(&mut downloaded).expect("the download ends");
        assert!(downloaded == value, "the download differs, and has {} of {} bytes", downloaded.len(), value.len());
    });
    proof::report(&format!("MB of memory for {what}"), highest.div_ceil(MB).into());
    // The small record would fit into the limit several times, and the debug binary alone comes close to it.
    assert!(!proof::is_full_size() || highest <= GROWTH_BYTES_MAX, "{what} took {} MB", highest / MB);
}

/// A search that follows its cursor.
struct Search {
    address: SocketAddr,
    path: String,
    /// The parameter that says where the next step begins; `None` at the end.
    position: Option<String>,
    matches: Vec<Value>,
    scanned_records: u64,
    time: Duration,
}

impl Search {
    fn new(address: SocketAddr, path: String, offset: u64) -> Search {
        let position = Some(format!("from={offset}"));
        Search { address, path, position, matches: Vec::new(), scanned_records: 0, time: Duration::ZERO }
    }

    /// Takes steps until `records` more are scanned, or none is left.
    fn advance(&mut self, records: u64) {
        let (began_at, goal) = (wait::now(), self.scanned_records.saturating_add(records));
        while let Some(position) = self.position.as_ref().filter(|_| self.scanned_records < goal) {
            let step = get_json(self.address, &format!("{}&{position}", self.path));
            let next = step["cursor"].as_str().map(|cursor| format!("cursor={cursor}"));
            assert_ne!(next, self.position, "the search makes no progress");
            self.position = next;
            self.matches.extend_from_slice(step["records"].as_array().expect("a step has records"));
            self.scanned_records += step["scanned_records"].as_u64().expect("a step counts its records");
        }
        self.time += began_at.elapsed();
    }
}

/// Writes a small record with `acks=all` every few milliseconds. Its connections are on all threads of the broker, so that it shares one
/// with any search.
struct Producer(Vec<Client>);

impl Producer {
    fn connect(broker: &Broker) -> Producer {
        let threads = thread::available_parallelism().map_or(1, usize::from);
        Producer((0..4 * threads).map(|_| broker.client().expect("the broker listens")).collect())
    }

    fn p99_alone(&mut self) -> Duration {
        let end = wait::now() + Duration::from_millis(if proof::is_full_size() { 2_500 } else { 20 });
        self.p99_until(|| wait::now() >= end)
    }

    fn p99_beside(&mut self, load: impl FnOnce() + Send) -> Duration {
        thread::scope(|scope| {
            let load = scope.spawn(load);
            self.p99_until(|| load.is_finished())
        })
    }

    fn p99_until(&mut self, is_over: impl Fn() -> bool) -> Duration {
        let (record, mut times) = (batch(Compression::None, now(), &[[7; 100]]), Vec::new());
        let ended = wait::for_up_to(4 * wait::TIMEOUT, || {
            self.0.rotate_left(1);
            let began_at = wait::now();
            write(&mut self.0[0], "neighbour", 1, &record);
            times.push(began_at.elapsed());
            is_over().then_some(())
        });
        ended.expect("the turn ends");
        percentile(times, 99)
    }
}

fn percentile(mut times: Vec<Duration>, percent: usize) -> Duration {
    times.sort_unstable();
    times[times.len() * percent / 100]
}

fn start() -> Broker {
    Launcher::default().setting("console.access", "open").admin().and_then(Launcher::start).expect("the broker starts")
}

/// Restarts the broker, so that no reader can reuse the memory that producing took. Returns its resident size once it serves the `topics`.
fn restart(broker: &mut Broker, topics: &[(&str, i32)]) -> u64 {
    broker.stop().and_then(|()| broker.start()).expect("the broker restarts");
    let mut client = broker.client().expect("the broker listens");
    for (topic, partition) in topics.iter().flat_map(|(topic, count)| (0..*count).map(move |index| (topic, index))) {
        let request = requests::list_offsets(topic, partition, -1);
        wait::until("the partition is served", || {
            let response = client.call(requests::LIST_OFFSETS_VERSION, &request).expect("ListOffsets has a response");
            (response.topics[0].partitions[0].error_code == 0).then_some(())
        });
    }
    ProcessUsage::reset_peak(broker.pid()).expect("the broker runs");
    ProcessUsage::of(broker.pid()).expect("the broker runs").peak_bytes
}

/// The bytes by which the broker's resident size exceeds `at_rest` during `work`. Memory that earlier work has left behind counts too.
fn growth(broker: &Broker, at_rest: u64, what: &str, work: impl FnOnce()) -> u64 {
    ProcessUsage::reset_peak(broker.pid()).expect("the broker runs");
    let began_at = wait::now();
    work();
    let usage = ProcessUsage::of(broker.pid()).expect("the broker runs");
    let growth = usage.peak_bytes.saturating_sub(at_rest);
    let (ms, anonymous) = (began_at.elapsed().as_millis(), usage.anonymous_bytes / MB);
    println!("{ms:5} ms, peak +{:3} MB, then {anonymous:3} MB anonymous  {what}", growth / MB);
    growth
}

/// Sends a GET, and returns the body as it arrives. With HTTP/1.0 it has no chunks, and ends with the connection.
fn open(address: SocketAddr, path: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&address, wait::TIMEOUT).expect("the console listens");
    stream.set_read_timeout(Some(wait::TIMEOUT)).expect("the timeout is not zero");
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes()).expect("the console reads");
    let mut response = BufReader::new(stream);
    let lines = response.by_ref().lines().map(|line| line.unwrap_or_else(|error| panic!("{path}: {error}")));
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    let is_ok = head.first().is_some_and(|status| status.ends_with(" 200 OK"));
    assert!(is_ok, "{path}: {head:?} {:?}", std::io::read_to_string(response));
    response
}

fn get(address: SocketAddr, path: &str) -> String {
    std::io::read_to_string(open(address, path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn get_json(address: SocketAddr, path: &str) -> Value {
    serde_json::from_str(&get(address, path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// About 1 KB of JSON. Its keys are in the order of the alphabet, so a search for the total reads all of it.
fn order(id: u64, status: &str, total: u32) -> String {
    let item = |line| json!({ "name": "a box of assorted screws", "price": 1.25, "sku": format!("sku-{id}-{line}") });
    json!({ "id": id, "items": Vec::from_iter((0..13).map(item)), "status": status, "total": total }).to_string()
}

/// The time in milliseconds since 1970.
fn now() -> i64 {
    UNIX_EPOCH.elapsed().expect("the clock is set").as_millis() as i64
}

fn batch(compression: Compression, timestamp: i64, values: &[impl AsRef<[u8]>]) -> Bytes {
    let mut builder = BatchBuilder::new(compression);
    values.iter().for_each(|value| builder.append(Timestamp(timestamp), None, Some(value.as_ref())));
    builder.build().bytes()
}

/// Writes `batch` to each of the first `partitions` of `topic`, with `acks=all`.
fn write(client: &mut Client, topic: &str, partitions: i32, batch: &Bytes) {
    let mut request = requests::produce(topic, 0, batch.clone(), -1).with_timeout_ms(30_000);
    let data = &mut request.topic_data[0].partition_data;
    *data = (0..partitions).map(|index| data[0].clone().with_index(index)).collect();
    let response = client.call(requests::PRODUCE_VERSION, &request).expect("Produce has a response");
    assert!(response.responses[0].partition_responses.iter().all(|it| it.error_code == 0), "{response:?}");
}

fn create_with_three_records(client: &mut Client, topics: &[String]) {
    let mut create = requests::create_topic("", 1, &[]).with_timeout_ms(120_000);
    create.topics = topics.iter().flat_map(|topic| requests::create_topic(topic, 1, &[]).topics).collect();
    let response = client.call(requests::CREATE_TOPICS_VERSION, &create).expect("CreateTopics has a response");
    assert_eq!(response.topics.iter().find(|topic| topic.error_code != 0), None);

    let records = batch(Compression::None, now(), &["one", "two", "three"]);
    let mut produce = requests::produce("", 0, Bytes::new(), 1);
    produce.topic_data = topics.iter().flat_map(|it| requests::produce(it, 0, records.clone(), 1).topic_data).collect();
    wait::until("every topic has its records", || {
        let response = client.call(requests::PRODUCE_VERSION, &produce).expect("Produce has a response");
        let failed = Vec::from_iter(response.responses.iter().filter(|it| it.partition_responses[0].error_code != 0));
        produce.topic_data.retain(|topic| failed.iter().any(|it| it.name == topic.name));
        failed.is_empty().then_some(())
    });
}

/// `key_type` is 0 for a group, and 1 for a transactional id.
fn find_coordinator(client: &mut Client, key_type: i8, key: &'static str) {
    let request = FindCoordinatorRequest::default().with_key_type(key_type).with_key(StrBytes::from_static_str(key));
    wait::until("a coordinator", || {
        client.call(FIND_COORDINATOR_VERSION, &request).ok().filter(|response| response.error_code == 0)
    });
}

fn commit_first_record(client: &mut Client, group: &str, topics: [&str; 2]) {
    let topic = |topic| {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(1);
        OffsetCommitRequestTopic::default().with_name(requests::topic_name(topic)).with_partitions(vec![partition])
    };
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics.map(topic).into());
    wait::until("the offsets are committed", || {
        let response = client.call(OFFSET_COMMIT_VERSION, &request).expect("OffsetCommit has a response");
        response.topics.iter().all(|topic| topic.partitions[0].error_code == 0).then_some(())
    });
}

fn register_transactional_id(client: &mut Client, id: &'static str) {
    find_coordinator(client, 1, id);
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(StrBytes::from_static_str(id))))
        .with_transaction_timeout_ms(60_000);
    wait::until("a producer id", || {
        client.call(INIT_PRODUCER_ID_VERSION, &request).ok().filter(|response| response.error_code == 0)
    });
}
