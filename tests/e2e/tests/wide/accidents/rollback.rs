//! Controllers are restored from older copies.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};
use ottla_protocol::messages::{FindCoordinatorRequest, InitProducerIdRequest, StrBytes};
use ottla_records::BatchBuilder;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use tempfile::TempDir;
use testkit::{Broker, Cluster, ClusterPlan, Launcher, OttlaCli, wait};

use super::state::register;
use crate::queues::support::ottla;

const METADATA: &str = "__cluster_metadata-0";
const REMEDY: &str = "`ottla quorum recover`";

#[test]
fn a_single_node_rejects_older_metadata_until_it_is_recovered() -> Result<()> {
    let mut node = Broker::start_default()?;
    let bootstrap = node.bootstrap();
    ottla(&bootstrap, "topic create t --partitions 1", "")?;
    let backup = Backup::of(&node, METADATA)?;
    ottla(&bootstrap, "produce t", "before")?;
    node.stop()?;

    backup.restore()?;
    node.start().expect_err("the metadata is older than the partitions");
    node.wait_for_log(REMEDY);
    recover(&node)?;
    node.start()?;

    ottla(&bootstrap, "produce t", "after")?;
    assert_eq!(consume(&bootstrap)?, "before\nafter\n");
    resume_deletion(&bootstrap);
    Ok(())
}

#[test]
fn a_sole_controller_is_restored_twice_from_one_backup() -> Result<()> {
    const CONTROLLER: u8 = 3;
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 2", "")?;
    ottla(&bootstrap, "topic create unreplicated --partitions 2 --replication-factor 1", "")?;
    wait_until_healthy(&bootstrap);
    let backup = Backup::of(cluster.node(CONTROLLER), "")?;

    for round in ["first", "second"] {
        ottla(&bootstrap, "produce t", round)?;
        cluster.node(CONTROLLER).kill()?;
        backup.restore()?;
        let rejections = |node: &Broker| node.stderr().matches(REMEDY).count();
        let earlier = rejections(cluster.node(CONTROLLER));
        cluster.node(CONTROLLER).spawn()?;
        wait::until("the rollback is reported", || (rejections(cluster.node(CONTROLLER)) > earlier).then_some(()));
        cluster.node(1).wait_for_log(REMEDY);
        assert!(consume(&bootstrap)?.contains(round), "the brokers go on serving");

        cluster.node(CONTROLLER).kill()?;
        recover(cluster.node(CONTROLLER))?;
        for command in ["quorum describe", "cluster resume-deletion --yes", "cluster describe"] {
            supervise(&mut cluster, command);
        }
    }

    ottla(&bootstrap, "produce t", "third")?;
    assert_eq!(consume(&bootstrap)?, "first\nsecond\nthird\n");
    Ok(())
}

#[test]
fn the_successor_of_a_lost_sole_controller_issues_no_schema_id_again() -> Result<()> {
    const CONTROLLER: u8 = 2;
    let mut cluster = ClusterPlan::dedicated(1, 1).start()?;
    let first = register(cluster.node(1), "before")?;
    cluster.node(CONTROLLER).kill()?;
    std::fs::remove_dir_all(cluster.node(CONTROLLER).data_dir())?;
    cluster.node(CONTROLLER).spawn()?;
    cluster.node(CONTROLLER).wait_for_log("see recovery.md");

    cluster.node(1).kill()?;
    std::fs::remove_dir_all(cluster.node(1).data_dir())?;
    cluster.node(1).start()?;
    assert!(register(cluster.node(1), "after")? > first);
    resume_deletion(&cluster.bootstrap());
    Ok(())
}

