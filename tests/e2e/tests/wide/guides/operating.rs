//! The commands of the guides for operators. They run on one node, which is mirrored, damaged, repaired, and then joined by a broker.

use std::cell::RefCell;

use tempfile::TempDir;
use testkit::network::in_own_network;
use testkit::wait;

use super::{Block, blocks_missing_from, using};
use crate::manual::{commands, run, shell_blocks};
use crate::terminal::Terminal;

const ACLS: &str = include_str!("../../../../../docs/operating/acls.md");
const BACKUP: &str = include_str!("../../../../../docs/operating/backup.md");
const CHECKLIST: &str = include_str!("../../../../../docs/operating/checklist.md");
const CLUSTER: &str = include_str!("../../../../../docs/operating/cluster.md");
const DISK_BACKUP: &str = include_str!("../../../../../docs/operating/disk-backup.md");
const DOCKER: &str = include_str!("../../../../../docs/operating/docker.md");
const INSTALL: &str = include_str!("../../../../../docs/operating/install.md");
const KUBERNETES: &str = include_str!("../../../../../docs/operating/kubernetes.md");
const MIGRATION: &str = include_str!("../../../../../docs/operating/migration.md");
const MONITORING: &str = include_str!("../../../../../docs/operating/monitoring.md");
const MOVING: &str = include_str!("../../../../../docs/operating/moving-partitions.md");
const RECOVERY: &str = include_str!("../../../../../docs/operating/recovery.md");
const SECOND_SITE: &str = include_str!("../../../../../docs/operating/second-site.md");
const SECURITY: &str = include_str!("../../../../../docs/operating/security.md");
const STORAGE: &str = include_str!("../../../../../docs/operating/storage.md");
const TIERED_STORAGE: &str = include_str!("../../../../../docs/operating/tiered-storage.md");
const TROUBLESHOOTING: &str = include_str!("../../../../../docs/operating/troubleshooting.md");
const UPGRADES: &str = include_str!("../../../../../docs/operating/upgrades.md");

/// The sections that other tests run in CI. Those tests fail if a section gets a block that they do not run.
const OTHER_SECTIONS: &[(&str, &[&str])] = &[
    // `backup::manual`
    (
        BACKUP,
        &[
            "Back up",
            "Restore a topic",
            "Restore a cluster",
            "Continue the backup",
            "Restore an earlier point",
            "Rehearse",
        ],
    ),
    (TIERED_STORAGE, &["Turn it on"]),
    // `disk_backup`
    (DISK_BACKUP, &["Back up", "Restore"]),
    // `mirror`
    (MIGRATION, &["Define the source"]),
    (SECOND_SITE, &["Fail over"]),
    // `security::safe_cluster`
    (SECURITY, &["A safe cluster", "Connecting clients"]),
];

/// The blocks that CI does not run, by their page and first words.
const NOT_IN_CI: [(&str, &str); 6] = [
    // It needs a release build. The tidy check of the documents demands the same line in the README.
    (INSTALL, "cargo install"),
    // Both need the static release build, and the first also systemd. `package::tests` of xtask checks the files besides the binary.
    (INSTALL, "sudo dpkg"),
    (INSTALL, "tar -xzf"),
    // It downloads images and makes a release build, as the nightly workflow does. `compose` runs the block's `docker run`.
    (DOCKER, "docker build"),
    // It downloads Prometheus and Grafana. `compose` starts the nodes, and `monitoring` checks the settings and the dashboard.
    (MONITORING, "docker compose"),
    // It needs Kubernetes. `cargo xtask soak helm` installs the chart.
    (KUBERNETES, "helm install"),
];

/// The absolute paths that the pages' commands open. The test puts them below its own directory.
const PATHS: [&str; 2] = ["/etc/ottla/server.properties", "/disk2/ottla"];

/// Shell functions that stand in for the reader, who confirms a question and has the link for Kafka's tool.
const READER: &str = r#"
    ottla() {
        case "$*" in
            'cluster upgrade' | 'cluster rebalance' | 'quorum rebuild'*) set -- "$@" --yes ;;
        esac
        command ottla "$@"
    }
    kafka-configs.sh() { (exec -a kafka-configs.sh ottla "$@"); }
"#;

/// The pages' variables. Node 1 stands in for Apache Kafka, which `cargo xtask soak migration` uses.
const VARIABLES: [(&str, &str); 4] =
    [("KAFKA", "localhost:9092"), ("OTTLA", "localhost:19092"), ("STANDBY", "localhost:19092"), ("PASSWORD", "secret")];

