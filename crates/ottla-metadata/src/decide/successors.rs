//! Controllers that take the place of one whose disk is lost. Only the active controller asks for these decisions.

use ottla_base::{BrokerId, DirectoryId};

use super::{Context, Decide, Decision};
use crate::{Error, LevelRange, Record, RegisterControllerRecord};

/// The entry among a controller's features that says that its vote is due. Versions that do not know it ignore it, like any other feature.
const VOTE_DUE: &str = "ottla.vote.due";

impl RegisterControllerRecord {
    /// True if the controller replaces a voter, and is to get that one's vote once it has caught up.
    pub fn is_vote_due(&self) -> bool {
        self.features.contains_key(VOTE_DUE)
    }

    /// The record of this registration, with a vote due or not.
    pub(super) fn with_vote_due(&self, is_due: bool) -> Record {
        let mut registration = self.clone();
        registration.features.remove(VOTE_DUE);
        if is_due {
            registration.features.insert(VOTE_DUE.to_owned(), LevelRange { min: 0, max: 0 });
        }
        Record::RegisterController(registration)
    }
}

/// A controller with a new directory takes the id of one whose process is gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaceController {
    /// The registration of the successor.
    pub registration: RegisterControllerRecord,
    /// The directory of the predecessor. If another one is registered by now, nothing changes.
    pub replaced: DirectoryId,
    /// True if the predecessor is a voter.
    pub had_vote: bool,
}

impl Decide for ReplaceController {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let controller_id = self.registration.controller_id;
        match context.image.controllers.get(&controller_id).filter(|old| old.directory_id == self.replaced) {
            Some(old) => {
                let records = vec![self.registration.with_vote_due(self.had_vote || old.is_vote_due())];
                Decision { records, response: Ok(()) }
            }
            None => Decision::unchanged(Err(Error::DuplicateController { controller_id })),
        }
    }
}

/// No vote is due to a controller any more: it has got it, or an operator has removed it from the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettleVote {
    /// The controller.
    pub controller_id: BrokerId,
}

impl Decide for SettleVote {
    type Response = ();

    fn decide(&self, context: &Context<'_>) -> Decision<()> {
        let due = context.image.controllers.get(&self.controller_id).filter(|it| it.is_vote_due());
        Decision { records: Vec::from_iter(due.map(|it| it.with_vote_due(false))), response: () }
    }
}
