//! The messages between voters that say less than openraft's. The receiver adds the rest from what it knows.

use openraft::raft::{AppendError, AppendResult, VoteRequest};

use super::types::{LogId, TypeConfig, Vote};

/// A request for a vote or a pre-vote.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidacy {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
    /// True if the leader of the term before has handed over, or is taken over from.
    pub(crate) is_transfer: bool,
}

impl Candidacy {
    /// The request as it concerns a voter whose vote is `own`. A transfer ends the lease of no leader but the one before the candidate.
    pub(crate) fn to_request(self, own: Vote) -> VoteRequest<TypeConfig> {
        let follows_predecessor = own.committed && self.vote.leader_id.term.checked_sub(1) == Some(own.leader_id.term);
        let leadership_transfer_from = (self.is_transfer && follows_predecessor).then_some(own);
        VoteRequest { vote: self.vote, last_log_id: self.last_log_id, leadership_transfer_from }
    }
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Candidacy {
        let is_transfer = request.leadership_transfer_from.is_some();
        Candidacy { vote: request.vote, last_log_id: request.last_log_id, is_transfer }
    }
}

/// The reply to entries or to a heartbeat.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AppendReply {
    /// All entries are durable.
    Success,
    /// The voter does not have the entry before them.
    Conflict,
    HigherVote(Vote),
}

impl AppendReply {
    /// The result of the request with the entries after `previous` up to `last`. `None` if this cannot be its reply.
    pub(crate) fn to_result(self, previous: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            AppendReply::Success => Ok(last),
            AppendReply::Conflict => Err(AppendError::Conflict { log_id: previous?, hint: None }),
            AppendReply::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

impl From<AppendResult<TypeConfig>> for AppendReply {
    fn from(result: AppendResult<TypeConfig>) -> AppendReply {
        match result {
            Ok(_) => AppendReply::Success,
            Err(AppendError::Conflict { .. }) => AppendReply::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendReply::HigherVote(vote),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_ends_only_the_lease_of_the_leader_before() {
        let ends = |is_transfer, own| {
            let candidacy = Candidacy { vote: Vote::new(5, 2), last_log_id: None, is_transfer };
            candidacy.to_request(own).leadership_transfer_from == Some(own)
        };
        assert!(ends(true, Vote::new_committed(4, 1)));
        assert!(!ends(false, Vote::new_committed(4, 1)));
        assert!(!ends(true, Vote::new_committed(5, 1)), "the request was delayed, and another leader is elected");
    }
}
