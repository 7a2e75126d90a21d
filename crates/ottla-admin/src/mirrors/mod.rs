//! Mirrors, which copy topics from another cluster with their offsets.
//!
//! - `call.rs`: the operations on the wire. `status.rs`, `plan.rs` and `ending.rs` have the contents of their replies.
//! - `operations.rs`: carries a call to the brokers, and has the operations that are one call.
//! - `description.rs`: a mirror's state, lag and problems. `merge.rs` derives them from what each broker knows, and
//!   `remedy.rs` has the advice.
//! - `promotion.rs`: promotes a mirror or fails it over, and reports the outcome.
//! - `verify.rs`: compares a mirror with its source.

mod alteration;
mod call;
mod description;
mod ending;
mod merge;
mod operations;
mod plan;
mod promotion;
mod remedy;
mod status;
#[cfg(test)]
mod tests;
mod verify;

pub use alteration::Alteration;
pub use call::{Call, CallError, Reply};
pub use description::{
    CopyState, MirrorDescription, MirrorProblem, MirrorProblemKind, MirrorSummary, PartitionCopy, TopicCopy,
};
pub use ending::{GroupObstacle, Obstacle, PartitionObstacle, TopicObstacle};
pub use plan::{Caveat, CaveatKind, Plan, PlannedTopic};
pub use promotion::{AbortedTransaction, EndedPartition, Outcome, Promotion};
pub use status::{ExtraAcls, GroupsStatus, MirrorStatus, PartitionStatus, Problem, ProblemKind, Progress, TopicStatus};
pub use verify::{
    DIFFERENCES_MAX, Difference, DifferenceKind, StepFindings, TopicPair, TopicVerification, VERIFY_STEPS_MAX, Verdict,
    Verification, VerifyCall, VerifyFailure, VerifyReply, VerifyStep,
};
