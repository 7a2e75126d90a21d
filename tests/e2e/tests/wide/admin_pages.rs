//! The admin pages `/metrics` and `/healthz`, compared with what was done to the node.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetCommitRequest, StrBytes};
use ottla_records::Compression;
use testkit::{Broker, Client, Cluster, ClusterPlan, Launcher, OttlaCli, Page, requests, wait};

const TOPIC: &str = "seen";
const GROUP: &str = "watchers";

fn start() -> Broker {
    Launcher::default().admin().and_then(Launcher::start).expect("the broker starts")
}

/// Every sample of `/metrics`, by its name with labels.
fn scrape(broker: &Broker) -> BTreeMap<String, f64> {
    let page = Page::get(broker.admin_address(), "/metrics").expect("an answer");
    assert_eq!(page.status, 200, "{page:?}");
    assert!(page.head.contains("text/plain; version=0.0.4"), "{}", page.head);
    let samples = page.body.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let (name, value) = line.rsplit_once(' ').expect("a name and a value");
        (name.to_owned(), value.parse().unwrap_or_else(|_| panic!("a number: {line}")))
    });
    samples.collect()
}

fn batch(records: usize) -> Bytes {
    requests::batch(Compression::None, vec![b"a record".as_slice(); records])
}

fn write(client: &mut Client, partition: i32, records: Bytes, acks: i16) {
    let request = requests::produce(TOPIC, partition, records, acks);
    let response = client.call(requests::PRODUCE_VERSION, &request).expect("Produce is answered");
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// The number of record bytes that a Fetch returns.
fn read(client: &mut Client, partition: i32) -> usize {
    let request = requests::fetch(TOPIC, partition, Offset::ZERO, 1 << 20, 0);
    let response = client.call(requests::FETCH_VERSION, &request).expect("Fetch is answered");
    let records = response.responses[0].partitions[0].records.as_ref();
    records.map_or(0, Bytes::len)
}

/// Commits an offset, as a consumer that is not a member.
fn commit(client: &mut Client, partition: i32, offset: i64) {
    let find = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str(GROUP));
    wait::until("the group has a coordinator", || {
        let found = client.call(2, &find).expect("FindCoordinator is answered");
        (found.error_code == 0).then_some(())
    });
    let partition =
        OffsetCommitRequestPartition::default().with_partition_index(partition).with_committed_offset(offset);
    let topic =
        OffsetCommitRequestTopic::default().with_name(requests::topic_name(TOPIC)).with_partitions(vec![partition]);
    let group_id = GroupId(StrBytes::from_static_str(GROUP));
    let request = OffsetCommitRequest::default().with_group_id(group_id).with_topics(vec![topic]);
    wait::until("the offset is committed", || {
        let committed = client.call(7, &request).expect("OffsetCommit is answered");
        (committed.topics[0].partitions[0].error_code == 0).then_some(())
    });
}

#[test]
fn metrics_match_what_was_produced_and_fetched() {
    let broker = start();
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, TOPIC, 2, &[]);
    for _ in 0..3 {
        write(&mut client, 0, batch(10), -1);
    }
    write(&mut client, 1, batch(5), 1);
    let written = 3 * batch(10).len() + batch(5).len();
    let taken = read(&mut client, 0);
    assert_eq!(taken, 3 * batch(10).len());

    let seen =
        wait::until("all is durable", || Some(scrape(&broker)).filter(|seen| seen["ottla_records_not_durable"] == 0.0));
    let check = |name: &str, value: f64| assert_eq!(seen.get(name), Some(&value), "{name}");
    for (of_all, of_topic, value) in [
        ("ottla_appended_records_total", "ottla_topic_appended_records_total", 35.0),
        ("ottla_appended_bytes_total", "ottla_topic_appended_bytes_total", written as f64),
        ("ottla_fetched_records_total", "ottla_topic_fetched_records_total", 30.0),
        ("ottla_fetched_bytes_total", "ottla_topic_fetched_bytes_total", taken as f64),
        ("ottla_log_size_bytes", "ottla_topic_log_size_bytes", written as f64),
    ] {
        check(of_all, value);
        check(&format!("{of_topic}{{topic=\"{TOPIC}\"}}"), value);
    }
    check("ottla_partitions{state=\"led\"}", 2.0);
    check("ottla_partitions{state=\"offline\"}", 0.0);
    check("ottla_request_duration_seconds_count{api=\"Produce\"}", 4.0);
    check("ottla_request_duration_seconds_bucket{api=\"Produce\",le=\"+Inf\"}", 4.0);
    check("ottla_request_duration_seconds_count{api=\"Fetch\"}", 1.0);
    check("ottla_request_memory_held_bytes", 0.0);
    check("ottla_request_memory_limit_bytes", 134_217_728.0);
    check(&format!("ottla_log_directory_online{{directory=\"{}\"}}", broker.data_dir().display()), 1.0);

    let syncs = format!("ottla_log_sync_duration_seconds_count{{directory=\"{}\"}}", broker.data_dir().display());
    assert!(seen[&syncs] >= 3.0, "each acks=all of one client waits for a sync of its own: {}", seen[&syncs]);
    assert!(seen["ottla_network_received_bytes_total"] > written as f64);
    assert!(seen["ottla_network_sent_bytes_total"] > taken as f64);
    assert!(seen["ottla_connections"] >= 1.0);
    assert!(seen["process_resident_memory_bytes"] > 1e6);
}

