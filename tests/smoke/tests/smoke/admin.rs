//! The example of `ottla-admin`, against one node.

use std::process::Command;

use anyhow::Result;
use e2e::{config, produce, samples};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::{Offset, TopicPartitionList};
use testkit::{Broker, requests};

#[test]
fn the_example_lists_the_lag_of_a_group() -> Result<()> {
    let broker = Broker::start_default()?;
    let (bootstrap, address) = (broker.bootstrap(), broker.address());
    requests::make_topic(&mut broker.client()?, "orders", 2, &[("retention.ms", "-1")]);
    produce(&bootstrap, "orders", 0, &[], &samples()[..6]);
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset("orders", 0, Offset::Offset(2))?;
    offsets.add_partition_offset("orders", 1, Offset::Offset(0))?;
    let consumer: BaseConsumer = config(&bootstrap, &[("group.id", "billing")]).create()?;
    consumer.commit(&offsets, CommitMode::Sync)?;

    let arguments = [address.ip().to_string(), address.port().to_string(), "billing".to_owned()];
    let output = Command::new(env!("CARGO_BIN_EXE_group_lag_example")).args(arguments).output()?;

    assert_eq!(String::from_utf8_lossy(&output.stdout), "orders-0 4\norders-1 0\n", "{output:?}");
    assert!(output.status.success());
    Ok(())
}
