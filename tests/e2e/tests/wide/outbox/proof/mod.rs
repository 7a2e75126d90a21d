//! Writers commit out of order while relays, brokers and the database are killed in turn. `ledger.rs` judges the result.

mod ledger;

use std::collections::BTreeSet;
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use rustix::process::Signal;
use serde_json::Value;
use testkit::{Cluster, ClusterPlan, OttlaCli, proof, wait};

use self::ledger::{Event, Violation};
use super::postgres::Postgres;
use super::records::{self, Record};
use super::relay::{QUICK, Relay};

const TOPICS: [&str; 2] = ["events-0", "events-1"];
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/wide/outbox/proof/writers.sql");

const WRITERS: u64 = 8;

/// The writers spread the transactions of a round over this time, so that its fault hits in the middle of their work.
const ROUND_SECONDS: u64 = 2;

const ROWS_A_SECOND_MIN: u128 = 10_000;

/// The faults in turn. Each node is killed, and so each leader and coordinator.
const FAULTS: [Fault; 6] = [
    Fault::KillRelay,
    Fault::KillNode(1),
    Fault::KillDatabase,
    Fault::KillNode(2),
    Fault::PauseRelay,
    Fault::KillNode(3),
];

#[derive(Debug, Clone, Copy)]
enum Fault {
    KillRelay,
    PauseRelay,
    KillNode(u8),
    KillDatabase,
}

struct World {
    relays: Vec<Relay>,
    postgres: Postgres,
    cluster: Cluster,
}

#[test]
fn every_committed_row_arrives_in_its_keys_order_and_fast_enough() -> Result<()> {
    let (rows, rounds, rows_at_once) = if proof::is_full_size() { (1_000_000, 30, 40) } else { (10_000, 6, 5) };
    let mut world = World::start()?;
    world.relays = vec![world.start_relay()?, world.start_relay()?];
    for fault in FAULTS.into_iter().cycle().take(rounds) {
        let (active, marked) = (world.active_relay(), world.count("published")?);
        let mut writers = world.start_writers(rows / rounds as u64, rows_at_once)?;
        world.postgres.wait_for(&format!("SELECT count(*) > {marked} FROM outbox WHERE published"), "t");
        world.suffer(fault, active, &mut writers).with_context(|| format!("{fault:?}"))?;
    }
    // Rollbacks and crashes of the database have left some rows to be written.
    while let Some(missing) = rows.checked_sub(world.count("true")?).filter(|missing| *missing > 0) {
        assert!(world.start_writers(missing * 5 / 4, rows_at_once)?.wait()?.success());
    }
    world.postgres.wait_until_published();
    world.relays.drain(..).try_for_each(|relay| relay.stop().map(drop))?;
    proof::report("rows", world.count("true")?.into());
    proof::report("faults", rounds as u128);
    proof::report("duplicates", world.check()? as u128);

    // One relay alone, with a backlog, and from its start.
    world.postgres.sql(&format!(
        "INSERT INTO outbox (event_type, key, payload)
        SELECT 'events-' || n % 2, 1000 + n % 1000, jsonb_build_object('version', n, 'filler', repeat('x', 100))
        FROM generate_series(1, {rows}) n"
    ))?;
    let (began_at, relay) = (wait::now(), world.start_relay()?);
    let is_done = || {
        let is_done = relay.metric("published_rows_total").is_ok_and(|published| published >= rows as f64);
        wait::observe(Duration::from_millis(50), || is_done.then_some(()))
    };
    assert!(wait::for_up_to(wait::TIMEOUT * 10, is_done).is_some(), "the backlog stays");
    let rate = u128::from(rows) * 1000 / (wait::now() - began_at).as_millis();
    proof::report("rows a second", rate);
    // With a small backlog, the start of the relay would decide the rate.
    if proof::has_time_limits() && proof::is_full_size() {
        assert!(rate >= ROWS_A_SECOND_MIN, "{rate} rows a second");
    }
    world.check().map(drop)
}

impl World {
    fn start() -> Result<World> {
        let cluster = QUICK
            .into_iter()
            .fold(ClusterPlan::combined(3), |plan, (name, value)| plan.setting(name, value))
            .start()?;
        for topic in TOPICS {
            OttlaCli::new(cluster.bootstrap())
                .run(&["topic", "create", topic, "--partitions=3", "--replication-factor=3"], b"")?;
        }
        let postgres = Postgres::with_outbox()?;
        postgres.sql(
            "CREATE TABLE keys (key int PRIMARY KEY, version int); INSERT INTO keys SELECT generate_series(1, 100), 0",
        )?;
        Ok(World { relays: Vec::new(), postgres, cluster })
    }

