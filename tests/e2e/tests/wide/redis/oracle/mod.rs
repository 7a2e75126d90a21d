//! Random sequences of commands get the same replies from Ottla as from Redis, but for the rules in `differences`.
//!
//! A case is one sequence. In the middle of each, a node is killed and started again, so whatever a reply has shown must also be stored.

mod command;
mod differences;
mod generator;
mod sequence;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Mutex;
use std::thread;

use anyhow::{Result, ensure};
use testkit::{ClusterPlan, Launcher, Redis, Resp, proof};

use self::sequence::{Sequence, Side, Sides};

/// The sequences that are played at once, so that they share syncs.
const THREADS: usize = 12;

/// The sequences that share a kill.
const WAVE: usize = 200;

/// Commands and subcommands that the generator knows, with MULTI, EXEC and DISCARD.
const COMMANDS: usize = 30;

#[test]
fn one_node_replies_as_redis_does() -> Result<()> {
    let mut broker = Launcher::default().redis()?.start()?;
    let (addresses, seeds) = ([broker.redis_address()], proof::cases(200));
    let tally = play(seeds.clone(), &addresses, || broker.kill().and_then(|()| broker.start()))?;
    // Equal errors alone would show little.
    assert!(seeds.count() < WAVE || tally.succeeded.len() == COMMANDS, "only these succeed: {:?}", tally.succeeded);
    assert!(tally.errors < tally.replies / 2, "{} errors in {} replies", tally.errors, tally.replies);
    proof::report("replies", tally.replies);
    Ok(())
}

#[test]
fn any_node_of_a_cluster_replies_as_redis_does() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).with_redis().start()?;
    let addresses: Vec<SocketAddr> = cluster.ids().map(|id| cluster.node(id).redis_address()).collect();
    let seeds = proof::cases(200);
    let seeds = seeds.start..seeds.start + (seeds.end - seeds.start).div_ceil(10);
    let victim = 1 + (seeds.end / 100 % 3) as u8;
    let tally = play(seeds, &addresses, || {
        cluster.node(victim).kill()?;
        cluster.node(victim).start()?;
        cluster.wait_until_joined()
    })?;
    proof::report("replies of a cluster", tally.replies);
    Ok(())
}

#[derive(Default)]
struct Tally {
    replies: u128,
    errors: u128,
    /// The names of the commands that had a reply other than an error.
    succeeded: BTreeSet<String>,
}

fn play(seeds: Range<u64>, nodes: &[SocketAddr], mut restart: impl FnMut() -> Result<()>) -> Result<Tally> {
    let (redis, mut tally) = (Redis::start()?, Tally::default());
    differences::configure(&mut redis.client()?)?;
    for first in seeds.clone().step_by(WAVE) {
        let mut wave: Vec<Sequence> = (first..seeds.end).take(WAVE).map(Sequence::new).collect();
        in_threads(&mut wave, nodes, &redis, Sequence::first_half)?;
        restart()?;
        in_threads(&mut wave, nodes, &redis, Sequence::second_half)?;
        for (command, reply) in wave.iter().flat_map(|sequence| &sequence.played) {
            tally.replies += 1;
            match reply {
                Resp::Error(_) => tally.errors += 1,
                _ => drop(tally.succeeded.insert(command.name())),
            }
        }
    }
    Ok(tally)
}

/// Calls `half` for each sequence. Errors: each thread's first failure.
fn in_threads(
    wave: &mut [Sequence],
    nodes: &[SocketAddr],
    redis: &Redis,
    half: fn(&mut Sequence, &mut Sides) -> Result<()>,
) -> Result<()> {
    let waiting = Mutex::new(wave.iter_mut());
    let next = || waiting.lock().expect("nobody panics holding it").next();
    let work = |node: SocketAddr| {
        let mut sides = Sides { ottla: Side::connect(node)?, redis: Side::connect(redis.address())? };
        std::iter::from_fn(next).try_for_each(|sequence| half(sequence, &mut sides))
    };
    let failures: Vec<String> = thread::scope(|scope| {
        let threads: Vec<_> = nodes.iter().cycle().take(THREADS).map(|node| scope.spawn(|| work(*node))).collect();
        let outcomes = threads.into_iter().map(|thread| thread.join().expect("it ends with a result"));
        outcomes.filter_map(Result::err).map(|error| format!("{error:?}")).collect()
    });
    ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    Ok(())
}