#[test]
fn the_voter_that_was_not_restored_keeps_its_metadata_and_recovers_the_others() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    let bootstrap = cluster.bootstrap();
    wait_until_healthy(&bootstrap);
    let backups = [Backup::of(cluster.node(2), "")?, Backup::of(cluster.node(3), "")?];
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 3", "")?;
    cluster.wait_until_in_sync("t");
    ottla(&bootstrap, "produce t", "before")?;
    cluster.stop()?;

    backups.iter().try_for_each(Backup::restore)?;
    [2, 3].into_iter().try_for_each(|id| cluster.node(id).spawn())?;
    [2, 3].into_iter().try_for_each(|id| cluster.node(id).wait_until_ready())?;
    cluster.node(1).spawn()?;
    cluster.node(1).wait_for_log("lacks changes that node 1 has seen");
    wait_until_paused(&cluster.node(2).bootstrap());

    cluster.ids().try_for_each(|id| cluster.node(id).kill())?;
    recover(cluster.node(1))?;
    cluster.node(1).start()?;
    supervise(&mut cluster, "quorum add 2");
    supervise(&mut cluster, "quorum add 3");
    resume_deletion(&bootstrap);

    ottla(&bootstrap, "produce t", "after")?;
    assert_eq!(consume(&bootstrap)?, "before\nafter\n");
    Ok(())
}

#[test]
fn a_recovery_reports_what_brokers_on_old_copies_lack() -> Result<()> {
    const CONTROLLER: u8 = 3;
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 2", "")?;
    ottla(&bootstrap, "topic create unreplicated --partitions 1 --replication-factor 1", "")?;
    cluster.wait_until_in_sync("t");
    let produce =
        || ["t", "unreplicated"].iter().try_for_each(|it| ottla(&bootstrap, &format!("produce {it}"), "a").map(drop));
    produce()?;
    let backups = [Backup::of(cluster.node(1), "")?, Backup::of(cluster.node(2), "")?];
    for id in [1, 2] {
        cluster.node(id).stop()?;
        cluster.node(id).start()?;
        cluster.wait_until_in_sync("t");
    }
    produce()?;
    let original = Backup::of(cluster.node(1), "")?;

    cluster.ids().try_for_each(|id| cluster.node(id).kill())?;
    backups.iter().try_for_each(Backup::restore)?;
    recover(cluster.node(CONTROLLER))?;

    wait::until("both losses are reported", || {
        let described = describe_supervised(&mut cluster)?;
        ["t-0 at offsets 1 to", "unreplicated-0 at offsets 1 to"].iter().all(|it| described.contains(it)).then_some(())
    });

    // The original now lacks what the copy has taken since.
    cluster.node(1).stop()?;
    original.restore()?;
    wait::until("the original is rejected", || {
        if !cluster.node(1).is_running() {
            cluster.node(1).spawn().expect("the process starts");
        }
        cluster.node(1).stderr().contains("start counter").then_some(())
    });
    Ok(())
}

#[test]
fn a_recovery_on_an_old_copy_learns_of_its_loss_from_the_other_controllers() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 1", "")?;
    ottla(&bootstrap, "produce t", "copied")?;
    let owner = cluster.leader("t", 0);
    let backup = Backup::of(cluster.node(owner), "")?;
    ottla(&bootstrap, "produce t", "lost")?;
    cluster.node(owner).stop()?;
    cluster.node(owner).start()?;

    cluster.ids().try_for_each(|id| cluster.node(id).kill())?;
    backup.restore()?;
    recover(cluster.node(owner))?;
    cluster.node(owner).start()?;
    ottla(&cluster.node(owner).bootstrap(), "produce t", "at the lost offset")?;

    wait::until("the repeated offset and the rest are reported", || {
        let described = describe_supervised(&mut cluster)?;
        ["1 to 1", "2 to 1000"].iter().all(|it| described.contains(it)).then_some(())
    });
    assert_eq!(consume(&bootstrap)?, "copied\nat the lost offset\n");
    Ok(())
}

#[test]
fn a_snapshot_from_the_last_run_of_a_broker_is_rejected_after_a_crash_and_after_a_shutdown() -> Result<()> {
    for crashes in [true, false] {
        let mut cluster = ClusterPlan::dedicated(1, 1).start()?;
        let (bootstrap, node) = (cluster.bootstrap(), cluster.node(1));
        ottla(&bootstrap, "topic create t --partitions 1", "")?;
        let backup = Backup::of(node, "")?;

        if crashes {
            // The first raise has reached the controller by the time of the second.
            let mut counters = BTreeSet::new();
            wait::until("the start counter has risen twice", || {
                ottla(&bootstrap, "produce t", "a").ok()?;
                let text = std::fs::read_to_string(node.data_dir().join(".start_counter")).ok()?;
                counters.extend(text.split_whitespace().next().map(str::to_owned));
                (counters.len() > 2).then_some(())
            });
            node.kill()?;
        } else {
            node.stop()?;
        }

        backup.restore()?;
        node.spawn()?;
        node.wait_for_log("its disk is an old copy");
    }
    Ok(())
}

