//! Replicas move between the log directories of their node: throttled, across a kill, and while clients work.

use std::path::Path;
use std::thread;
use std::time::Duration;

use e2e::Load;
use ottla_protocol::messages::DescribeLogDirsRequest;
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, requests, wait};

const THROTTLE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// The two log directories of a node.
fn directories(root: &Path, node: u8) -> [String; 2] {
    ["a", "b"].map(|disk| root.join(format!("{disk}{node}")).display().to_string())
}

fn relocate(cli: &OttlaCli, node: u8, to: &str, options: &[&str]) {
    let line = ["partition", "relocate", "t", "--broker", &node.to_string(), "--to", to];
    cli.run(&[&line, options].concat(), b"").expect("the replicas move");
}

/// For each directory, `Some(true)` if it has the copy of the only partition, and `Some(false)` if it has the partition itself.
fn futures(broker: &Broker) -> Vec<Option<bool>> {
    let request = DescribeLogDirsRequest::default().with_topics(None);
    let described = broker.client().expect("it listens").call(4, &request).expect("an answer");
    described.results.iter().map(|directory| Some(directory.topics.first()?.partitions[0].is_future_key)).collect()
}

#[test]
fn a_move_is_throttled_can_be_cancelled_and_goes_on_after_a_kill() {
    let root = tempfile::tempdir().unwrap();
    let [a, b] = directories(root.path(), 1);
    let mut broker = Launcher::default().setting("log.dirs", format!("{a},{b}")).setting(THROTTLE, 1).start().unwrap();
    let cli = OttlaCli::new(broker.bootstrap());
    let line = format!("{}\n", "x".repeat(10_000));
    (0..12).for_each(|_| _ = cli.run(&["produce", "t"], line.as_bytes()).unwrap());
    relocate(&cli, 1, &b, &["--no-wait"]);
    assert_eq!(futures(&broker), [Some(false), Some(true)]);
    relocate(&cli, 1, &a, &[]);
    assert_eq!(futures(&broker), [Some(false), None]);

    relocate(&cli, 1, &b, &["--no-wait"]);
    broker.kill().unwrap();
    broker.start().unwrap();
    assert_eq!(futures(&broker), [Some(false), Some(true)]);
    let began_at = wait::now();
    cli.run(&["config", "alter", "--broker", "1", "--set", &format!("{THROTTLE}=100000")], b"").unwrap();
    wait::until("it has moved", || (futures(&broker) == [None, Some(false)]).then_some(()));
    assert!(began_at.elapsed() > Duration::from_millis(900));
    broker.stop().unwrap();
    broker.start().unwrap();
    assert_eq!(futures(&broker), [None, Some(false)]);
    assert!(cli.run(&["consume", "t", "--exit"], b"").unwrap() == line.repeat(12));
}

#[test]
fn leaders_and_followers_move_under_load() {
    let root = tempfile::tempdir().unwrap();
    let log_dirs = |node| directories(root.path(), node).join(",");
    let plan = (1..=3).fold(ClusterPlan::combined(3), |plan, node| plan.data_dir(node, log_dirs(node).as_ref()));
    let mut cluster = plan.start().unwrap();
    requests::make_replicated_topic(&mut cluster.node(1).client().unwrap(), "t", 3, 3, &[]);
    cluster.wait_until_in_sync("t");
    let (cli, load) = (OttlaCli::new(cluster.bootstrap()), Load::new(cluster.bootstrap(), "t".into(), 3));
    thread::scope(|scope| {
        let workers = load.start(scope);
        for node in cluster.ids() {
            for directory in directories(root.path(), node) {
                load.wait_for_work(100, 0);
                load.recorder().fault("move");
                relocate(&cli, node, &directory, &[]);
            }
        }
        relocate(&cli, 1, &directories(root.path(), 1)[0], &["--no-wait"]);
        load.recorder().fault("kill");
        cluster.node(1).kill().unwrap();
        cluster.node(1).start().unwrap();
        cluster.wait_until_in_sync("t");
        load.wait_for_work(100, 0);
        load.stop(workers);
    });
    load.drain().assert_clean("moves-between-directories");
}
