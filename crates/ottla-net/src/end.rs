//! [`End`]: the causes for which connections end, and their counts.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::FrameError;

/// The cause of a connection's end.
#[derive(Debug, thiserror::Error)]
pub enum End {
    /// The client closed it.
    #[error("closed by the client")]
    ByClient,
    /// The service closed it.
    #[error("closed because of the client's request")]
    ByService,
    /// The node stops.
    #[error("the node is shutting down")]
    Stopping,
    /// No bytes came in or went out for too long, or none that made the client known.
    #[error("idle timeout")]
    Idle,
    /// A large frame came too slowly.
    #[error("timed out receiving a request")]
    Slow,
    /// The client did not take its replies, and others needed their memory.
    #[error("the client did not read its responses")]
    Unread,
    /// The received bytes are not a valid frame.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// The transport failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The number of ended connections, by cause.
#[derive(Debug, Default)]
pub(crate) struct EndCounts {
    client: AtomicU64,
    request: AtomicU64,
    stop: AtomicU64,
    idle: AtomicU64,
    slow: AtomicU64,
    unread: AtomicU64,
    frame: AtomicU64,
    io: AtomicU64,
}

impl EndCounts {
    pub(crate) fn count(&self, end: &End) {
        let counter = match end {
            End::ByClient => &self.client,
            End::ByService => &self.request,
            End::Stopping => &self.stop,
            End::Idle => &self.idle,
            End::Slow => &self.slow,
            End::Unread => &self.unread,
            End::Frame(_) => &self.frame,
            End::Io(_) => &self.io,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// The counts, each with the name that the metrics have for its cause.
    pub(crate) fn counts(&self) -> [(&'static str, u64); 8] {
        let EndCounts { client, request, stop, idle, slow, unread, frame, io } = self;
        [
            ("client", client),
            ("request", request),
            ("stop", stop),
            ("idle", idle),
            ("slow", slow),
            ("unread", unread),
            ("frame", frame),
            ("io", io),
        ]
        .map(|(cause, count)| (cause, count.load(Ordering::Relaxed)))
    }
}