#[test]
fn a_refused_write_is_counted_by_its_error() {
    let broker = start();
    let mut client = broker.client().expect("the broker listens");
    let request = requests::produce("missing", 0, batch(1), -1);
    client.call(requests::PRODUCE_VERSION, &request).expect("Produce is answered");
    let refused = "ottla_request_errors_total{api=\"Produce\",error=\"UNKNOWN_TOPIC_OR_PARTITION\"}";
    assert_eq!(scrape(&broker).get(refused), Some(&1.0));
}

#[test]
fn a_deleted_topics_records_stay_in_the_totals() {
    let broker = start();
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, TOPIC, 1, &[]);
    write(&mut client, 0, batch(7), -1);
    let response = client.call(requests::DELETE_TOPICS_VERSION, &requests::delete_topic(TOPIC)).expect("an answer");
    assert_eq!(response.responses[0].error_code, 0);
    let seen = wait::until("the topic is gone", || {
        Some(scrape(&broker)).filter(|seen| !seen.keys().any(|name| name.contains("{topic=")))
    });
    assert_eq!(seen["ottla_appended_records_total"], 7.0);
    assert_eq!(seen["ottla_log_size_bytes"], 0.0);
}

#[test]
fn group_lag_counts_the_records_after_the_committed_offset() {
    let broker = start();
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, TOPIC, 2, &[]);
    write(&mut client, 0, batch(10), -1);
    write(&mut client, 1, batch(5), -1);
    commit(&mut client, 0, 4);

    let seen = scrape(&broker);
    assert_eq!(seen["ottla_groups{state=\"Empty\"}"], 1.0);
    assert_eq!(seen["ottla_groups{state=\"Stable\"}"], 0.0);
    let lag = format!("ottla_group_lag_records{{group=\"{GROUP}\",topic=\"{TOPIC}\"}}");
    assert_eq!(seen[&lag], 6.0, "nothing was committed in the other partition");
    commit(&mut client, 0, 10);
    assert_eq!(scrape(&broker)[&lag], 0.0);
}

#[test]
fn ended_connections_are_counted_by_cause() {
    let broker = start();
    let mut hostile = broker.client().expect("the broker listens");
    hostile.send_bytes(&[0xff; 8]).expect("it is sent");
    hostile.read_reply().expect("the broker closes");
    wait::until("it is counted", || {
        (scrape(&broker)["ottla_connections_ended_total{cause=\"frame\"}"] == 1.0).then_some(())
    });
}

