//! [`StreamClient`]: a client of the Redis stream. It repeats one [`Step`], and records what it sees in the history.
//!
//! - `entries.rs` adds, removes and reads entries. `group.rs` has the group's commands. `kafka.rs` produces and consumes.
//! - `connection.rs` sends commands to any node. `replies.rs` decodes their replies.

mod connection;
mod entries;
mod group;
mod kafka;
mod replies;

use std::sync::Arc;
use std::time::Duration;

use history::streams::{EntryId, StreamHistory};
use ottla_net::timer;
use ottla_net::transport::Stream;
use parking_lot::Mutex;

use super::ClientContext;
use super::transaction::draw_span;
use crate::journal::PartitionId;
use crate::stream_options::StreamPlan;

/// The stream's key, which is also its topic.
pub(crate) const KEY: &str = "orders";

/// The stream's partition.
pub(crate) const PARTITION: PartitionId = PartitionId { topic: 0, partition: 0 };

/// The BLOCK of reads.
const BLOCK_MS: u64 = 1500;

/// A COUNT that no stream of the simulation reaches.
const ALL: usize = 100_000;

/// The things that a client can do.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// XGROUP CREATE.
    CreateGroup,
    /// A pipeline of XADDs.
    Add,
    /// A batch of a Kafka producer.
    Produce,
    /// XDEL and XTRIM, as far as the plan has them.
    Remove,
    /// XREAD BLOCK after the last entry that the client has read.
    Follow,
    /// XREADGROUP, and XACK of most entries.
    Work,
    /// XAUTOCLAIM and XACK.
    Claim,
    /// XRANGE and XPENDING.
    Inspect,
    /// Acknowledges all new and pending entries. It fails while any are left.
    Drain,
    /// Reads the stream in both protocols. It fails while Kafka's consumers get trimmed records.
    Consume,
}

/// A client of both protocols. Its methods return `None` after a failure, and report those that no fault explains.
pub(crate) struct StreamClient {
    context: ClientContext,
    plan: StreamPlan,
    history: Arc<Mutex<StreamHistory>>,
    connection: Option<Box<dyn Stream>>,
    /// The last ID that this client has added or followed.
    last_id: EntryId,
}

impl StreamClient {
    pub(crate) fn new(context: ClientContext, plan: StreamPlan, history: Arc<Mutex<StreamHistory>>) -> StreamClient {
        StreamClient { context, plan, history, connection: None, last_id: EntryId::default() }
    }

    /// Repeats `step` until it has succeeded after the last fault.
    pub(crate) async fn run(mut self, step: Step, pause_max: Duration) {
        while !self.context.is_healed() {
            self.attempt(step).await;
            timer::sleep(draw_span(&self.context.entropy, pause_max)).await;
        }
        self.retry(step).await;
    }

    /// Repeats `step` until it succeeds. The caller sets a deadline.
    pub(crate) async fn retry(&mut self, step: Step) {
        while self.attempt(step).await.is_none() {
            self.context.cluster.back_off().await;
        }
    }

    async fn attempt(&mut self, step: Step) -> Option<()> {
        match step {
            Step::CreateGroup => self.create_group().await,
            Step::Add => self.add().await,
            Step::Produce => self.produce().await,
            Step::Remove => self.remove().await,
            Step::Follow => self.follow().await,
            Step::Work => self.work().await,
            Step::Claim => self.claim(Duration::from_secs(3)).await,
            Step::Inspect => {
                self.read_all().await?;
                self.count_pending().await.map(drop)
            }
            Step::Drain => self.drain().await,
            Step::Consume => self.consume().await,
        }
    }
}
