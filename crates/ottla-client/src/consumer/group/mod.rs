//! [`GroupConsumer`]: reads one topic as a member of a consumer group, with the classic protocol.
//!
//! `membership.rs` is the protocol's state machine, `member.rs` drives it with timers, `coordinator.rs` sends its requests, and `range.rs`
//! assigns the partitions if this member is the group's leader. `election.rs` uses a group to choose one of several processes.

mod coordinator;
mod election;
mod member;
mod membership;
mod range;

use std::ops::ControlFlow;

use ottla_records::Record;

pub use self::election::Election;
use self::member::GroupMember;
use super::{ConsumerOptions, Fetcher};
use crate::offsets::Offsets;
use crate::{ClusterClient, Error, Result};

/// A consumer that shares the partitions of one topic with the other members of its group, with at-least-once delivery.
///
/// It has no background task. Heartbeats and commits are sent during [`fetch`](Self::fetch) and [`keep_alive`](Self::keep_alive), and only
/// offsets that the caller has [stored](Self::store_offsets) are committed. Any of its futures may be dropped; [`close`](Self::close)
/// should follow.
///
/// ```text
/// loop {
///     consumer.join().await?;
///     while let Some(positions) = consumer.fetch(process).await? {
///         consumer.store_offsets(positions);
///     }
/// }
/// ```
#[derive(Debug)]
pub struct GroupConsumer<'a> {
    options: ConsumerOptions,
    member: GroupMember<'a>,
    fetcher: Fetcher<'a>,
}

impl<'a> GroupConsumer<'a> {
    /// A consumer that has yet to [`join`](Self::join).
    pub fn new(cluster: &'a ClusterClient, group: &'a str, topic: &'a str, options: ConsumerOptions) -> Self {
        let member = GroupMember::new(cluster, group, topic, options.on_event);
        let fetcher = Fetcher::unassigned(cluster, topic, options);
        GroupConsumer { options, member, fetcher }
    }

    /// Commits the offsets that were stored for the previous assignment, joins the group, and waits for a new assignment. Reading resumes
    /// at the group's committed offsets. The group may have begun another rebalance when this returns.
    pub async fn join(&mut self) -> Result<()> {
        self.member.commit_or_discard().await?;
        let partitions = self.member.join().await?;
        let Some(positions) = self.member.committed(&partitions).await? else { return Ok(()) };
        self.fetcher.assign(&partitions, &positions).await?;
        // The start offsets are committed too, so that the group's lag is known from now on.
        self.store_offsets(self.fetcher.positions());
        Ok(())
    }

    /// Returns true while the consumer has an assignment, even an empty one. Otherwise it has to [`join`](Self::join).
    pub fn is_assigned(&self) -> bool {
        self.member.is_stable()
    }

    /// Returns true if [`ConsumerOptions::stop_at_end`] is set, and the consumer has read its whole assignment to the end.
    pub async fn is_finished(&mut self) -> Result<bool> {
        Ok(self.options.stop_at_end && self.fetcher.is_finished() && self.member.is_fully_assigned().await?)
    }

    /// Fetches like [`Fetcher::fetch`]. Returns the positions after the delivered records, to be stored once these are processed, or `None`
    /// if the group is rebalancing.
    pub async fn fetch<E: From<Error>>(
        &mut self,
        on_record: impl FnMut(i32, &Record) -> Result<ControlFlow<()>, E>,
    ) -> Result<Option<Offsets>, E> {
        let fetched = self.member.keep_alive(self.fetcher.fetch(on_record)).await?;
        Ok(fetched.transpose()?.map(|()| self.fetcher.positions()))
    }

    /// Runs `work`, and sends heartbeats and commits meanwhile. Returns `None` if the group rebalances first; `work` is then dropped.
    pub async fn keep_alive<T>(&mut self, work: impl Future<Output = T>) -> Result<Option<T>> {
        self.member.keep_alive(work).await
    }

    /// Marks all records before `offsets` as processed. The offsets are committed within a second, before a rebalance, and on closing.
    pub fn store_offsets(&mut self, offsets: Offsets) {
        self.member.store_offsets(self.fetcher.with_epochs(offsets));
    }

    /// Commits the stored offsets, and leaves the group. Errors: some offsets were not committed.
    pub async fn close(mut self) -> Result<()> {
        let committed = self.member.commit().await;
        self.member.leave().await;
        committed
    }
}
