//! Files that belong to another partition or another time, and a journal or segment that is gone.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::path::Path;

use anyhow::Result;
use testkit::{Broker, OttlaCli, wait};

use super::losses::wait_for_description;

const PRODUCE: [&str; 4] = ["produce", "t", "--partition", "0"];
const CONSUME: [&str; 7] = ["consume", "t", "--partition", "0", "--from", "beginning", "--exit"];

#[test]
fn swapped_directories_stay_offline_until_they_have_their_names_again() -> Result<()> {
    let mut broker = Broker::start_default()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "2"], b"")?;
    cli.run(&PRODUCE, b"a\nb\nc\n")?;
    cli.run(&["produce", "t", "--partition", "1"], b"x\ny\nz\n")?;
    cli.run(&["topic", "delete-records", "t", "--partition", "1", "--before", "2", "--yes"], b"")?;
    for (code, text) in [(1, "cannot open the only replica"), (0, "cluster")] {
        broker.kill()?;
        swap(broker.data_dir())?;
        broker.start()?;
        wait_for_description(&cli, code, text);
    }
    assert_eq!(cli.run(&CONSUME, b"")?, "a\nb\nc\n");

    // A swap on purpose.
    broker.stop()?;
    for number in ["t-0/partition-0", "t-1/partition-1"] {
        fs::remove_file(broker.data_dir().join(number))?;
    }
    swap(broker.data_dir())?;
    broker.start()?;
    assert!(cli.run(&CONSUME, b"")?.ends_with("z\n"));
    Ok(())
}

#[test]
fn records_that_an_unconfirmed_checkpoint_hides_return_without_it() -> Result<()> {
    let mut broker = Broker::start_default()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&PRODUCE, b"a\nb\n")?;
    let checkpoint = broker.data_dir().join("log-start-offset-checkpoint");
    // The first offset is beyond the log's end, so it is certainly another log's.
    for (offset, records) in [(9, "a\nb\n"), (2, "")] {
        broker.stop()?;
        fs::write(&checkpoint, format!("0\n1\nt 0 {offset}\n"))?;
        remove_manifest(broker.data_dir())?;
        broker.start()?;
        assert_eq!(cli.run(&CONSUME, b"")?, records);
    }
    broker.stop()?;
    fs::write(checkpoint, "")?;
    broker.start()?;
    assert_eq!(cli.run(&CONSUME, b"")?, "a\nb\n");
    Ok(())
}

#[test]
fn an_idle_node_that_crashes_and_loses_its_manifest_has_lost_no_record() -> Result<()> {
    let mut broker = Broker::start_default()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&PRODUCE, b"a\nb\n")?;
    broker.stop()?;
    broker.start()?;
    broker.kill()?;

    remove_manifest(broker.data_dir())?;
    broker.start()?;

    wait_for_description(&cli, 0, "cluster");
    assert_eq!(cli.run(&CONSUME, b"")?, "a\nb\n");
    Ok(())
}

#[test]
fn a_lost_journal_is_a_problem_until_it_is_acknowledged() -> Result<()> {
    let mut broker = Broker::start_default()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&PRODUCE, b"a\nb\n")?;
    broker.stop()?;
    // This is what an older release leaves after a crash and the removal, also on a file system in memory, which has no journal.
    fs::remove_file(broker.data_dir().join(".kafka_cleanshutdown"))?;
    fs::write(broker.data_dir().join(".start_counter"), "9000000 journal=1:")?;
    broker.start()?;
    wait_for_description(&cli, 1, "t-0 at offsets 2 to 100000002");

    cli.run(&["partition", "acknowledge-loss", "t"], b"")?;
    broker.kill()?;
    broker.start()?;
    wait_for_description(&cli, 0, "cluster");
    assert_eq!(cli.run(&CONSUME, b"")?, "a\nb\n");
    Ok(())
}

#[test]
fn the_removed_segment_of_an_idle_partition_is_saved() -> Result<()> {
    let mut broker = Broker::start_default()?;
    OttlaCli::new(broker.bootstrap()).run(&PRODUCE, b"a\n")?;
    let segment = broker.data_dir().join("t-0/00000000000000000000.log");
    let bytes = fs::read(&segment)?;
    fs::remove_file(&segment)?;
    wait::until("the node exits", || (!broker.is_running()).then_some(()));
    assert_eq!(fs::read(segment)?, bytes);
    Ok(())
}

fn remove_manifest(data: &Path) -> std::io::Result<()> {
    ["manifest.0", "manifest.1"].iter().try_for_each(|name| fs::remove_file(data.join(name)))
}

fn swap(data: &Path) -> std::io::Result<()> {
    let renames = [("t-0", "swap"), ("t-1", "t-0"), ("swap", "t-1")];
    renames.into_iter().try_for_each(|(from, to)| fs::rename(data.join(from), data.join(to)))
}