/// Writes the settings of node 1, of the mirror's copy, and of broker 4.
const SETTINGS: &str = r#"
    mkdir -p etc/ottla copy broker-4
    printf '%s\n' authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer super.users=User:ANONYMOUS \
        group.initial.rebalance.delay.ms=0 {offsets,share.coordinator.state}.topic.num.partitions=1 \
        auto.balance.interval.ms=100 auto.balance.disk.max.percent=100 |
        tee server.properties copy/server.properties broker-4/server.properties
    printf '%s\n' "log.dirs=$PWD/disk1/ottla,$PWD/disk2/ottla" >> server.properties
    printf '%s\n' listeners=PLAINTEXT://localhost:19092 admin.listeners= \
        mirror.source.{kafka,main}.bootstrap.servers=localhost:9092 >> copy/server.properties
    printf '%s\n' node.id=4 process.roles=broker listeners=PLAINTEXT://localhost:9392 \
        controller.quorum.bootstrap.servers=localhost:9093 >> broker-4/server.properties
    ln -s "$PWD/server.properties" etc/ottla"#;

/// Lets node 1 accept other nodes, and leaves the default admin port to broker 4.
const GROWN: &str = "printf '%s\\n' listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093 admin.listeners= >> server.properties";

/// Describes a cluster that has a problem, for which the command exits with an error.
const REPORT: &str = "ottla cluster describe || true";

/// The words of `/healthz` and `/readyz`, and of `ottla config check`, when all is well.
const HEALTHY: &str = r#""status":"healthy""#;
const VALID_SETTINGS: &str = "A node can start with these settings.";

#[test]
fn every_command_of_the_guides_for_operators_is_run_and_succeeds() {
    let test = || {
        let operator =
            Operator { directory: tempfile::tempdir().expect("an empty directory"), run_blocks: RefCell::default() };
        operator.succeed(&format!("ip link set lo up\n{SETTINGS}"));

        let node = operator.start(".");
        operator.succeed("ottla topic create orders; seq 3 | ottla produce orders");
        operator.succeed("ottla consume orders --group billing --from beginning --exit");
        check_health(&operator);
        change_settings(&operator);
        mirror(&operator);
        let node = repair(&operator, node);
        node.interrupt();

        operator.succeed(GROWN);
        let _node = operator.start(".");
        let broker = add_broker(&operator);
        give_up_broker(&operator, broker);

        assert_no_block_is_left(operator.run_blocks.take());
    };
    in_own_network(|| (), test);
}

fn check_health(operator: &Operator) {
    let [wait_until_ready, _] = section(UPGRADES, "Rolling upgrade");
    operator.follow(wait_until_ready, &[HEALTHY]);

    let [endpoints] = section(MONITORING, "# Monitoring");
    operator.follow(endpoints, &[HEALTHY, "\nottla_info{"]);
    let [has_no_problems] = section(MONITORING, "Health checks");
    operator.follow(has_no_problems, &["true"]);

    let [first_steps] = section(TROUBLESHOOTING, "# Troubleshooting");
    operator.follow(first_steps, &["CONTROLLER", HEALTHY, VALID_SETTINGS, "log.dir.min.free.bytes"]);
    let [last_steps] = section(CHECKLIST, "Operations");
    operator.follow(last_steps, &[VALID_SETTINGS, "CONTROLLER"]);
}

