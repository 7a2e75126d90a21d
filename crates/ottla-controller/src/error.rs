//! The errors of a controller: of a request, of the running quorum, and of its start.

use std::path::PathBuf;
use std::time::Duration;

use ottla_base::BrokerId;

/// The cause for which a request was not carried out, or may not have been. A refusal by the *decision* is in the response instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Another controller is active. Nothing was recorded; the caller asks that controller.
    #[error("this controller is not the active one")]
    NotActive {
        /// The active controller, if it is known.
        active: Option<BrokerId>,
    },
    /// No response within [`Options::request_timeout`](crate::Options::request_timeout). The request may still be carried out.
    #[error("the metadata quorum did not respond within {} ms", .after.as_millis())]
    TimedOut {
        /// The time that the caller has waited.
        after: Duration,
    },
    /// The disk is full, and so is the reserve that is kept for the metadata log. Nothing was recorded; the caller may try again.
    #[error("the disk is full and its reserve is used up: free disk space")]
    DiskFull,
    /// The active controller runs the previous release, which does not know the request. Nothing was recorded.
    #[error("the active controller does not support this request: upgrade all nodes first")]
    Unsupported,
    /// The quorum has stopped, or is about to. Only the next start shows if the request was carried out.
    #[error("the metadata quorum has stopped")]
    Stopped,
}

/// The cause for which the controller cannot go on. The node has to stop; a restart reads the actual content of the disk.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the metadata quorum has failed and this node must stop: {reason}")]
pub struct Failure {
    /// The cause, in words.
    pub reason: String,
}

/// The cause for which a controller does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Reading or writing the quorum's files failed.
    #[error("open the metadata quorum in {}: {reason}", directory.display())]
    Files {
        /// The quorum's folder.
        directory: PathBuf,
        /// The operation that failed, and its file.
        reason: String,
    },
    /// Entries that were durable cannot be read: the quorum's other voters, or a backup, still have them.
    #[error("the metadata log in {} is corrupt, and flushed entries cannot be read: {reason}", directory.display())]
    Damaged {
        /// The quorum's folder.
        directory: PathBuf,
        /// The part that cannot be read.
        reason: String,
    },
    /// The vote is missing or older than the log, so this voter could vote twice in one term.
    #[error(
        "the file quorum-state in {} is missing or outdated: if the other controllers have a majority, start this node \
         with empty log directories, and otherwise run `ottla quorum recover`",
        directory.display()
    )]
    VoteLost {
        /// The quorum's folder.
        directory: PathBuf,
    },
    /// The settings are those of a single node, and the metadata is a cluster's.
    #[error(
        "the metadata has the controllers {voters:?}, but this node is configured to run alone: put \
         controller.quorum.voters and the CONTROLLER listener back into its configuration"
    )]
    NotSoleVoter {
        /// The node ids of all voters.
        voters: Vec<u64>,
    },
    /// The log and the snapshot do not fit together, or Raft could not start.
    #[error("start the metadata quorum: {reason}")]
    Raft {
        /// The message of openraft.
        reason: String,
    },
}
