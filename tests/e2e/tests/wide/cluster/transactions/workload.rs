//! [`Workload`]: the transactions of one run, whichever library performs them.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use e2e::Recorder;
use history::{Action, Key, MicroOp, OffsetKey, Outcome, Send, SentOffset, Value};
use ottla_base::{Entropy, SeededEntropy};
use rdkafka::config::ClientConfig;
use testkit::wait;

pub(crate) const PARTITIONS: u32 = 3;

/// `transaction.timeout.ms`.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);

/// The number of transactions that each writer commits between two steps of the faults.
const COMMITS_PER_STEP: u64 = 5;

/// A transactional producer of some library. It replaces itself under the same transactional id when it cannot go on.
pub(crate) trait Transactor {
    /// Creates the producer that commits offsets for `partition`.
    fn new(workload: &Workload, partition: u32) -> Self;

    /// Performs a transaction.
    fn transact(&mut self, transaction: &Transaction) -> Outcome;
}

/// The records and the offset of a transaction, and the way in which it is to end.
pub(crate) struct Transaction {
    pub(crate) sends: Vec<Send>,
    pub(crate) offset: SentOffset,
    pub(crate) intent: Intent,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    Commit,
    Abort,
    /// The producer is closed while the transaction is open.
    Abandon,
}

/// The state that all clients of a run share.
pub(crate) struct Workload {
    pub(crate) bootstrap: String,
    /// The name of the topic, and of the group.
    pub(crate) topic: String,
    pub(crate) recorder: Recorder,
    next_value: AtomicU64,
    /// The number of committed transactions of each writer.
    commits: [AtomicU64; 2],
    is_over: AtomicBool,
}

/// Ends the clients when it is dropped, so that a failing test terminates.
pub(crate) struct Ending<'w>(&'w Workload);

impl Workload {
    pub(crate) fn new(bootstrap: String, topic: String) -> Workload {
        let (recorder, next_value, commits, is_over) = Default::default();
        Workload { bootstrap, topic, recorder, next_value, commits, is_over }
    }

    /// The base configuration of librdkafka clients. They reconnect quickly, and give up a request that a cut holds up.
    pub(crate) fn config(&self) -> ClientConfig {
        let settings =
            [("reconnect.backoff.ms", "10"), ("reconnect.backoff.max.ms", "50"), ("socket.timeout.ms", "1500")];
        e2e::config(&self.bootstrap, &settings)
    }

    pub(crate) fn transactional_id(&self, partition: u32) -> String {
        format!("{}-writer-{partition}", self.topic)
    }

    pub(crate) fn ending(&self) -> Ending<'_> {
        Ending(self)
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Acquire)
    }

    /// Waits until every writer has committed some more transactions.
    pub(crate) fn wait_for_commits(&self) {
        let due = self.commits.each_ref().map(|commits| commits.load(Ordering::Acquire) + COMMITS_PER_STEP);
        for (writer, (commits, due)) in self.commits.iter().zip(due).enumerate() {
            wait::until(&format!("writer {writer} commits"), || (commits.load(Ordering::Acquire) >= due).then_some(()));
        }
    }

    /// Performs transactions until the run is over. The last one is left for the coordinator to abort.
    pub(crate) fn write<T: Transactor>(&self, writer: u32) {
        let (mut transactor, entropy) = (T::new(self, writer), SeededEntropy::new(writer.into()));
        let mut process = self.recorder.process();
        let mut is_last = false;
        while !is_last {
            is_last = self.is_over();
            let intent = match entropy.below(50) {
                choice if is_last || choice == 0 => Intent::Abandon,
                1..12 => Intent::Abort,
                _ => Intent::Commit,
            };
            let value = || Value(self.next_value.fetch_add(1, Ordering::Relaxed));
            let send = |_| Send { key: Key(entropy.below(PARTITIONS.into()) as u32), value: value(), offset: None };
            let sends = (0..1 + entropy.below(6)).map(send).collect();
            let transaction =
                Transaction { sends, offset: SentOffset { key: OffsetKey(writer), value: value() }, intent };
            self.recorder.invoke(process, transaction.action());
            let outcome = transactor.transact(&transaction);
            self.recorder.complete(process, outcome, transaction.action());
            match outcome {
                Outcome::Ok => _ = self.commits[writer as usize].fetch_add(1, Ordering::AcqRel),
                _ => process = self.recorder.process(),
            }
        }
    }
}

impl Transaction {
    fn action(&self) -> Action {
        Action::Txn(self.sends.iter().copied().map(MicroOp::Send).chain([MicroOp::SendOffset(self.offset)]).collect())
    }
}

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Release);
    }
}
