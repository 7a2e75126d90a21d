//! XINFO STREAM, XINFO GROUPS and XINFO CONSUMERS.

use std::collections::BTreeMap;

use ottla_base::Timestamp;

use crate::command::op::Range;
use crate::entries::{Entries, Position, Summary};
use crate::group::{Consumer, Group, Name, ms_since};
use crate::limits::check_reply;
use crate::{EntryId, Error, Log, Writer};

/// XINFO STREAM. With FULL, `full_count` is the most elements of each list of entries.
pub(crate) fn write_stream(
    entries: &mut Entries,
    groups: &BTreeMap<Name, Group>,
    log: &mut dyn Log,
    full_count: Option<usize>,
    out: &mut Writer,
) -> Result<(), Error> {
    let summary = entries.summary(log)?;
    // There is no radix tree, but clients need these two members. They are about what Redis would report.
    let tree_keys = (summary.length + 99) / 100;
    out.map(if full_count.is_some() { 9 } else { 10 });
    member(out, "length").integer(summary.length);
    member(out, "radix-tree-keys").integer(tree_keys);
    member(out, "radix-tree-nodes").integer(tree_keys + 1);
    member(out, "last-generated-id").id(summary.last_id);
    member(out, "max-deleted-entry-id").id(summary.max_deleted_id);
    member(out, "entries-added").integer(summary.entries_added);
    member(out, "recorded-first-entry-id").id(summary.first_id);
    let Some(count) = full_count else {
        member(out, "groups").count(groups.len());
        let (first, last) = (entries.first(log)?, entries.last(log)?);
        write_entry(entries, log, first, member(out, "first-entry"))?;
        return write_entry(entries, log, last, member(out, "last-entry"));
    };
    let all = Range { first: EntryId::MIN, last: EntryId::MAX, count, is_reverse: false };
    entries.write_range(log, &all, member(out, "entries"))?;
    member(out, "groups").array(groups.len());
    groups.iter().try_for_each(|(name, group)| write_full_group(name, group, &summary, count, out))
}

/// XINFO GROUPS.
pub(crate) fn write_groups(groups: &BTreeMap<Name, Group>, summary: &Summary, out: &mut Writer) {
    out.array(groups.len());
    for (name, group) in groups {
        out.map(6);
        write_group(name, group, summary, out);
    }
}

/// See [`Command::report`](crate::Command::report).
pub(crate) fn write_report(
    groups: &mut BTreeMap<Name, Group>,
    entries: &mut Entries,
    log: &mut dyn Log,
    now: Timestamp,
    out: &mut Writer,
) -> Result<(), Error> {
    let summary = entries.summary_at_once(log)?;
    out.array(groups.len());
    for (name, group) in groups {
        out.map(10);
        write_group(name, group, &summary, out);

        write_number("age-ms", group.age_ms(entries, log, now)?, out);
        write_number("latency-ms", group.latency_ms(now), out);
        member(out, "redelivered").count(group.delivery_counts().filter(|count| *count > 1).count());
        member(out, "deliveries-max").integer(group.delivery_counts().max().unwrap_or(0));
    }
    Ok(())
}

/// XINFO CONSUMERS.
pub(crate) fn write_consumers(group: &Group, now: Timestamp, out: &mut Writer) -> Result<(), Error> {
    out.array(group.consumers().len());
    for (name, consumer) in group.consumers() {
        out.map(4);
        member(out, "name").bulk(name);
        member(out, "pending").count(consumer.pending.len());
        member(out, "idle").integer(ms_since(consumer.times.seen, now));
        member(out, "inactive").integer(consumer.times.active.map_or(-1, |active| ms_since(active, now)));
        check_reply(out.len())?;
    }
    Ok(())
}

fn write_entry(
    entries: &mut Entries,
    log: &mut dyn Log,
    entry: Option<Position>,
    out: &mut Writer,
) -> Result<(), Error> {
    match entry {
        Some(entry) if entries.write_one(log, entry.id, Some(entry.offset), out)?.is_some() => {}
        Some(_) | None => out.null(),
    }
    Ok(())
}

fn write_full_group(
    name: &[u8],
    group: &Group,
    summary: &Summary,
    count: usize,
    out: &mut Writer,
) -> Result<(), Error> {
    out.map(7);
    member(out, "name").bulk(name);
    write_progress(group, summary, out);
    member(out, "pel-count").count(group.pending().len());
    member(out, "pending").array(group.pending().len().min(count));
    for (&id, pending) in group.pending().iter().take(count) {
        out.array(4);
        out.id(id);
        out.bulk(&pending.owner);
        out.integer(pending.delivery_time.0);
        out.integer(pending.delivery_count);
        check_reply(out.len())?;
    }
    member(out, "consumers").array(group.consumers().len());
    for (name, consumer) in group.consumers() {
        write_full_consumer(name, consumer, group, count, out);
        check_reply(out.len())?;
    }
    Ok(())
}

fn write_full_consumer(name: &[u8], consumer: &Consumer, group: &Group, count: usize, out: &mut Writer) {
    out.map(5);
    member(out, "name").bulk(name);
    member(out, "seen-time").integer(consumer.times.seen.0);
    member(out, "active-time").integer(consumer.times.active.map_or(-1, |active| active.0));
    member(out, "pel-count").count(consumer.pending.len());
    member(out, "pending").array(consumer.pending.len().min(count));
    for id in consumer.pending.iter().take(count) {
        let pending = &group.pending()[id];
        out.array(3);
        out.id(*id);
        out.integer(pending.delivery_time.0);
        out.integer(pending.delivery_count);
    }
}

fn write_group(name: &[u8], group: &Group, summary: &Summary, out: &mut Writer) {
    member(out, "name").bulk(name);
    member(out, "consumers").count(group.consumers().len());
    member(out, "pending").count(group.pending().len());
    write_progress(group, summary, out);
}

fn write_progress(group: &Group, summary: &Summary, out: &mut Writer) {
    let progress = group.progress();
    member(out, "last-delivered-id").id(progress.last_delivered_id);
    let lag = summary.lag(progress.last_delivered_id, progress.entries_read);
    write_number("entries-read", progress.entries_read, out);
    write_number("lag", lag, out);
}

fn write_number(name: &str, value: Option<i64>, out: &mut Writer) {
    match value {
        Some(value) => member(out, name).integer(value),
        None => member(out, name).null(),
    }
}

/// Writes the name of a map's member, and returns the writer for its value.
fn member<'a>(out: &'a mut Writer, name: &str) -> &'a mut Writer {
    out.bulk(name.as_bytes());
    out
}
