//! The configuration changes between two starts.

use anyhow::Result;
use ottla_base::Timestamp;

use super::restarts;
use crate::routine::clock::HOUR;
use crate::routine::judge;
use crate::routine::node::free_address;
use crate::routine::site::Site;
use crate::routine::wire::{Partition, Record};

const RETENTION_NAMES: [&str; 3] = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];

pub(in crate::routine) fn change_a_client_port(site: &mut Site) -> Result<()> {
    site.while_stopped(2, |site| {
        site.node(2).client_address = free_address()?;
        Ok(())
    })
}

pub(in crate::routine) fn change_all_ports(site: &mut Site) -> Result<()> {
    let ids = site.stop_all()?;
    for node in site.nodes.values_mut() {
        node.client_address = free_address()?;
        if let Some(address) = &mut node.controller_address {
            *address = free_address()?;
        }
    }
    site.start_nodes(&ids)
}

pub(in crate::routine) fn shorten_retention_in_hours(site: &mut Site) -> Result<()> {
    const AGED: Partition = ("aged", 0);
    state_retention(site, "log.retention.ms", "2592000000")?;
    site.create_topic(AGED.0, 1, "")?;
    produce_days_ago(site, AGED, 3)?;
    state_retention(site, "log.retention.hours", "24")?;

    // The judge's next record would keep the segment, so the old one must expire first.
    site.ledger.log(AGED).delete_before(1);
    judge::wait_for_log_start(site.wire(), AGED, 1)
}

pub(in crate::routine) fn lengthen_retention_in_minutes(site: &mut Site) -> Result<()> {
    const KEPT: Partition = ("kept", 0);
    state_retention(site, "log.retention.hours", "24")?;
    state_retention(site, "log.retention.minutes", "43200")?;

    // The judge sees retention run, so the record must outlast that.
    site.create_topic(KEPT.0, 1, "--config segment.ms=1000")?;
    produce_days_ago(site, KEPT, 10)
}

/// Restarts all nodes with this as their only line of retention.
fn state_retention(site: &mut Site, name: &'static str, value: &'static str) -> Result<()> {
    // Brokers that have not registered again still have the previous value.
    if site.is_replicated() {
        site.expected_warnings.push("defaults-differ");
    }

    let ids = site.stop_all()?;
    site.settings.retain(|name, _| !RETENTION_NAMES.contains(name));
    site.settings.insert(name, value);
    site.start_nodes(&ids)
}

fn produce_days_ago(site: &mut Site, partition: Partition, days: i64) -> Result<()> {
    let timestamp = Timestamp(site.clock.now().0 - days * 24 * HOUR * 1000);
    let record = Record { timestamp, ..site.new_record() };
    site.produce(partition, record)
}

/// The first segment already exceeds the smaller size when that takes effect.
pub(in crate::routine) fn change_segment_size(site: &mut Site) -> Result<()> {
    const LARGE: Partition = ("large", 0);
    site.create_topic(LARGE.0, 1, "")?;
    for bytes in ["1048576", "8388608"] {
        for _ in 0..2 {
            let record = Record { value: vec![b'x'; 600_000].into(), ..site.new_record() };
            site.produce(LARGE, record)?;
        }
        site.settings.insert("log.segment.bytes", bytes);
        restarts::clean(site)?;
        judge::check(site)?;
    }
    site.delete_topic(LARGE.0)
}
