//! Every client reads across the producer reset of a promotion.

use anyhow::Result;
use e2e::Group;
use testkit::{Broker, ClientProgram, Kcat, Launcher, wait};

use super::history::{self, at_once};
use super::operator::Operator;
use crate::stored_data::Fixture;

/// Without a delay, kafka-python 3 may assign before it has metadata, and then stay without partitions.
const SETTINGS: [&str; 2] = ["group.initial.rebalance.delay.ms=500", "offsets.topic.num.partitions=1"];

/// The markers get the offsets 2, 2 and 0.
const RECORDS: &str = "
    original topic create events --partitions 3
    seq 2 | original produce events --partition 0
    seq 2 | original produce events --partition 1";

/// Programs that print three offsets of partition 0. With `read_committed`, these clients look into each control batch.
const READ_COMMITTED: [(ClientProgram, &str); 2] = [
    (
        ClientProgram::KafkaPython,
        "
import sys, kafka
it = kafka.KafkaConsumer(bootstrap_servers=sys.argv[1], auto_offset_reset='earliest',
                         isolation_level='read_committed', consumer_timeout_ms=30000)
it.assign([kafka.TopicPartition('events', 0)])
print([next(it).offset for _ in range(3)])",
    ),
    (
        ClientProgram::Aiokafka,
        "
import sys, asyncio, aiokafka
async def read():
    async with aiokafka.AIOKafkaConsumer(bootstrap_servers=sys.argv[1], auto_offset_reset='earliest',
                                         isolation_level='read_committed') as it:
        it.assign([aiokafka.TopicPartition('events', 0)])
        print([(await it.getone()).offset for _ in range(3)])
asyncio.run(asyncio.wait_for(read(), 30))",
    ),
];

#[test]
fn every_client_reads_across_the_marker() -> Result<()> {
    let (copy, operator) = promote()?;
    assert_every_client_reads(&copy.bootstrap(), &operator)
}

#[test]
#[ignore = "runs every client: cargo xtask soak stored-marker"]
fn a_marker_of_an_earlier_release_is_read_across() -> Result<()> {
    let fixture = Fixture::unpack("0.4", "node-confirmed-killed")?;
    let copy = fixture.launcher(1).settings(SETTINGS).start()?;
    assert_every_client_reads(&copy.bootstrap(), &Operator::new("", &copy.bootstrap()))
}

#[test]
#[ignore = "runs several clients: cargo xtask soak stored-marker"]
fn a_marker_of_the_source_that_an_earlier_release_has_copied_is_read_across() -> Result<()> {
    let fixture = Fixture::unpack("0.4", "node-inherited-upgraded-stopped")?;
    let second = fixture.launcher(1).settings(SETTINGS).start()?;

    history::assert_groups_stop_midway(&second.bootstrap());
    Ok(())
}

#[test]
fn a_promoted_topic_is_mirrored_and_promoted_again() -> Result<()> {
    let (first, _) = promote()?;
    let (second, operator) = start_copy(&first)?;
    operator.run("copy mirror create main");
    operator.wait_for("main", |mirror| mirror["lag"] == 0);
    operator.run("copy mirror verify main; copy mirror promote main; echo new | copy produce events --partition 0");

    history::assert_groups_stop_midway(&second.bootstrap());
    assert_read_committed(&second.bootstrap(), "[0, 1, 4]");
    Ok(())
}

fn start_copy(source: &Broker) -> Result<(Broker, Operator)> {
    let copy = Launcher::default()
        .settings(SETTINGS)
        .setting("mirror.source.main.bootstrap.servers", source.bootstrap())
        .start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    Ok((copy, operator))
}

/// Returns a node with promoted topics, each of whose partitions ends with its marker.
fn promote() -> Result<(Broker, Operator)> {
    let source = Launcher::default().name("the source").settings(SETTINGS).start()?;
    let (copy, operator) = start_copy(&source)?;
    operator.run(RECORDS);
    history::write_backlog(&source.bootstrap());
    operator.run("copy mirror create main; copy mirror promote main");
    Ok((copy, operator))
}

fn assert_every_client_reads(copy: &str, operator: &Operator) -> Result<()> {
    history::assert_groups_stop_midway(copy);
    assert_eq!(kcat_offsets(copy)?, ["0 1 ", "", ""]);

    // Each group reads up to the marker in partition 0, and begins at it in the others.
    let mut groups = ClientProgram::ALL.map(|program| {
        history::commit(copy, program.name(), "events", (1, 2));
        let mut group = Group::new(program, copy, program.name(), "events");
        group.join("member");
        wait_for_commit(&group, 0, 2);
        group
    });
    // The later partitions still end with their markers while the earlier ones are read.
    for (partition, end) in [(0, 4), (1, 4), (2, 2)] {
        operator.run(&format!("echo new | copy produce events --partition {partition}"));
        groups.iter().for_each(|group| wait_for_commit(group, partition, end));
    }
    at_once(&mut groups, |group| {
        group.leave_all();
        assert_eq!(group.read(), [(0, 0), (0, 1), (0, 3), (1, 3), (2, 1)], "{}", group.name());
    });

    // One response now has records on both sides of the marker.
    operator.run("echo new | copy produce backlog");
    at_once(ClientProgram::ALL, |program| {
        let read = program.run(&["consume", copy, "backlog=101"], b"").expect("it reads");
        let values = read.lines().map(|line| line.parse::<serde_json::Value>().expect("JSON")["value"].clone());
        // These are "value" and "new" in base64.
        assert_eq!(Vec::from_iter(values.skip(99)), ["dmFsdWU=", "bmV3"], "{}", program.name());
    });
    assert_eq!(kcat_offsets(copy)?, ["0 1 3 ", "3 ", "1 "]);
    assert_read_committed(copy, "[0, 1, 3]");
    Ok(())
}

fn wait_for_commit(group: &Group, partition: i32, offset: i64) {
    let what = format!("{} commits {offset} in partition {partition}", group.name());
    wait::until(&what, || (group.committed().get(&partition) == Some(&offset)).then_some(()));
}

/// The offsets that kcat reads in each partition, from where the groups begin to the end.
fn kcat_offsets(copy: &str) -> Result<Vec<String>> {
    let kcat = Kcat::new(copy).with(["fetch.wait.max.ms=10", "check.crcs=true"]);
    let read =
        |(partition, from)| kcat.run_text(&["-Ce", "-t", "events", "-p", partition, "-o", from, "-f", "%o "], b"");
    [("0", "0"), ("1", "2"), ("2", "0")].into_iter().map(read).collect()
}

fn assert_read_committed(copy: &str, offsets: &str) {
    for (program, script) in READ_COMMITTED {
        assert_eq!(history::run_python(program, script, &[copy]), offsets, "{}", program.name());
    }
}
