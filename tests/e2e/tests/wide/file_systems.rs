//! A node's files in a container's overlay, and among the other users of a machine.

use std::process::Command;

use anyhow::Result;
use testkit::{Broker, Launcher, OttlaCli, Overlay};

fn run(broker: &Broker, command: &str, input: &str) -> Result<String> {
    OttlaCli::new(broker.bootstrap()).run(&Vec::from_iter(command.split(' ')), input.as_bytes())
}

#[test]
fn a_topic_of_an_image_can_be_deleted_and_created_again() -> Result<()> {
    let mut builder = Broker::start_default()?;
    run(&builder, "produce orders", "old\n")?;
    builder.stop()?;

    let container = Overlay::mount(builder.data_dir())?;
    let mut broker = Launcher::default().data_dir(container.path()).start()?;
    let consume = "consume orders --from beginning --exit";
    assert_eq!(run(&broker, consume, "")?, "old\n");
    run(&broker, "topic delete orders --yes", "")?;
    run(&broker, "topic create orders", "")?;
    run(&broker, "produce orders", "new\n")?;

    broker.stop()?;
    broker.start()?;
    assert_eq!(run(&broker, consume, "")?, "new\n");
    Ok(())
}

#[test]
fn what_a_node_creates_is_closed_to_other_users() -> Result<()> {
    let root = tempfile::tempdir()?;
    let [data, audit, bucket] = ["data", "audit", "bucket"].map(|name| root.path().join(name));
    let launcher = Launcher::default().data_dir(&data).setting("audit.log.dir", audit.display());
    let mut broker = launcher.setting("bucket.url", format!("file://{}", bucket.display())).start()?;
    run(&broker, "produce payroll", "private\n")?;
    run(&broker, "backup now", "")?;
    broker.stop()?;

    let open = Command::new("find").arg(root.path()).args(["-mindepth", "1", "-perm", "/o=rwx"]).output()?;
    assert!(open.status.success() && audit.exists() && bucket.exists());
    assert_eq!(String::from_utf8_lossy(&open.stdout), "");
    Ok(())
}