fn change_settings(operator: &Operator) {
    let [add_acls] = section(ACLS, "# ACLs");
    operator.follow(add_acls, &["User:shop", "group billing"]);

    let [subscribe] = section(MONITORING, "Client metrics");
    operator.follow(subscribe, &[]);
    operator.wait_for(
        "kafka-configs.sh --bootstrap-server localhost:9092 --describe --entity-type client-metrics",
        "client_id=shop-.*",
    );

    let [confirm_retention] = section(UPGRADES, "Older data");
    operator.follow(confirm_retention, &[]);
    operator.wait_for("ottla config describe --cluster", "604800000");

    let [relocate] = section(STORAGE, "Moving replicas between disks");
    operator.succeed(r#"ottla partition relocate orders --broker 1 --to "$PWD/disk1/ottla""#);
    operator.follow(relocate, &[]);
    operator.wait_for("ls disk2/ottla", "orders-0\n");

    let [secure] = section(SECURITY, "On several machines");
    operator.follow(secure, &["secure/node-3 to /etc/ottla on c.example.com"]);
    let settings = operator.succeed("cat secure/node-3/server.properties");
    let expected = ["=CLIENTS://c.example.com:9092,", "=/etc/ottla/node.pem\n", "\nlog.dirs=/var/lib/ottla\n"];
    assert!(expected.iter().all(|words| settings.contains(words)), "{settings}");
}

/// Migrates to a second node, and then makes that a standby. Leaves the queue `emails` with 20 jobs.
fn mirror(operator: &Operator) {
    let copy = operator.start("copy");
    let [add_user] = section(MIGRATION, "What carries over");
    operator.follow(add_user, &[]);
    operator.wait_for("ottla user list -b $OTTLA", "billing");

    let [dry_run, create] = section(MIGRATION, "Mirror");
    operator.follow(dry_run, &["orders", "nothing was changed"]);
    operator.follow(create, &["created mirror kafka", "mirroring"]);
    operator.wait_for("ottla consume orders --from beginning --exit -b $OTTLA", "1\n2\n3\n");
    operator.wait_for("ottla acl list -b $OTTLA", "User:shop");

    let [promote, delete] = section(MIGRATION, "Cut over");
    operator.follow(promote, &["no difference in the 3 offsets", "promoted 1 topic"]);
    operator.follow(delete, &["deleted mirror kafka"]);

    // MirrorMaker takes minutes, so only `cargo xtask soak migration` starts it.
    let [configure, compare] = section(MIGRATION, "The way back");
    operator.follow(configure, &[]);
    operator.wait_for("cat back.properties", "\nottla.bootstrap.servers=localhost:19092\n");
    operator.follow(compare, &["true"]);
    operator.succeed("echo 4 | ottla produce orders -b $OTTLA");
    let difference = operator.attempt(compare.commands).expect_err("the source lacks a record");
    assert!(difference.contains("kafka.json"), "{difference}");

    let [stand_by] = section(SECOND_SITE, "Set it up");
    operator.succeed(
        "ottla topic delete orders --yes -b $STANDBY; ottla queue create emails; seq 20 | ottla queue add emails",
    );
    operator.follow(stand_by, &[]);
    operator.wait_for("ottla consume emails --from beginning --exit -b $STANDBY", "\n20\n");
    copy.interrupt();
}

/// Follows the runbooks for a single node, which loses the records of `orders` and then its metadata.
fn repair(operator: &Operator, node: Terminal) -> Terminal {
    let [rerun_jobs, acknowledge] = section(RECOVERY, "3. Records are lost");
    operator.succeed("ottla group reset-offsets emails --topic emails --to end --execute");
    operator.follow(rerun_jobs, &[]);
    let jobs = operator
        .succeed("ottla queue work emails --exit -- sh -c 'echo $(cat) >> jobs' > /dev/null 2>&1; sort -n jobs");
    assert_eq!(jobs, String::from_iter((11..=20).map(|job| format!("{job}\n"))));

    node.interrupt();
    operator.succeed("rm disk2/ottla/orders-0/*.log");
    let node = operator.start(".");
    operator.wait_for(REPORT, "orders-0 at offsets 0 to 2");
    operator.follow(acknowledge, &["offsets 0 to 2 of orders-0"]);
    operator.wait_for("ottla cluster describe", "CONTROLLER");

    node.interrupt();
    operator.succeed("rm -r disk?/ottla/__cluster_metadata-0");
    let [rebuild] = section(RECOVERY, "1. A node does not start");
    operator.follow(rebuild, &["rebuilt the metadata of node 1"]);
    let node = operator.start(".");
    operator.wait_for("ottla consume emails --from beginning --exit", "\n20\n");

    let [preview] = section(RECOVERY, "6. Deletion is paused");
    operator.succeed("ottla queue create emails");
    operator.follow(preview, &["may expire: billing", "deletion is still paused"]);
    operator.wait_for(REPORT, "deletion is paused");
    operator.succeed("ottla cluster resume-deletion --yes");
    node
}

fn add_broker(operator: &Operator) -> Terminal {
    let [_, upgrade] = section(UPGRADES, "Rolling upgrade");
    operator.follow(upgrade, &["upgraded the metadata version from 1"]);
    let broker = operator.start("broker-4");
    let [wait_until_ready] = section(CLUSTER, "Replace a node");
    operator.follow(wait_until_ready, &[HEALTHY, r#""node_id":4"#]);

    let [balance] = section(MOVING, "Automatic balancing");
    assert!(operator.succeed("ottla cluster rebalance --dry-run").contains("2 partitions to move"));
    operator.follow(balance, &[]);
    operator.wait_for("ottla cluster rebalance --dry-run", "no partition has to move");
    operator.wait_for("ottla partition reassignments --json", "[]");
    operator.succeed("ottla config alter --cluster --set auto.balance.enable=false");

    let [uncordon] = section(MOVING, "Cordoned brokers");
    operator.succeed("ottla broker drain 4 --yes");
    operator.follow(uncordon, &["cordoned.log.dirs is empty", "moved 2 partitions"]);
    broker
}

/// Stops the broker while it has the only replica of `orders`, and starts it again after the election.
fn give_up_broker(operator: &Operator, broker: Terminal) {
    operator.succeed("ottla partition reassign orders --partition 0 --to 4");
    operator.wait_for("ottla partition reassignments --json", "[]");
    operator.succeed("echo lost | ottla produce orders");
    broker.interrupt();
    operator.wait_for(REPORT, "offline");

    let [elect] = section(RECOVERY, "2. A partition is offline");
    operator.succeed("ottla partition reassign orders --partition 0 --to 1");
    operator.follow(elect, &["elected the leaders of 1 partition"]);
    operator.succeed("echo new | ottla produce orders");
    assert_eq!(operator.succeed("ottla consume orders --from beginning --exit"), "new\n");

    let _broker = operator.start("broker-4");
    operator.wait_for(REPORT, "has set aside");
    let [list_strays] = section(RECOVERY, "4. Records are set aside");
    operator.follow_in("broker-4", list_strays, &["/orders-0.", "-stray"]);
}

fn assert_no_block_is_left(mut known: Vec<Block>) {
    known.extend(using::run_blocks());
    for &(page, headings) in OTHER_SECTIONS {
        known.extend(headings.iter().flat_map(|heading| Block::all_in(page, heading)));
    }
    for (page, first_words) in NOT_IN_CI {
        let found = Vec::from_iter(shell_blocks(page).into_iter().filter(|block| block.starts_with(first_words)));
        let [commands] = found[..] else { panic!("not exactly one block starts with {first_words}: {found:?}") };
        known.push(Block { page, commands });
    }

    let missing = blocks_missing_from(&known, "docs/operating");
    assert!(missing.is_empty(), "run these commands in this test, or add them to NOT_IN_CI:\n{}", missing.concat());
}

/// Follows the pages in one directory, and notes which blocks it has run.
struct Operator {
    directory: TempDir,
    run_blocks: RefCell<Vec<Block>>,
}

impl Operator {
    /// Starts a node with the `server.properties` in `folder`.
    fn start(&self, folder: &str) -> Terminal {
        let [start] = section(INSTALL, "Starting and stopping");
        let node = Terminal::run(&self.directory.path().join(folder), start.commands);
        node.wait_for("listening on");
        self.run_blocks.borrow_mut().push(start);
        node
    }

    /// Runs `block`, which must succeed and print all of `expected`.
    #[track_caller]
    fn follow(&self, block: Block, expected: &[&str]) {
        self.follow_in(".", block, expected);
    }

    #[track_caller]
    fn follow_in(&self, folder: &str, block: Block, expected: &[&str]) {
        let relocate = |commands: String, path: &str| commands.replace(path, &format!("\"$PWD\"{path}"));
        let commands = PATHS.into_iter().fold(block.commands.to_owned(), relocate);
        let output = self.succeed(&format!("cd {folder}\n{commands}"));
        for words in expected {
            assert!(output.contains(words), "{commands}does not print {words:?}:\n{output}");
        }
        self.run_blocks.borrow_mut().push(block);
    }

    #[track_caller]
    fn succeed(&self, commands: &str) -> String {
        match self.attempt(commands) {
            Ok(output) => output,
            Err(output) => panic!("{commands}\n{output}"),
        }
    }

    /// Repeats `commands` until they succeed and print `words`.
    #[track_caller]
    fn wait_for(&self, commands: &str, words: &str) {
        let mut last = Err(String::new());
        let found = wait::for_up_to(wait::TIMEOUT, || {
            last = self.attempt(commands);
            last.as_ref().is_ok_and(|output| output.contains(words)).then_some(())
        });
        assert!(found.is_some(), "{commands}\ndoes not print {words:?}: {last:?}");
    }

    fn attempt(&self, commands: &str) -> Result<String, String> {
        run(self.directory.path(), &VARIABLES, &format!("{READER}{commands}"))
    }
}

/// The blocks of a section that has exactly `N`.
fn section<const N: usize>(page: &'static str, heading: &str) -> [Block; N] {
    commands(page, heading).map(|commands| Block { page, commands })
}
