//! [`Waits`]: the requests that wait for a queue. Each keeps a connection, so they must leave some to other requests, and those of one
//! queue some to other queues.

use std::collections::BTreeMap;

use hyper::StatusCode;
use parking_lot::Mutex;

use crate::error::{Error, Result};

/// One in this many connections is never used for waiting.
const RESERVED_SHARE: usize = 8;

/// A queue leaves one place free for this many of its own.
const OWN_PER_FREE: usize = 15;

pub(crate) struct Waits(Mutex<Counts>);

struct Counts {
    free: usize,
    by_topic: BTreeMap<String, usize>,
}

/// The place of one request, until it is dropped.
pub(crate) struct Wait<'a> {
    waits: &'a Waits,
    topic: &'a str,
}

impl Waits {
    pub(crate) fn new(connections_max: usize) -> Waits {
        Waits(Mutex::new(Counts {
            free: connections_max - connections_max / RESERVED_SHARE,
            by_topic: BTreeMap::new(),
        }))
    }

    /// Errors: 503.
    pub(crate) fn begin<'a>(&'a self, topic: &'a str) -> Result<Wait<'a>> {
        let mut counts = self.0.lock();
        let own = counts.by_topic.get(topic).copied().unwrap_or(0);
        if own >= counts.free * OWN_PER_FREE {
            let message = format_args!("{own} requests wait for this queue on this node, which is its limit");
            return Err(Error::new(StatusCode::SERVICE_UNAVAILABLE, message));
        }
        counts.free -= 1;
        counts.by_topic.insert(topic.to_owned(), own + 1);
        Ok(Wait { waits: self, topic })
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        let mut counts = self.waits.0.lock();
        counts.free += 1;
        let own = counts.by_topic.get_mut(self.topic).expect("the request is counted");
        *own -= 1;
        if *own == 0 {
            counts.by_topic.remove(self.topic);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_queue_leaves_room_for_another() {
        let waits = Waits::new(1000);
        let fill = |topic| Vec::from_iter(std::iter::from_fn(|| waits.begin(topic).ok()));
        let (first, second) = (fill("a"), fill("b"));
        assert_eq!((first.len(), second.len()), (821, 51));

        drop(first);
        assert_eq!(fill("a").len(), 773);
    }
}