#[test]
fn replicas_with_other_records_in_the_same_epoch_are_told_apart_after_a_recovery() -> Result<()> {
    const CONTROLLER: u8 = 3;
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 2", "")?;
    cluster.wait_until_in_sync("t");
    ottla(&bootstrap, "produce t", "common")?;
    ottla(&bootstrap, "produce t", "original")?;
    cluster.stop()?;

    // Restored nodes that go on repeat an epoch only by chance, so the test writes their batch.
    let segment = cluster.node(2).data_dir().join("t-0/00000000000000000000.log");
    let mut stored = ottla_records::batches(std::fs::read(&segment)?.into()).collect::<Result<Vec<_>, _>>()?;
    let last = *stored.pop().expect("a batch").header();
    let mut forked = BatchBuilder::default().producer(last.producer_id, last.producer_epoch, last.base_sequence);
    forked.append(last.max_timestamp, None, Some(b"restored"));
    stored.push(forked.build().with_position(last.base_offset, last.leader_epoch));
    std::fs::write(&segment, Vec::from_iter(stored.iter().flat_map(|batch| batch.bytes())))?;
    recover(cluster.node(CONTROLLER))?;

    wait::until("one side is set aside", || {
        let described = describe_supervised(&mut cluster)?;
        described.contains("has set aside records").then_some(())
    });
    cluster.wait_until_in_sync("t");
    let (served, leader) = (consume(&bootstrap)?, cluster.leader("t", 0));
    cluster.node(leader).stop()?;
    wait::until("the other replica serves the same", || consume(&bootstrap).ok().filter(|it| *it == served));
    Ok(())
}

#[test]
fn a_recovered_node_that_was_out_of_sync_does_not_excuse_an_old_copy() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 2 --config min.insync.replicas=1", "")?;
    wait_until_healthy(&bootstrap);
    ottla(&bootstrap, "produce t", "copied")?;
    let holders = Vec::from_iter(cluster.ids().filter(|id| cluster.node(*id).data_dir().join("t-0").exists()));
    let (behind, ahead) = (holders[0], holders[1]);
    cluster.node(behind).stop()?;
    let backup = Backup::of(cluster.node(ahead), "")?;
    ottla(&bootstrap, "produce t", "lost")?;
    cluster.node(ahead).stop()?;
    cluster.node(ahead).start()?;
    cluster.node(ahead).stop()?;
    cluster.node(behind).start()?;

    [behind, 6 - behind - ahead].into_iter().try_for_each(|id| cluster.node(id).kill())?;
    backup.restore()?;
    recover(cluster.node(behind))?;
    cluster.node(behind).start()?;

    wait::until("the loss is reported", || {
        let described = describe_supervised(&mut cluster)?;
        described.contains("t-0 at offsets 1 to").then_some(())
    });
    Ok(())
}

#[test]
fn one_voter_with_older_metadata_catches_up_without_a_pause() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    let backup = Backup::of(cluster.node(3), METADATA)?;
    ottla(&cluster.bootstrap(), "topic create t --partitions 1 --replication-factor 3", "")?;
    cluster.wait_until_in_sync("t");
    cluster.node(3).stop()?;

    backup.restore()?;
    cluster.node(3).start()?;
    wait_until_healthy(&cluster.node(3).bootstrap());
    assert_eq!(cluster.partitions(3, "t")?.len(), 1);
    Ok(())
}