#[test]
fn healthz_is_served_and_unknown_paths_are_not_found() {
    let mut broker = start();
    let page = Page::get(broker.admin_address(), "/healthz").expect("an answer");
    assert_eq!(page.status, 200);
    assert!(page.head.to_ascii_lowercase().contains("content-type: application/json"), "{}", page.head);
    assert!(page.body.starts_with(r#"{"status":"healthy","node_id":1,"cluster_id":""#), "{}", page.body);

    let status =
        |method: &str, path: &str| Page::request(broker.admin_address(), method, path).expect("an answer").status;
    assert_eq!(status("GET", "/"), 404);
    assert_eq!(status("GET", "/metrics/more"), 404);
    assert_eq!(status("POST", "/healthz"), 405);
    assert_eq!(status("HEAD", "/metrics"), 200);
    let address = broker.admin_address();
    broker.stop().expect("it stops");
    assert!(Page::get(address, "/healthz").is_err(), "nobody listens");
}

#[test]
fn healthz_reports_a_stopping_node_while_requests_are_still_answered() {
    let mut broker = start();
    let address = broker.admin_address();
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, TOPIC, 1, &[]);
    let received = || scrape(&broker)["ottla_network_received_bytes_total"];
    let before = received();
    let parked = requests::fetch(TOPIC, 0, Offset::ZERO, 1 << 20, 60_000);
    client.send(requests::FETCH_VERSION, &parked).expect("it is sent");
    wait::until("the Fetch has arrived", || (received() > before).then_some(()));

    std::thread::scope(|scope| {
        let stopped = scope.spawn(|| broker.stop());
        let page = wait::until("it is told", || Page::get(address, "/healthz").ok().filter(|page| page.status != 200));
        assert_eq!(page.status, 503);
        assert_eq!(page.body, "{\"status\":\"unhealthy\",\"reason\":\"the node is stopping\"}\n");
        stopped.join().expect("no panic").expect("it stops in time");
    });
}

#[test]
fn a_taken_admin_port_names_the_process_that_holds_it() {
    let holder = start();
    let listeners = format!("http://{}", holder.admin_address());
    let mut refused = Launcher::default().setting("admin.listeners", &listeners).spawn().expect("it runs");
    wait::until("it gives up", || (!refused.is_running()).then_some(()));
    let expected = format!(
        "ottla: {} is in use by process {} (ottla): stop it, or choose another port (admin.listeners={listeners})",
        holder.admin_address(),
        holder.pid()
    );
    assert!(refused.stderr().contains(&expected), "{}", refused.stderr());
}

/// Waits until the samples of `name` on `nodes` add up to `expected`.
fn wait_for_sum(cluster: &mut Cluster, nodes: &[u8], name: &str, expected: f64) {
    wait::until(&format!("{name} is {expected}"), || {
        let sum: f64 = nodes.iter().filter_map(|id| scrape(cluster.node(*id)).get(name).copied()).sum();
        (sum == expected).then_some(())
    });
}

fn write_to_leaders(cluster: &mut Cluster, records: usize) {
    let guide = cluster.leader(TOPIC, 0);
    (0..records).for_each(|_| e2e::write_to_each(cluster, guide, TOPIC, 3));
}

fn cluster_with_records() -> Cluster {
    let mut cluster = ClusterPlan::combined(3).with_admin_pages().start().expect("the cluster starts");
    requests::make_replicated_topic(&mut cluster.node(1).client().expect("it listens"), TOPIC, 3, 3, &[]);
    cluster.wait_until_in_sync(TOPIC);
    write_to_leaders(&mut cluster, 3);
    cluster
}

#[test]
fn the_lag_of_a_group_includes_partitions_that_other_nodes_lead() {
    let mut cluster = cluster_with_records();
    let reset = ["group", "reset-offsets", GROUP, "--topic", TOPIC, "--to", "beginning", "--execute"];
    OttlaCli::new(cluster.bootstrap()).run(&reset, b"").expect("the offsets are committed");
    let name = format!(r#"ottla_group_lag_records{{group="{GROUP}",topic="{TOPIC}"}}"#);
    wait_for_sum(&mut cluster, &[1, 2, 3], &name, 9.0);
}

#[test]
fn a_lost_node_and_a_lost_quorum_are_shown() {
    let mut cluster = cluster_with_records();
    let active = cluster.active_controller(1);
    let others: Vec<u8> = cluster.ids().filter(|id| *id != active).collect();
    let (lost, left) = (others[0], [active, others[1]]);
    wait_for_sum(&mut cluster, &[active], "ottla_active_controller", 1.0);
    cluster.node(lost).kill().expect("it ran until it was killed");
    wait_for_sum(&mut cluster, &left, "ottla_under_replicated_partitions", 3.0);
    write_to_leaders(&mut cluster, 5);
    wait::until("the lost node lacks the new records", || {
        let lag: f64 = left.iter().map(|id| scrape(cluster.node(*id))["ottla_replication_lag_records"]).sum();
        (lag >= 15.0).then_some(())
    });
    let described = OttlaCli::new(cluster.node(active).bootstrap()).run_to_end(&["cluster", "describe"], b"");
    let described = described.expect("it ends");
    assert_eq!(described.code, Some(1), "{described:?}");
    assert!(described.stdout.contains(&format!("ottla broker unregister {lost}")), "{described:?}");

    cluster.node(others[1]).kill().expect("it ran until it was killed");
    wait_for_sum(&mut cluster, &[active], "ottla_active_controller", 0.0);
    wait::until("/healthz names the silent quorum", || {
        let health = Page::get(cluster.node(active).admin_address(), "/healthz").expect("an answer");
        health.body.contains("the metadata quorum has been unreachable").then_some(())
    });

    others.iter().for_each(|id| cluster.node(*id).spawn().expect("it starts again"));
    cluster.wait_until_in_sync(TOPIC);
    wait_for_sum(&mut cluster, &left, "ottla_replication_lag_records", 0.0);
}
