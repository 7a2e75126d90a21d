//! The list of all proofs.

mod fuzzers;
mod processes;
mod simulated;

use super::method::Method;

/// One proof.
pub(crate) struct Proof {
    pub(crate) name: &'static str,
    /// The claim that holds in every case.
    pub(crate) shows: &'static str,
    pub(crate) method: Method,
    /// The count that the goal refers to: `cases`, or a name that the test prints as `proved: NAME NUMBER`.
    pub(crate) counted: &'static str,
    pub(crate) goal: u64,
    /// The number of cases in one round.
    pub(crate) round: u64,
}

impl Proof {
    /// True if a single round completes the proof. Such a proof measures figures, which are not summed over rounds.
    pub(crate) fn measures(&self) -> bool {
        self.goal <= self.round
    }
}

/// All proofs, in the order of their page.
pub(crate) fn all() -> impl Iterator<Item = &'static Proof> {
    [simulated::PROOFS, processes::PROOFS, fuzzers::PROOFS].into_iter().flatten()
}
