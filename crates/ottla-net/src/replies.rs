//! [`Replies`]: the replies that one connection still has to send, in the order of their requests.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use ottla_protocol::{ApiKey, Encoded};

use crate::transport::BoxFuture;
use crate::{Reply, ServiceOutcome};

/// The replies of one connection, finished and pending. Later requests may finish first; their replies wait here for the earlier ones.
#[derive(Default)]
pub(crate) struct Replies {
    queue: VecDeque<Slot>,
    /// The size of the finished replies.
    bytes: usize,
    /// True if a pending reply may be finished, and none has been polled since.
    is_woken: bool,
    /// The place in `queue` from which on replies were not polled, because the finished ones took too much.
    unpolled_from: Option<usize>,
}

enum Slot {
    Ready(Reply),
    /// With the APIs whose requests may be handled meanwhile; `None` for all.
    Pending(BoxFuture<Reply>, Option<&'static [ApiKey]>),
    /// See [`ServiceOutcome::LaterAlone`].
    Alone(BoxFuture<Reply>),
    /// See [`ServiceOutcome::Unfinished`].
    Unfinished(BoxFuture<ServiceOutcome>),
}

impl Replies {
    /// Adds the outcome of the next request. A reply that comes later is polled for the first time, with `context`.
    pub(crate) fn push(&mut self, outcome: ServiceOutcome, context: &mut Context<'_>) {
        if matches!(outcome, ServiceOutcome::NoReply) {
            return;
        }
        let mut slot = Slot::of(outcome);
        slot.poll(context);
        self.bytes += slot.bytes();
        self.queue.push_back(slot);
    }

    /// Notes that a pending reply may be finished.
    pub(crate) fn wake(&mut self) {
        self.is_woken = true;
    }

    /// Returns true if [`Replies::poll`] would find work, given that the finished replies may take `bytes_max`.
    pub(crate) fn needs_poll(&self, bytes_max: usize) -> bool {
        let is_due = |unpolled_from| unpolled_from == 0 || self.bytes < bytes_max;
        bytes_max > 0 && (self.is_woken || self.unpolled_from.is_some_and(is_due))
    }

    /// Polls the pending replies with `context`, until the finished ones take `bytes_max`: many long replies can be finished at one moment.
    /// The first is always polled, because the others wait for it.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>, bytes_max: usize) {
        self.is_woken = false;
        self.unpolled_from = None;
        for (index, slot) in self.queue.iter_mut().enumerate() {
            if index > 0 && self.bytes >= bytes_max {
                self.unpolled_from = Some(index);
                break;
            }
            if !matches!(slot, Slot::Ready(_)) {
                slot.poll(context);
                self.bytes += slot.bytes();
            }
        }
    }

    /// Takes the first reply if it is finished.
    pub(crate) fn pop(&mut self) -> Option<Reply> {
        let slot = self.queue.pop_front_if(|slot| matches!(slot, Slot::Ready(_)))?;
        self.bytes -= slot.bytes();
        self.unpolled_from = self.unpolled_from.map(|place| place.saturating_sub(1));
        match slot {
            Slot::Ready(reply) => Some(reply),
            Slot::Pending(..) | Slot::Alone(_) | Slot::Unfinished(_) => None,
        }
    }

    /// The number of replies that are not taken yet.
    pub(crate) fn count(&self) -> usize {
        self.queue.len()
    }

    /// Returns true while no further request may be handled.
    pub(crate) fn waits_alone(&self) -> bool {
        matches!(self.queue.back(), Some(Slot::Alone(_) | Slot::Unfinished(_)))
    }

    /// Returns true if a request with this key must wait for a pending reply: see [`ServiceOutcome::LaterInOrder`].
    pub(crate) fn holds_back(&self, api_key: i16) -> bool {
        self.queue.iter().any(|slot| match slot {
            Slot::Pending(_, Some(pipelined)) => pipelined.iter().all(|api| api.code() != api_key),
            Slot::Pending(_, None) | Slot::Ready(_) | Slot::Alone(_) | Slot::Unfinished(_) => false,
        })
    }

    /// The memory of the finished replies.
    pub(crate) fn held_bytes(&self) -> usize {
        if self.bytes == 0 { 0 } else { self.queue.iter().map(Slot::held_bytes).sum() }
    }

    /// The size of the finished replies, which wait for an earlier one.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Slot {
    fn of(outcome: ServiceOutcome) -> Slot {
        match outcome {
            ServiceOutcome::Done(reply) => Slot::Ready(Reply::Send(reply)),
            ServiceOutcome::NoReply => Slot::Ready(Reply::Nothing),
            ServiceOutcome::Close => Slot::Ready(Reply::Close),
            ServiceOutcome::Later(reply) => Slot::Pending(reply, None),
            ServiceOutcome::LaterInOrder(reply, pipelined) => Slot::Pending(reply, Some(pipelined)),
            ServiceOutcome::LaterAlone(reply) => Slot::Alone(reply),
            ServiceOutcome::Unfinished(rest) => Slot::Unfinished(rest),
        }
    }

    fn poll(&mut self, context: &mut Context<'_>) {
        while let Slot::Unfinished(rest) = self
            && let Poll::Ready(outcome) = rest.as_mut().poll(context)
        {
            *self = Slot::of(outcome);
        }
        if let Slot::Pending(reply, _) | Slot::Alone(reply) = self
            && let Poll::Ready(reply) = reply.as_mut().poll(context)
        {
            *self = Slot::Ready(reply);
        }
    }

    fn held_bytes(&self) -> usize {
        match self {
            Slot::Ready(Reply::Send(reply) | Reply::Last(reply)) => Encoded::held_bytes(reply),
            Slot::Ready(Reply::Nothing | Reply::Close) | Slot::Pending(..) | Slot::Alone(_) | Slot::Unfinished(_) => 0,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Slot::Ready(Reply::Send(reply) | Reply::Last(reply)) => Encoded::size_in_bytes(reply),
            Slot::Ready(Reply::Nothing | Reply::Close) | Slot::Pending(..) | Slot::Alone(_) | Slot::Unfinished(_) => 0,
        }
    }
}
