//! The data that the binaries of releases 0.3 to 0.6 have stored opens whole, goes on being used, and raises no false alarm.
//!
//! `data/recorder` has written `data/release-0.N.tar.gz`. The metadata has the nodes' addresses, so each test has a network of its own.

mod contents;
mod dead_jobs;
mod fixture;

use anyhow::{Context as _, Result, ensure};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::Value;
use testkit::network::in_own_network_with_hosts;
use testkit::wait::{self, TIMEOUT};
use testkit::{Broker, Launcher, OttlaCli};

use self::fixture::shell;
pub(crate) use self::fixture::{Fixture, checksums};
use crate::queues::support::ottla;
use crate::routine::judge::{OF_ABSENT_NODES, OF_THE_MACHINE};

/// The code with which a node waits for the others.
pub(crate) const FULL_STOP_REQUIRED: &str = "full-stop-required";

const PAUSED: &str = "deletion is paused";

/// One test for each fixture, with the way in which its nodes first start.
macro_rules! fixtures {
    ($($test:ident: $release:literal, $name:literal, $start:ident;)*) => {$(
        #[test]
        fn $test() {
            with_fixture($release, $name, |fixture| opens_whole(fixture, $start));
        }
    )*};
}

fixtures! {
    a_stopped_node_of_0_3_opens_after_interrupted_starts: "0.3", "node-stopped", with_interruptions;
    a_killed_node_of_0_3_opens_after_a_power_cut: "0.3", "node-killed", after_power_cut;
    a_killed_cluster_of_0_3_waits_for_a_majority: "0.3", "cluster-killed", one_by_one;

    a_killed_node_of_0_4_with_a_confirmed_retention_opens: "0.4", "node-confirmed-killed", after_power_cut;
    a_stopped_node_that_0_4_has_upgraded_opens: "0.4", "node-inherited-upgraded-stopped", together;
    a_stopped_cluster_of_0_4_opens_at_other_addresses: "0.4", "cluster-stopped", elsewhere;
    a_killed_cluster_that_0_4_has_not_upgraded_opens_after_interrupted_starts: "0.4", "cluster-inherited-killed", with_interruptions;

    a_stopped_node_that_0_5_has_not_upgraded_opens: "0.5", "node-inherited-stopped", together;
    a_killed_node_of_0_5_with_a_bucket_opens_after_interrupted_starts: "0.5", "bucket-killed", with_interruptions;
    a_stopped_cluster_of_0_5_waits_for_a_majority: "0.5", "cluster-stopped", one_by_one;
    a_killed_cluster_that_0_5_has_upgraded_opens_with_its_first_voter_list: "0.5", "cluster-inherited-upgraded-killed", as_grown;

    a_killed_node_that_0_6_has_not_upgraded_opens_after_a_power_cut: "0.6", "node-inherited-killed", after_power_cut;
    a_stopped_node_of_0_6_with_a_bucket_opens: "0.6", "bucket-stopped", together;
    a_killed_cluster_of_0_6_opens: "0.6", "cluster-killed", together;
    a_stopped_cluster_that_0_6_has_not_upgraded_waits_for_a_majority: "0.6", "cluster-inherited-stopped", one_by_one;
    a_killed_cluster_that_0_6_has_upgraded_opens: "0.6", "cluster-inherited-upgraded-killed", together;
}

#[test]
fn a_bucket_of_0_5_is_restored_whole() {
    with_fixture("0.5", "bucket-killed", restores_whole);
}

#[test]
fn a_bucket_of_0_6_is_restored_whole() {
    with_fixture("0.6", "bucket-stopped", restores_whole);
}

#[test]
fn a_retention_line_that_is_lost_in_the_upgrade_deletes_nothing_until_deletion_is_resumed() -> Result<()> {
    let mut fixture = Fixture::unpack("0.3", "node-stopped")?;
    fixture.lose_setting("log.retention.");
    let mut node = fixture.launcher(1).setting("log.retention.check.interval.ms", 1).start()?;
    let bootstrap = node.bootstrap();
    let ancient = || ottla(&bootstrap, "consume ancient --exit", "").expect("it is read");

    wait_for_problems(&node, &[PAUSED])?;
    node.kill()?;
    node.start()?;
    wait_for_problems(&node, &[PAUSED])?;
    assert_eq!(ancient(), "kept\n");

    ottla(&bootstrap, "cluster resume-deletion --yes", "")?;
    wait::until("the built-in retention deletes the record", || ancient().is_empty().then_some(()));
    Ok(())
}

