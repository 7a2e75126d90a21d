//! Repeated kill -9 under load: no acknowledged record or committed offset is lost, nothing is duplicated, the broker serves again at once,
//! and groups resume where they were.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use e2e::{Load, Recorded, SESSION_TIMEOUT_MS};
use ottla_records::Compression;
use testkit::{Broker, proof, requests, wait};

const PARTITIONS: u32 = 4;

/// Before each kill, the producers of each library must have had this many records acknowledged since the last one, and each group member
/// this many commits. A record must also be in flight.
const RECORDS_BETWEEN_KILLS: u64 = 500;
const COMMITS_BETWEEN_KILLS: u64 = 10;

const SERVING_AGAIN: Duration = Duration::from_secs(1);
const SESSION_TIMEOUT: Duration = Duration::from_millis(SESSION_TIMEOUT_MS as u64);

/// Number of kills by default.
const FEW_KILLS: u64 = 20;

/// Measurements of all restarts.
#[derive(Debug, Default)]
struct Outages {
    /// From the start of the process to the first acknowledged record.
    serving: Vec<Duration>,
    /// From the start of the process until every group member has had a new commit acknowledged.
    going_on: Vec<Duration>,
    /// Start times of the processes, by the recorder's clock.
    restarts_ns: Vec<u64>,
}

/// A broker with the tests' topics, and the load for it.
fn under_load() -> (Broker, Load) {
    let broker = Broker::start_default().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "history", PARTITIONS as i32, &[]);
    requests::make_topic(&mut client, "probe", 1, &[]);
    let load = Load::new(broker.bootstrap(), "history".into(), PARTITIONS).with_java_and_groups();
    (broker, load)
}

/// Waits until the broker has acknowledged a record, retrying without pause.
fn wait_until_it_serves(broker: &Broker, probe: &Bytes) {
    wait::until("a record is acknowledged", || {
        let mut client = broker.client().ok()?;
        let produce = requests::produce("probe", 0, probe.clone(), -1);
        let response = client.call(requests::PRODUCE_VERSION, &produce).ok()?;
        (response.responses[0].partition_responses[0].error_code == 0).then_some(())
    });
}

/// Waits until every group member has had a commit acknowledged that began after `since_ns`.
fn wait_until_groups_go_on(load: &Load, since_ns: u64) {
    for progress in load.members() {
        wait::until(&format!("{progress} goes on"), || (progress.last_begun_ns() > since_ns).then_some(()));
    }
}

/// Kills the broker, runs `meanwhile`, and starts the broker again.
fn kill(broker: &mut Broker, load: &Load, probe: &Bytes, outages: &mut Outages, meanwhile: impl FnOnce(&Path)) {
    load.wait_for_work(RECORDS_BETWEEN_KILLS, COMMITS_BETWEEN_KILLS);
    load.recorder().fault("kill -9");
    broker.kill().expect("it ran until it was killed");
    meanwhile(broker.data_dir());
    let restart_ns = load.recorder().now_ns();
    broker.spawn().expect("it starts again");
    wait_until_it_serves(broker, probe);
    outages.serving.push(wait::now() - broker.started());
    wait_until_groups_go_on(load, restart_ns);
    outages.going_on.push(wait::now() - broker.started());
    outages.restarts_ns.push(restart_ns);
}

/// The median and the maximum.
fn summary(outages: &mut [Duration]) -> (Duration, Duration) {
    outages.sort_unstable();
    (outages[outages.len() / 2], outages[outages.len() - 1])
}

/// Judges the recording, and asserts that commits were looked at after the restarts.
fn judge(recorded: &Recorded, restarts_ns: &[u64]) {
    recorded.assert_clean("kill");
    let kept = recorded.groups.survived_restarts(restarts_ns);
    println!("{kept} offsets whose last acknowledged commit was found after a kill, before another was");
    // On a busy machine the members often win that race.
    let enough = if proof::has_time_limits() { restarts_ns.len() } else { 1 };
    assert!(kept >= enough, "members were faster than the offset_poller: {kept} looks in time");
}

#[test]
fn nothing_acknowledged_is_lost_or_duplicated() {
    let (mut broker, load) = under_load();
    let probe = requests::batch(Compression::None, [b"probe".as_slice()]);
    let mut outages = Outages::default();
    std::thread::scope(|scope| {
        let workers = load.start(scope);
        for _ in proof::cases(FEW_KILLS) {
            kill(&mut broker, &load, &probe, &mut outages, |_| {});
        }
        load.stop(workers);
    });
    let recorded = load.drain();

    proof::report("kills with groups", outages.serving.len() as u128);
    let (median, worst) = summary(&mut outages.serving);
    println!("{} kills; serving again after {median:?} (median), {worst:?} (worst)", outages.serving.len());
    let (group_median, group_worst) = summary(&mut outages.going_on);
    println!("groups go on after {group_median:?} (median), {group_worst:?} (worst)");
    judge(&recorded, &outages.restarts_ns);
    assert!(group_worst < proof::limit(SESSION_TIMEOUT), "groups go on after {group_worst:?} (worst)");
    assert!(worst < proof::limit(SERVING_AGAIN), "serving again after {median:?} (median), {worst:?} (worst)");
}

/// Copies a folder with its contents.
fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("--archive").arg("--no-target-directory").arg(from).arg(to).status();
    assert!(copied.expect("cp runs").success(), "copy {} to {}", from.display(), to.display());
}

/// The checker that judges all these tests must see what a broker must not do: lose records, have one twice, and take commits back.
#[test]
fn lost_and_doubled_records_and_lost_commits_are_detected() {
    let (mut broker, load) = under_load();
    let probe = requests::batch(Compression::None, [b"probe".as_slice()]);
    let aside = tempfile::tempdir().expect("a folder");
    let (before, after) = (aside.path().join("before"), aside.path().join("after"));
    let mut outages = Outages::default();
    std::thread::scope(|scope| {
        let workers = load.start(scope);
        kill(&mut broker, &load, &probe, &mut outages, |data| copy(data, &before));
        kill(&mut broker, &load, &probe, &mut outages, |data| {
            move_folder(data, &after);
            move_folder(&before, data);
        });
        // The first record of the load, once more.
        let first = requests::batch(Compression::None, [0_u64.to_be_bytes().as_slice()]);
        let again = requests::produce("history", 0, first, -1);
        let response = broker.client().expect("it listens").call(requests::PRODUCE_VERSION, &again).expect("an answer");
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
        load.stop(workers);
    });
    let recorded = load.drain();

    let report = history::check(&recorded.history);
    // A lost record that somebody had read shows as two records at one offset.
    for names in [&["lost-write", "inconsistent-offsets"][..], &["duplicate"]] {
        let is_found = report.anomalies.iter().any(|anomaly| names.contains(&anomaly.name()));
        assert!(is_found, "no {names:?} is found\n{report}");
    }
    let faults = recorded.group_faults();
    for name in ["went-back", "offset-went-back"] {
        assert!(faults.iter().any(|fault| fault.name() == name), "no {name} is found: {faults:#?}");
    }
}

#[expect(clippy::disallowed_methods, reason = "changes what the process under test left, outside of any simulation")]
fn move_folder(from: &Path, to: &Path) {
    std::fs::rename(from, to).expect("move a folder");
}
