//! Three streams on three nodes are written and read through both protocols at once, while nodes are killed. `history::streams` judges
//! what the clients saw.

mod kafka_clients;
mod redis_clients;
mod run;

use std::sync::Arc;
use std::thread::{self, Scope, ScopedJoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result};
use history::streams::{self, Outcome, StreamHistory};
use testkit::{Cluster, ClusterPlan, proof, wait};

use self::redis_clients::{Client, pause};
use self::run::{PATIENCE, Run, Stream};

const STATE: &str = "__queue_state";

type Threads<'s> = Vec<ScopedJoinHandle<'s, Result<()>>>;

#[test]
fn nothing_acknowledged_is_lost_or_comes_back_while_nodes_are_killed() -> Result<()> {
    let rounds = if proof::is_full_size() { 100 } else { 4 };
    // With one shard, the test knows the node that has the state of the groups.
    let plan = ClusterPlan::combined(3).with_redis().setting("share.coordinator.state.topic.num.partitions", 1);
    let mut cluster = plan.start()?;
    let run =
        under_stream_load(&mut cluster, |cluster, run| (0..rounds).try_for_each(|round| inflict(cluster, run, round)));
    let total = |count: fn(&StreamHistory) -> usize| run.streams.iter().map(|it| count(&it.history()) as u128).sum();
    proof::report("entries", total(|it| it.consumed.len()));
    proof::report(
        "writes without a reply",
        total(|it| it.writes.values().filter(|it| it.0 == Outcome::Unknown).count()),
    );
    proof::report("claimed entries", total(|it| it.deliveries.iter().filter(|it| !it.is_new).count()));
    proof::report("faults", rounds as u128);
    Ok(())
}

/// Runs `faults` while clients use the streams through all nodes. Panics if it fails, or a history has an anomaly.
pub(crate) fn under_stream_load(
    cluster: &mut Cluster,
    faults: impl FnOnce(&mut Cluster, &Run) -> Result<()>,
) -> Arc<Run> {
    let run = Arc::new(Run::new(cluster.ids().map(|id| cluster.node(id).redis_address()).collect()));
    let mut client = run.connect(0).expect("the first node listens");
    for stream in &run.streams {
        client.run(&format!("XGROUP CREATE {} g $ MKSTREAM", stream.key)).expect("the group is new");
    }
    wait_until_in_sync(cluster, &run);

    let bootstrap = cluster.bootstrap();
    let outcome = thread::scope(|scope| {
        let _stop = StopOnDrop(&run);
        let (writers, readers) = start_clients(scope, &run, &bootstrap);
        let inflicted = faults(cluster, &run);
        run.stop_writing();
        let outcome = join(writers).and(inflicted).and_then(|()| run.streams.iter().try_for_each(|it| drain(&run, it)));
        run.stop();
        // A client's failure explains why the others stood still.
        join(readers).and(outcome)
    });
    // A panic prints the logs of the nodes.
    assert!(outcome.is_ok(), "{outcome:?}");

    for stream in &run.streams {
        let anomalies = streams::check(&stream.history());
        assert!(
            anomalies.is_empty(),
            "{}: {} anomalies: {:?}",
            stream.key,
            anomalies.len(),
            &anomalies[..anomalies.len().min(20)]
        );
    }
    run
}

/// Ends the clients if the test panics.
struct StopOnDrop<'r>(&'r Run);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Returns the writers and the readers. The first that fails stops all.
fn start_clients<'s>(scope: &'s Scope<'s, '_>, run: &'s Arc<Run>, bootstrap: &'s str) -> (Threads<'s>, Threads<'s>) {
    let start =
        |client: Box<dyn FnOnce() -> Result<()> + Send + 's>| scope.spawn(|| client().inspect_err(|_| run.stop()));
    let mut writers = vec![start(Box::new(|| kafka_clients::produce(run, bootstrap)))];
    let mut readers = vec![start(Box::new(|| kafka_clients::consume(run, bootstrap)))];
    for (index, stream) in run.streams.iter().enumerate() {
        let client = move |node| Client::new(run, stream, index + node);
        writers.push(start(Box::new(move || client(0).write(false))));
        writers.push(start(Box::new(move || client(1).write(index == 0))));
        readers.push(start(Box::new(move || client(1).work("alice"))));
        readers.push(start(Box::new(move || client(2).work("bob"))));
        readers.push(start(Box::new(move || client(0).claim())));
        readers.push(start(Box::new(move || client(2).follow())));
    }
    (writers, readers)
}

fn join(threads: Threads<'_>) -> Result<()> {
    threads.into_iter().try_for_each(|thread| thread.join().expect("a client ends with a result"))
}

fn inflict(cluster: &mut Cluster, run: &Run, round: usize) -> Result<()> {
    run.wait_for_progress(if proof::is_full_size() { 100 } else { 20 })?;
    let (leader, state_leader) = (cluster.leader(run.streams[round / 4 % 3].key, 0), cluster.leader(STATE, 0));
    let victims: Vec<u8> = match round % 4 {
        0 => vec![leader],
        1 => vec![state_leader],
        // For this stream, the node only forwards commands and replicates.
        2 => cluster.ids().filter(|id| ![leader, state_leader].contains(id)).take(1).collect(),
        _ => cluster.ids().collect(),
    };
    victims.iter().try_for_each(|id| cluster.node(*id).kill())?;
    if victims.len() == 1 {
        run.list_pending(round)?;
        run.wait_for_progress(20).with_context(|| format!("round {round}, without node {victims:?}"))?;
    }
    victims.iter().try_for_each(|id| cluster.node(*id).spawn())?;
    cluster.wait_until_joined()?;
    run.list_pending(round)?;
    wait_until_in_sync(cluster, run);
    run.wait_for_progress(1).with_context(|| format!("round {round}, after the restart of {victims:?}"))
}

fn wait_until_in_sync(cluster: &Cluster, run: &Run) {
    run.streams.iter().map(|stream| stream.key).chain([STATE]).for_each(|topic| cluster.wait_until_in_sync(topic));
}

/// Notes the entries of a stream that is no longer written, and waits until its readers have them all.
fn drain(run: &Run, stream: &Stream) -> Result<()> {
    let mut client = Client::new(run, stream, 0);
    let all = client.read_all()?;
    let last = all.entries.last().context("the stream is empty")?.id;
    let mut is_done = || {
        pause(Duration::from_millis(50));
        let is_group_done = client.is_group_done(last)?;
        let history = stream.history();
        let is_followed = history.reads.last().is_some_and(|read| read.after >= last);
        Ok(is_group_done && is_followed && history.consumed.len() >= all.entries.len() || !run.is_reading())
    };
    let done = wait::for_up_to(PATIENCE, || is_done().map(|is_done: bool| is_done.then_some(())).transpose());
    let mut history = stream.history();
    history.reads.push(all);
    history.is_drained = done.is_some();
    done.with_context(|| {
        format!("the readers of {} do not reach {last}: {:?}", stream.key, streams::check(&history).first())
    })?
}