fn with_fixture(release: &'static str, name: &'static str, test: impl FnOnce(&mut Fixture) -> Result<()>) {
    let unpack_and_test = || test(&mut Fixture::unpack(release, name)?);
    in_own_network_with_hosts(|| (), |_| unpack_and_test().unwrap_or_else(|error| panic!("{error:#}")));
}

fn opens_whole(fixture: &mut Fixture, start: fn(&mut Fixture) -> Result<Vec<Broker>>) -> Result<()> {
    // The cluster's own retention makes that harmless.
    if fixture.is("confirmed") {
        fixture.lose_setting("log.retention.");
    }
    let mut nodes = start(fixture)?;
    nodes.iter_mut().try_for_each(Broker::wait_until_ready)?;
    let is_paused = fixture.has_unknown_retention();
    wait_for_problems(&nodes[0], if is_paused { &[PAUSED] } else { &[] })?;
    contents::run(&nodes[0], &fixture.parts, &["Always", "At first"])?;

    if is_paused {
        ottla(&nodes[0].bootstrap(), "cluster resume-deletion --yes", "")?;
        wait_for_problems(&nodes[0], &[])?;
    }
    use_contents(fixture, &nodes[0])?;
    nodes.iter().try_for_each(|node| check_warnings(&node.stderr(), &first_warnings(fixture)))?;

    // The migration, its wait and its pause all happen once.
    nodes.iter_mut().try_for_each(Broker::kill)?;
    let logged = Vec::from_iter(nodes.iter().map(|node| node.stderr().len()));
    nodes.iter_mut().try_for_each(Broker::spawn)?;
    nodes.iter_mut().try_for_each(Broker::wait_until_ready)?;
    wait_for_problems(&nodes[0], &[])?;
    contents::run(&nodes[0], &fixture.parts, &["Always", "Afterwards", "Upgrade"])?;
    wait_for_problems(&nodes[0], &[])?;
    nodes.iter().zip(logged).try_for_each(|(node, logged)| check_warnings(&node.stderr()[logged..], &[]))
}

fn restores_whole(fixture: &mut Fixture) -> Result<()> {
    let node = fixture.empty_launcher().redis()?.start()?;
    for command in ["backup verify", "cluster restore --yes", "backup attach --take-over --yes"] {
        ottla(&node.bootstrap(), command, "").context(command)?;
    }
    wait_for_problems(&node, &[PAUSED])?;
    contents::run(&node, &fixture.parts, &["Always", "At first"])?;

    ottla(&node.bootstrap(), "cluster resume-deletion --yes", "")?;
    use_contents(fixture, &node)?;
    contents::run(&node, &fixture.parts, &["Afterwards"])
}

fn together(fixture: &mut Fixture) -> Result<Vec<Broker>> {
    fixture.node_ids().map(|id| fixture.member(id)?.spawn()).collect()
}

/// Node 1 has the configuration of a sole voter to which the others were added.
fn as_grown(fixture: &mut Fixture) -> Result<Vec<Broker>> {
    fixture.lose_setting("default.replication.factor");
    let first = fixture.member(1)?.setting("controller.quorum.voters", format!("1@{}", fixture.controller(1)));
    let others = fixture.node_ids().skip(1).map(|id| fixture.member(id)?.spawn());
    [first.spawn()].into_iter().chain(others).collect()
}

fn elsewhere(fixture: &mut Fixture) -> Result<Vec<Broker>> {
    fixture.move_nodes();
    together(fixture)
}

/// Only the journal has the last records.
fn after_power_cut(fixture: &mut Fixture) -> Result<Vec<Broker>> {
    shell(fixture.path(), "truncate --no-create --size 0 1?/recent-?/*.log")?;
    together(fixture)
}

/// One voter and the broker change nothing. With a second voter they go on.
fn one_by_one(fixture: &mut Fixture) -> Result<Vec<Broker>> {
    let before = checksums(fixture.path())?;
    let [mut first, broker] = [fixture.member(1)?.spawn()?, fixture.member(4)?.spawn()?];
    first.wait_for_log(FULL_STOP_REQUIRED);
    broker.wait_for_log(FULL_STOP_REQUIRED);
    first.stop()?;
    assert_eq!(checksums(fixture.path())?, before);

    first.spawn()?;
    let second = fixture.member(2)?.start()?;
    first.wait_until_ready()?;
    Ok(vec![first, second, fixture.member(3)?.spawn()?, broker])
}

