//! The memory of a node does not grow with the length of a stream.

use anyhow::{Result, ensure};
use testkit::{Launcher, ProcessUsage, RespClient, StreamEntry, StreamId, proof, wait};

const VALUE_BYTES: usize = 1_000;

/// The entries of a pipeline, of a page, and of a delivery.
const PORTION: u64 = 500;

#[test]
fn a_long_stream_is_written_and_read_in_little_memory() -> Result<()> {
    let entries: u64 = if proof::is_full_size() { 10_000_000 } else { 10_000 };
    let mut broker = Launcher::default().redis()?.start()?;
    let mut bytes = measure("write", broker.pid(), || add(&mut broker.redis_client()?, entries))?;
    // The node must not need more to load the stream.
    broker.kill()?;
    broker.start()?;
    let mut client = broker.redis_client()?;
    bytes = bytes.max(measure("page through", broker.pid(), || page_through(&mut client, entries))?);
    bytes = bytes.max(measure("read as a group", broker.pid(), || read_as_group(&mut client, entries))?);
    proof::report("MB in the stream", u128::from(entries) * VALUE_BYTES as u128 / 1_000_000);
    proof::report("MB of anonymous memory at the most", (bytes / 1_000_000).into());
    assert!(bytes < 100_000_000, "{bytes} bytes");
    Ok(())
}

fn measure(what: &str, pid: u32, work: impl FnOnce() -> Result<()>) -> Result<u64> {
    let began_at = wait::now();
    let bytes = ProcessUsage::peak_anonymous_bytes(pid, work)?;
    proof::report(&format!("ms to {what}"), (wait::now() - began_at).as_millis());
    Ok(bytes)
}

fn add(client: &mut RespClient, entries: u64) -> Result<()> {
    let data = "x".repeat(VALUE_BYTES);
    let command = |number: u64| RespClient::encode(["XADD", "s", "*", "n", &number.to_string(), "data", &data]);
    for first in (0..entries).step_by(PORTION as usize) {
        client.send_bytes(&(first..first + PORTION).map(command).collect::<Vec<_>>().concat())?;
        (0..PORTION).try_for_each(|_| client.receive()?.id().map(drop))?;
    }
    Ok(())
}

fn page_through(client: &mut RespClient, entries: u64) -> Result<()> {
    let mut last = StreamId::default();
    for first in (0..entries).step_by(PORTION as usize) {
        let page = client.run(&format!("XRANGE s ({last} + COUNT {PORTION}"))?.entries()?;
        check(&page, first)?;
        last = page[page.len() - 1].id;
    }
    assert_eq!(client.run("XLEN s")?.integer()?, entries as i64);
    Ok(())
}

fn read_as_group(client: &mut RespClient, entries: u64) -> Result<()> {
    client.run("XGROUP CREATE s g 0")?;
    for first in (0..entries).step_by(PORTION as usize) {
        let delivered = client.run(&format!("XREADGROUP GROUP g alice COUNT {PORTION} STREAMS s >"))?.entries_read()?;
        check(&delivered, first)?;
        let ids: Vec<String> = delivered.iter().map(|entry| entry.id.to_string()).collect();
        assert_eq!(client.run(&format!("XACK s g {}", ids.join(" ")))?.integer()?, PORTION as i64);
    }
    assert!(client.run("XREADGROUP GROUP g alice STREAMS s >")?.is_null());
    Ok(())
}

fn check(entries: &[StreamEntry], first: u64) -> Result<()> {
    let is_whole = |(entry, number): (&StreamEntry, u64)| matches!(&entry.fields[..], [_, n, _, data] if *n == number.to_string().as_bytes() && data.len() == VALUE_BYTES);
    ensure!(
        entries.len() as u64 == PORTION && entries.iter().zip(first..).all(is_whole),
        "wrong entries from {first} on"
    );
    Ok(())
}
