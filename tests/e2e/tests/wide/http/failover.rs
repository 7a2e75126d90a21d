//! Producing, long polls and server-sent events while the leader of a partition is killed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use anyhow::Result;
use serde_json::Value;
use testkit::{HttpClient, requests, wait};

use super::support::{Events, client_of, elements, open_cluster, place, text};

const RECORDS: &str = "/api/v1/topics/orders/records";
const EVENTS: &str = "/api/v1/topics/orders/events";

const PRODUCERS: usize = 4;
const RECORDS_EACH: usize = 60;
const TOTAL: usize = PRODUCERS * RECORDS_EACH;

/// The partition and the offset of a record, and its value.
type Entry = ((i64, i64), String);

#[test]
fn nothing_is_lost_or_doubled_when_a_leader_is_killed() -> Result<()> {
    let mut cluster = open_cluster()?;
    requests::make_replicated_topic(&mut cluster.node(1).client()?, "orders", 3, 3, &[]);
    cluster.wait_until_in_sync("orders");
    let victim = cluster.leader("orders", 0);
    let [doomed, first, second] = [0, 1, 2].map(|step| client_of(cluster.node((victim + step - 1) % 3 + 1)));
    let (steady, interrupted) = (Events::open(&first, EVENTS)?, Events::open(&doomed, EVENTS)?);
    let (acknowledged, is_killed) = (AtomicUsize::new(0), AtomicBool::new(false));

    let (written, readers) = thread::scope(|scope| {
        let (first, second, acknowledged, is_killed) = (&first, &second, &acknowledged, &is_killed);
        let producers = Vec::from_iter(
            (0..PRODUCERS).map(|name| scope.spawn(move || produce(first, name, acknowledged, is_killed))),
        );
        let readers = [
            ("long polls", scope.spawn(|| poll(second))),
            ("a stream", scope.spawn(|| follow(steady, None))),
            ("a stream that resumes on another node", scope.spawn(|| follow(interrupted, Some(second)))),
        ];
        wait::until("a part is written", || (acknowledged.load(Ordering::Relaxed) >= TOTAL / 4).then_some(()));
        cluster.node(victim).kill()?;
        is_killed.store(true, Ordering::Relaxed);
        let written =
            producers.into_iter().map(|it| it.join().expect("it does not panic")).collect::<Result<Vec<_>>>()?;
        anyhow::Ok((written.concat(), readers.map(|(name, it)| (name, it.join().expect("it does not panic")))))
    })?;

    let written = Vec::from_iter(BTreeMap::from_iter(written));
    assert_eq!(written.len(), TOTAL, "two records were acknowledged with one offset");
    for (name, read) in readers {
        // The sort is stable, so the order within each partition is compared too.
        let mut read = read?;
        read.sort_by_key(|((partition, _), _)| *partition);
        assert_eq!(read, written, "{name}");
    }
    assert_eq!(elements(&first.get(&format!("{RECORDS}?limit=1000"))?.json()?["records"]).len(), TOTAL);
    Ok(())
}

/// Never repeats a request: the node retries across the failover.
fn produce(client: &HttpClient, name: usize, acknowledged: &AtomicUsize, is_killed: &AtomicBool) -> Result<Vec<Entry>> {
    let mut connection = client.connect()?;
    let post = |number| {
        // On a busy machine, the producers could otherwise be done before the kill.
        if number == RECORDS_EACH / 2 {
            wait::until("the leader is killed", || is_killed.load(Ordering::Relaxed).then_some(()));
        }
        let value = format!("{name}-{number}");
        let written = connection.call("POST", &format!("{RECORDS}?partition={}", number % 3), &value)?.json()?;
        acknowledged.fetch_add(1, Ordering::Relaxed);
        Ok((place(&written), value))
    };
    (0..RECORDS_EACH).map(post).collect()
}

fn poll(client: &HttpClient) -> Result<Vec<Entry>> {
    let (mut connection, mut read, mut cursor) = (client.connect()?, Vec::new(), String::new());
    let deadline = wait::now() + wait::TIMEOUT;
    while read.len() < TOTAL && wait::now() < deadline {
        let page = connection.call("GET", &format!("{RECORDS}?wait=20&limit=5&cursor={cursor}"), "")?.json()?;
        read.extend(elements(&page["records"]).iter().map(entry));
        cursor = text(&page["cursor"]).to_owned();
    }
    Ok(read)
}

/// Reads all records. If the stream breaks, it is resumed once at `fallback`.
fn follow(mut events: Events, mut fallback: Option<&HttpClient>) -> Result<Vec<Entry>> {
    let (mut read, deadline) = (Vec::new(), wait::now() + wait::TIMEOUT);
    while read.len() < TOTAL && wait::now() < deadline {
        match events.until_next_id() {
            Ok(records) => read.extend(records.iter().map(entry)),
            Err(error) => {
                events = Events::open(&fallback.take().ok_or(error)?.header("Last-Event-ID", &events.last_id), EVENTS)?;
            }
        }
    }
    Ok(read)
}

fn entry(record: &Value) -> Entry {
    (place(record), text(&record["value"]).to_owned())
}
