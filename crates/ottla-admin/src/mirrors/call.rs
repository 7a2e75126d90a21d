//! [`Call`] and [`Reply`]: the operations on mirrors.
//!
//! A call goes to any broker, as JSON in a tagged field of a ShareAcknowledge that has no other content. The reply is a
//! `Result<Reply, CallError>` in the same field. **The names of fields and variants are on the wire.**

use std::time::Duration;

use ottla_metadata::{MirrorError, MirrorSpec};
use serde::{Deserialize, Serialize};

use super::Alteration;
use super::ending::Obstacle;
use super::plan::Plan;
use super::status::{MirrorStatus, Problem};
use super::verify::{VerifyCall, VerifyReply};

/// An operation. [`Call::Status`] needs DESCRIBE on the cluster, and all others ALTER.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Says what [`Call::Create`] would copy, and changes nothing.
    Plan {
        /// The mirror's name.
        name: String,
        /// Its options.
        spec: MirrorSpec,
    },
    /// Creates a mirror, and its first topics.
    Create {
        /// The mirror's name.
        name: String,
        /// Its options.
        spec: MirrorSpec,
    },
    /// Changes options of a mirror.
    Alter {
        /// The mirror.
        name: String,
        /// The changes.
        alteration: Alteration,
    },
    /// Returns what this broker knows. It never waits for a source.
    Status {
        /// The mirror; `None` for all.
        name: Option<String>,
    },
    /// Stops copying for now.
    Pause {
        /// The mirror.
        name: String,
    },
    /// Copies again.
    Resume {
        /// The mirror.
        name: String,
        /// True if partitions that the source's retention has overtaken begin anew at its log start.
        skips_gaps: bool,
    },
    /// Checks once that nothing would be lost or repeated, and then begins the promotion.
    Promote {
        /// The mirror.
        name: String,
        /// The topics; all if it is empty.
        topics: Vec<String>,
        /// True if groups may still have members in the source.
        ignores_active_groups: bool,
        /// The time that the caller waits beyond its timeout. The checks take longer with distance, slow disks and many topics.
        #[serde(default)]
        wait: Duration,
    },
    /// Begins the promotion, whatever the source has.
    Failover {
        /// The mirror.
        name: String,
        /// The topics; all if it is empty.
        topics: Vec<String>,
    },
    /// One step of a comparison with the source.
    Verify(VerifyCall),
    /// Removes a mirror.
    Delete {
        /// The mirror.
        name: String,
        /// True if the topics that are not promoted are deleted with it.
        deletes_topics: bool,
    },
}

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    /// The change is made.
    Done,
    /// To [`Call::Plan`].
    Plan(Box<Plan>),
    /// To [`Call::Status`], in the order of the names.
    Status(Vec<MirrorStatus>),
    /// To [`Call::Promote`]: nothing was changed, for these reasons.
    NotReady(Vec<Obstacle>),
    /// To [`Call::Verify`].
    Verify(VerifyReply),
}

/// The reason why a [`Call`] has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum CallError {
    /// The caller lacks the right on the cluster.
    #[error("Cluster authorization failed.")]
    Unauthorized,
    /// No mirror has this name.
    #[error("there is no mirror named '{0}'")]
    UnknownMirror(String),
    /// The request is wrong, or does not fit the mirror's state.
    #[error(transparent)]
    Rejected(#[from] MirrorError),
    /// The source cannot be used.
    #[error("{}", .0.message)]
    Source(Problem),
    /// This cluster could not carry out the call now. It may have taken effect, and can be repeated.
    #[error("{0}")]
    Unavailable(String),
}

impl Call {
    /// The time that both sides add to their limits for the call.
    pub fn extra_time(&self) -> Duration {
        const EXTRA_TIME_MAX: Duration = Duration::from_secs(3600);
        if let Call::Promote { wait, .. } = self { EXTRA_TIME_MAX.min(*wait) } else { Duration::ZERO }
    }
}