#[test]
fn a_producer_loses_nothing_in_a_new_cluster_at_the_same_address() -> Result<()> {
    let mut node = Broker::start_default()?;
    let connect = |node: &Broker| -> Result<BaseProducer> {
        Ok(e2e::config(&node.bootstrap(), &[("enable.idempotence", "true")]).create()?)
    };
    let send = |producer: &BaseProducer, topic, value| -> Result<()> {
        producer.send(BaseRecord::<(), str>::to(topic).partition(0).payload(value)).map_err(|(error, _)| error)?;
        Ok(producer.flush(wait::TIMEOUT)?)
    };
    let running = connect(&node)?;
    send(&running, "earlier", "gone")?;

    node.stop()?;
    std::fs::remove_dir_all(node.data_dir())?;
    node.start()?;
    send(&connect(&node)?, "t", "new")?;
    send(&running, "t", "running")?;

    assert_eq!(ottla(&node.bootstrap(), "consume t --from beginning --exit", "")?, "new\nrunning\n");
    Ok(())
}

#[test]
#[expect(clippy::disallowed_types, reason = "takes the port of the process under test")]
fn a_restore_stays_declared_if_its_start_fails() -> Result<()> {
    let mut node = Broker::start_default()?;
    node.stop()?;

    let taken = std::net::TcpListener::bind("127.0.0.1:0")?;
    let restored = Launcher::default().data_dir(node.data_dir()).setting("restored.from.backup", true);
    let mut failing = restored.setting("listeners", format!("PLAINTEXT://{}", taken.local_addr()?)).spawn()?;
    wait::until("the node has exited", || (!failing.is_running()).then_some(()));

    node.start()?;
    node.wait_for_log("paused deletion after a restore");
    resume_deletion(&node.bootstrap());

    node.stop()?;
    node.start()?;
    ottla(&node.bootstrap(), "cluster describe", "").map(drop)
}

#[test]
fn a_restore_repeats_no_producer_epoch_and_its_end_is_stored() -> Result<()> {
    let mut node = Launcher::default().setting("transaction.state.log.num.partitions", 1).start()?;
    let mut producers = vec![init_producer(&node)?];
    let backup = Backup::of(&node, "")?;
    producers.push(init_producer(&node)?);
    node.stop()?;

    for _ in 0..2 {
        backup.restore()?;
        let mut restored =
            Launcher::default().data_dir(node.data_dir()).setting("restored.from.backup", true).start()?;
        let producer = init_producer(&restored)?;
        assert!(!producers.contains(&producer), "{producer:?} was issued before");
        assert_eq!(init_producer(&restored)?, (producer.0, producer.1 + 1));
        producers.push(producer);
        resume_deletion(&restored.bootstrap());
        restored.stop()?;
    }

    node.start()?;
    assert!(ottla(&node.bootstrap(), "config describe --cluster", "")?.contains("deletion.resumed.at"));
    Ok(())
}

#[test]
fn a_sole_voter_that_has_lost_its_vote_is_recovered() -> Result<()> {
    let mut node = Broker::start_default()?;
    ottla(&node.bootstrap(), "topic create t --partitions 1", "")?;
    ottla(&node.bootstrap(), "produce t", "kept")?;
    lose_vote(&mut node)?;

    recover(&node)?;
    node.start()?;
    resume_deletion(&node.bootstrap());
    assert_eq!(consume(&node.bootstrap())?, "kept\n");
    Ok(())
}

#[test]
fn one_of_three_voters_that_has_lost_its_vote_is_replaced() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    lose_vote(cluster.node(3))?;

    std::fs::remove_dir_all(cluster.node(3).data_dir())?;
    cluster.node(3).start()?;
    assert_no_alarm(cluster.node(3));
    Ok(())
}

fn lose_vote(node: &mut Broker) -> Result<()> {
    node.stop()?;
    std::fs::remove_file(node.data_dir().join(METADATA).join("quorum-state"))?;
    node.start().expect_err("it could vote twice");
    assert!(node.wait_for_log("is missing or outdated").contains(REMEDY));
    Ok(())
}

/// The id and epoch of a new producer with the same transactional id as all others.
fn init_producer(node: &Broker) -> Result<(i64, i16)> {
    let id = StrBytes::from_static_str("payments");
    let find = FindCoordinatorRequest::default().with_key_type(1).with_key(id.clone());
    let init =
        InitProducerIdRequest::default().with_transactional_id(Some(id.into())).with_transaction_timeout_ms(1000);

    let mut client = node.client()?;
    wait::until("a coordinator", || client.call(3, &find).ok().filter(|it| it.error_code == 0));
    let response = wait::until("a producer id", || client.call(4, &init).ok().filter(|it| it.error_code == 0));
    Ok((response.producer_id.0, response.producer_epoch))
}

