//! [`Lease`]: the time for which a connection stays authenticated. It ends early with the user or the delegation token that has logged in.
//!
//! A new password ends none, so that clients go on while it is handed out.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Timestamp;
use ottla_metadata::Image;
use ottla_net::timer::{self, Instant};
use tokio::sync::watch;

/// The conditions under which a session goes on.
pub(super) struct Lease {
    until: Option<Instant>,
    /// The credential is looked up only after a change of the metadata, so that other requests pay for one atomic read.
    stored: Option<(Stored, watch::Receiver<Arc<Image>>)>,
}

/// A credential of the metadata.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Stored {
    User(String),
    Token { token_id: String, expires_at: Timestamp },
}

impl Lease {
    /// A lease from now on, which has no end in time without a `lifetime`.
    pub(super) fn new(
        lifetime: Option<Duration>,
        stored: Option<Stored>,
        images: &watch::Receiver<Arc<Image>>,
    ) -> Lease {
        let watch = |stored| {
            let mut images = images.clone();
            // The credential may have gone while it was checked.
            images.mark_changed();
            (stored, images)
        };
        Lease { until: lifetime.map(|time| timer::now() + time), stored: stored.map(watch) }
    }

    /// Errors: the reason why the session is over, for the operator. It is told once.
    pub(super) fn check(&mut self) -> Result<(), &'static str> {
        if self.until.is_some_and(|end| end <= timer::now()) {
            return Err("its session has expired, and it has not re-authenticated");
        }
        let Some((stored, images)) = &mut self.stored else { return Ok(()) };
        if images.has_changed().unwrap_or(false) { stored.check(&images.borrow_and_update()) } else { Ok(()) }
    }
}

impl Stored {
    fn check(&self, image: &Image) -> Result<(), &'static str> {
        match self {
            Stored::User(name) => image.credentials.user(name).map(drop).ok_or("its user has been deleted"),
            // If the token has only become shorter, the client learns that from its next login.
            Stored::Token { token_id, expires_at } => {
                let token = image.credentials.token(token_id).filter(|token| token.expires_at >= *expires_at);
                token.map(drop).ok_or("its delegation token has been revoked")
            }
        }
    }
}