    fn start_relay(&self) -> Result<Relay> {
        Relay::start(&self.postgres.url(), &self.cluster.bootstrap(), &["--session-timeout=2s", "--poll-interval=5ms"])
    }

    fn start_writers(&self, rows: u64, rows_at_once: u64) -> Result<Child> {
        let each = rows.div_ceil(rows_at_once * WRITERS);
        let rate = (each * WRITERS / ROUND_SECONDS).max(100);
        let options =
            format!("--no-vacuum --client={WRITERS} --transactions={each} --rate={rate} --define=rows={rows_at_once}");
        let mut pgbench = self.postgres.client("pgbench");
        Ok(pgbench
            .args(options.split(' '))
            .args(["--file", SCRIPT])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?)
    }

    /// The index of a relay that publishes.
    fn active_relay(&self) -> usize {
        let is_active = |relay: &Relay| relay.metric("active").is_ok_and(|active| active == 1.0);
        wait::until("a relay is active", || {
            let active = self.relays.iter().position(is_active);
            wait::observe(Duration::from_millis(20), || active)
        })
    }

    /// Causes `fault`, and undoes it. Except without the database, all rows have to be published before that.
    fn suffer(&mut self, fault: Fault, active: usize, writers: &mut Child) -> Result<()> {
        match fault {
            Fault::KillRelay => self.relays[active].signal(Signal::KILL)?,
            Fault::PauseRelay => self.relays[active].signal(Signal::STOP)?,
            Fault::KillNode(id) => self.cluster.node(id).kill()?,
            Fault::KillDatabase => {
                self.postgres.crash()?;
                writers.wait()?;
                return self.postgres.start();
            }
        }
        assert!(writers.wait()?.success(), "pgbench has failed");
        self.postgres.wait_until_published();
        match fault {
            Fault::KillRelay => self.relays[active] = self.start_relay()?,
            Fault::PauseRelay => self.relays[active].signal(Signal::CONT)?,
            Fault::KillNode(id) => {
                self.cluster.node(id).start()?;
                for topic in TOPICS.into_iter().chain(["__consumer_offsets", "__transaction_state"]) {
                    self.cluster.wait_until_in_sync(topic);
                }
            }
            Fault::KillDatabase => {}
        }
        Ok(())
    }

    fn count(&self, condition: &str) -> Result<u64> {
        Ok(self.postgres.sql(&format!("SELECT count(*) FROM outbox WHERE {condition}"))?.parse()?)
    }

    /// Checks the topics at both isolation levels. Returns the number of duplicates, aborted ones included.
    fn check(&self) -> Result<usize> {
        let rows = self.postgres.sql("SELECT id, key, payload -> 'version' FROM outbox")?;
        let row = |line: &str| {
            let mut values = line.split('|');
            Some(Event {
                id: values.next()?.parse().ok()?,
                key: values.next()?.parse().ok()?,
                version: values.next()?.parse().ok()?,
            })
        };
        let committed: BTreeSet<Event> = rows.lines().map(row).collect::<Option<_>>().context("rows of numbers")?;
        let check = |isolation: &str| {
            let mut read = Vec::new();
            for topic in TOPICS {
                let take = |record: Record| read.push(event(&record).unwrap_or_else(|| panic!("{record:?}")));
                records::read(&self.cluster.bootstrap(), topic, isolation, take).expect("the topic can be read");
            }
            ledger::check(&committed, &read)
        };
        // The markers of the last transaction follow its commit.
        let complete = || Some(check("read_committed")).filter(|outcome| !matches!(outcome, Err(Violation::Lost(_))));
        let outcome = wait::for_up_to(wait::TIMEOUT, complete).unwrap_or_else(|| check("read_committed"));
        outcome.map_err(|violation| anyhow!("read_committed: {violation:?}"))?;
        check("read_uncommitted").map_err(|violation| anyhow!("read_uncommitted: {violation:?}"))
    }
}

fn event(record: &Record) -> Option<Event> {
    let version = serde_json::from_slice::<Value>(record.value.as_deref()?).ok()?["version"].as_u64()?;
    let key = str::from_utf8(record.key.as_deref()?).ok()?.parse().ok()?;
    Some(Event { id: record.id().parse().ok()?, key, version: version.try_into().ok()? })
}