/// Waits until the cluster is healthy, and checks that `node` has never logged a pause, a rollback or a loss.
#[track_caller]
pub(crate) fn assert_no_alarm(node: &Broker) {
    assert_no_loss(node);
    assert_eq!(node.stderr().lines().find(|line| line.contains("deletion-paused")), None);
}

/// Like [`assert_no_alarm`], for a node whose deletion was paused for a reason.
#[track_caller]
pub(crate) fn assert_no_loss(node: &Broker) {
    wait_until_healthy(&node.bootstrap());
    let log = node.stderr();
    for code in ["metadata-rolled-back", "segments-missing", "records-set-aside"] {
        assert_eq!(log.lines().find(|line| line.contains(code)), None);
    }
}

/// A snapshot of a directory of a running node.
pub(super) struct Backup {
    original: PathBuf,
    copy: TempDir,
}

impl Backup {
    pub(super) fn of(node: &Broker, directory: &str) -> Result<Backup> {
        let backup = Backup { original: node.data_dir().join(directory), copy: tempfile::tempdir()? };
        node.pause()?;
        backup.run(r#"cp -aT --sparse=always "$ORIGINAL" "$COPY""#)?;
        node.resume()?;
        Ok(backup)
    }

    pub(super) fn restore(&self) -> Result<()> {
        self.run(r#"rm -rf "$ORIGINAL" && cp -aT "$COPY" "$ORIGINAL""#)
    }

    fn run(&self, script: &str) -> Result<()> {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).env("ORIGINAL", &self.original).env("COPY", self.copy.path());
        ensure!(shell.status()?.success(), "{script}");
        Ok(())
    }
}

pub(super) fn recover(node: &Broker) -> Result<()> {
    let mut arguments = ["quorum", "recover", "--yes"].map(str::to_owned).to_vec();
    arguments.extend(node.overrides());
    OttlaCli::offline().run(&arguments, b"").map(drop)
}

/// Restarts the nodes that exit, as a service manager does, until `command` succeeds.
#[track_caller]
pub(super) fn supervise(cluster: &mut Cluster, command: &str) {
    wait::until(command, || {
        for id in cluster.ids() {
            if !cluster.node(id).is_running() {
                cluster.node(id).spawn().expect("the process starts");
            }
        }
        ottla(&cluster.node(1).bootstrap(), &format!("{command} --timeout 3"), "").ok()
    });
}

/// The output of `cluster describe`. It gives up soon: nodes may exit meanwhile, and only the next call starts them again.
fn describe_supervised(cluster: &mut Cluster) -> Option<String> {
    supervise(cluster, "quorum describe");
    let described = OttlaCli::new(cluster.bootstrap()).run_to_end(&["cluster", "describe", "--timeout", "3"], b"");
    Some(described.ok()?.stdout)
}

pub(crate) fn resume_deletion(bootstrap: &str) {
    wait_until_paused(bootstrap);
    wait::until("deletion is resumed", || ottla(bootstrap, "cluster resume-deletion --yes", "").ok());
    wait_until_healthy(bootstrap);
}

#[track_caller]
fn wait_until_paused(bootstrap: &str) {
    let describe = || OttlaCli::new(bootstrap).run_to_end(&["cluster", "describe"], b"").ok();
    wait::until("the pause is reported", || describe().filter(|output| output.stdout.contains("deletion is paused")));
}

#[track_caller]
fn wait_until_healthy(bootstrap: &str) {
    let describe = || OttlaCli::new(bootstrap).run_to_end(&["cluster", "describe"], b"").expect("it runs");
    let healthy = wait::for_up_to(wait::TIMEOUT, || (describe().code == Some(0)).then_some(()));
    assert!(healthy.is_some(), "{}", describe().stdout);
}

fn consume(bootstrap: &str) -> Result<String> {
    ottla(bootstrap, "consume t --from beginning --exit", "")
}
