//! Random histories of two producers of the newer generation under one id. Their requests are lost, delayed and repeated, while appends
//! fail, time passes and the coordinator moves.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{Entropy, SeededEntropy};
use ottla_records::TransactionResult::{Abort, Commit};

use super::*;
use crate::AppendError;

#[derive(Clone, Copy, Debug)]
enum Request {
    Init(Option<Producer>),
    Add(Producer, i32),
    End(Producer, TransactionResult),
}

/// The id and epoch of a producer, which stand for one transaction.
type Key = (i64, i16);

fn key(producer: Producer) -> Key {
    (producer.id.0, producer.epoch.0)
}

/// The coordinator, and all that it has told producers and partitions.
struct History {
    coordinator: Coordinator,
    added: BTreeMap<Key, BTreeSet<i32>>,
    results: BTreeMap<Key, TransactionResult>,
    asked_to_commit: BTreeSet<Key>,
    /// The transactions that have written to a partition and wait for its marker.
    open: BTreeSet<(Key, i32)>,
    delivering: Vec<Ending>,
}

impl History {
    /// Returns the id and epoch that the response has.
    fn serve(&mut self, request: Request) -> Result<Producer, TransactionError> {
        let next = match request {
            Request::Init(current) => self.coordinator.init(current)?,
            Request::Add(producer, index) => {
                self.coordinator.add(producer, index)?;
                assert!(!self.results.contains_key(&key(producer)), "an ended transaction takes no partition");
                self.added.entry(key(producer)).or_default().insert(index);
                self.open.insert((key(producer), index));
                assert!(self.open.iter().all(|(open, _)| *open == key(producer)), "one transaction is open at a time");
                producer
            }
            Request::End(producer, result) => {
                self.asked_to_commit.extend((result == Commit).then_some(key(producer)));
                let next = self.coordinator.end(producer, result, TransactionVersion::V2)?;
                self.decide(key(producer), result);
                assert!(key(next) > key(producer), "each transaction has an epoch of its own");
                next
            }
        };
        assert!(next.epoch <= LAST_EPOCH);
        Ok(next)
    }

    fn decide(&mut self, key: Key, result: TransactionResult) {
        assert_eq!(*self.results.entry(key).or_insert(result), result, "a transaction has one result");
        assert!(result == Abort || self.asked_to_commit.contains(&key), "only its producer commits it");
    }

    fn take_endings(&mut self) {
        for ending in self.coordinator.shard.take_endings() {
            let key = (ending.producer.id.0, ending.producer.epoch.0 - 1);
            self.decide(key, ending.result);
            let partitions: BTreeSet<_> = ending.partitions.iter().map(|it| it.partition.0).collect();
            assert_eq!(partitions, self.added[&key], "each partition gets a marker");
            self.delivering.push(ending);
        }
        assert!(self.delivering.len() <= 1);
    }

    fn write_markers(&mut self) {
        for Ending { transactional_id, producer, .. } in self.delivering.drain(..) {
            self.open.retain(|(open, _)| *open != (producer.id.0, producer.epoch.0 - 1));
            self.coordinator.shard.complete(&transactional_id, self.coordinator.now);
        }
    }
}

/// Returns the number of commits.
fn run(seed: u64) -> usize {
    let entropy = SeededEntropy::new(seed);
    let below = |bound: usize| (entropy.next_u64() % bound as u64) as usize;
    let (coordinator, first) = Coordinator::near_last_epoch(below(12) as i16);
    let (added, results, asked_to_commit, open, delivering) = Default::default();
    let mut history = History { coordinator, added, results, asked_to_commit, open, delivering };
    let (mut producers, mut sent) = ([Some(first), None], Vec::new());
    for _ in 0..80 {
        match below(20) {
            0..12 => {
                let producer = &mut producers[usize::from(below(8) == 0)];
                let request = match (*producer, below(10)) {
                    (None, _) | (_, 0) => Request::Init(*producer),
                    (Some(producer), 1..6) => Request::Add(producer, below(3) as i32),
                    (Some(producer), kind) => Request::End(producer, if kind == 6 { Abort } else { Commit }),
                };
                sent.push(request);
                match (below(8) > 0).then(|| history.serve(request)) {
                    Some(Ok(next)) if below(8) > 0 => *producer = Some(next),
                    Some(Err(TransactionError::Fenced | TransactionError::UnknownProducer)) => *producer = None,
                    _ => {}
                }
            }
            12..14 if !sent.is_empty() => _ = history.serve(sent[sent.len() - 1 - below(sent.len().min(6))]),
            14 => history.coordinator.advance(TIMEOUT / 2),
            15 => history.coordinator.log().failure = (below(3) == 0).then_some(AppendError::DiskFull),
            16 => {
                history.delivering.clear();
                history.coordinator.fail_over();
                history.coordinator.advance(Duration::ZERO);
            }
            _ => history.write_markers(),
        }
        history.take_endings();
    }
    history.coordinator.log().failure = None;
    history.coordinator.advance(TIMEOUT);
    history.take_endings();
    history.write_markers();
    assert_eq!(history.open, BTreeSet::new(), "no transaction outlives its timeout");
    history.results.values().filter(|result| **result == Commit).count()
}

#[test]
fn each_transaction_ends_once_and_in_all_its_partitions() {
    let commits = (0..200).map(|seed| std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("seed {seed}")));
    assert!(commits.sum::<usize>() > 200, "the histories do commit");
}