/// Node 1 is killed at ever later syncs of its start, until one start is complete.
fn with_interruptions(fixture: &mut Fixture) -> Result<Vec<Broker>> {
    // It has no quorum without node 1.
    let second = fixture.is("cluster").then(|| fixture.member(2)?.spawn()).transpose()?;
    let mut syncs = 1;
    loop {
        let mut node = killed_at_sync(fixture.member(1)?, syncs).spawn()?;
        let outcome = node.wait_until_ready();
        check_warnings(&node.stderr(), &first_warnings(fixture))?;
        match outcome {
            Ok(()) => break,
            Err(error) if node.is_running() || syncs > 1000 => return Err(error),
            Err(_) => syncs += 1 + syncs / 4,
        }
    }
    ensure!(syncs > 3, "the start was hardly interrupted");

    let mut nodes = vec![fixture.member(1)?.spawn()?];
    nodes.extend(second);
    for id in fixture.node_ids().skip(2) {
        nodes.push(fixture.member(id)?.spawn()?);
    }
    Ok(nodes)
}

/// strace counts the calls of each thread and each kind by themselves.
fn killed_at_sync(launcher: Launcher, count: u32) -> Launcher {
    let syncs = "fsync,fdatasync,syncfs";
    let command = format!("strace -D -f -qq -o /dev/null -e trace={syncs} -e inject={syncs}:signal=KILL:when={count}");
    launcher.started_by(command.split(' ').map(str::to_owned).collect())
}

fn use_contents(fixture: &Fixture, node: &Broker) -> Result<()> {
    contents::run(node, &fixture.parts, &["Use"])?;

    // The recorder has left a transaction of this id open.
    let producer: BaseProducer = e2e::config(&node.bootstrap(), &[("transactional.id", "shop")]).create()?;
    producer.init_transactions(TIMEOUT)?;
    producer.begin_transaction()?;
    producer.send(BaseRecord::<(), str>::to("payments").payload("new")).map_err(|(error, _)| error)?;
    producer.commit_transaction(TIMEOUT)?;

    // The marker follows the response to the commit.
    let read = || ottla(&node.bootstrap(), "consume payments --isolation read_committed --exit", "");
    wait::for_up_to(TIMEOUT, || read().ok().filter(|values| values.ends_with("new\n")));
    assert_eq!(read()?, "first\nlast\nnew\n");
    Ok(())
}

/// Waits until the cluster has exactly one problem for each of the texts `expected`. Replicas that are catching up count as one.
fn wait_for_problems(node: &Broker, expected: &[&str]) -> Result<()> {
    let check = || {
        let output = OttlaCli::new(node.bootstrap()).run_to_end(&["cluster", "describe", "--json"], b"")?;
        let report: Value = output.stdout.parse().with_context(|| output.stderr.clone())?;
        let problems = report["problems"].as_array().context("a list of problems")?;
        let is_reported = |text: &&str| problems.iter().any(|problem| problem.to_string().contains(text));
        ensure!(problems.len() == expected.len() && expected.iter().all(is_reported), "{:#}", report["problems"]);
        Ok(())
    };
    let outcome = wait::for_up_to(TIMEOUT, || check().ok()).map_or_else(check, Ok);
    outcome.with_context(|| format!("{}the problems are not {expected:?}", node.stderr()))
}

/// The codes that the first start on `fixture` has a reason to log.
fn first_warnings(fixture: &Fixture) -> Vec<&'static str> {
    let codes = [("deletion-paused", fixture.has_unknown_retention()), (FULL_STOP_REQUIRED, fixture.needs_full_stop())];
    codes.into_iter().filter_map(|(code, has_reason)| has_reason.then_some(code)).collect()
}

fn check_warnings(log: &str, expected: &[&str]) -> Result<()> {
    let harmless = [expected, OF_ABSENT_NODES, OF_THE_MACHINE].concat();
    // A running or killed node may be in the middle of a line.
    for event in log.lines().filter_map(|line| line.parse::<Value>().ok()) {
        let is_alarm = event["level"] == "WARN" || event["level"] == "ERROR";
        ensure!(!is_alarm || harmless.iter().any(|code| event["code"] == *code), "{log}a node has logged {event}");
    }
    Ok(())
}
