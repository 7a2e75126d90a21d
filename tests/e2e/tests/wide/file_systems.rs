//! A node's files in a container's overlay, and among the other users of a machine.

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

    let container = Overlay::mount(&builder.data_dir())?;
    let mut broker = Launcher::default().data_dir(container.path().to_owned()).start()?;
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
