//! [`DeletionReason`]: what permits the deletion of a partition's directory. The functions that delete one take it.

use std::fmt;

use ottla_base::{Offset, TopicId};
use ottla_metadata::Image;

/// The reason that permits the deletion of a partition's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeletionReason {
    /// A client has deleted the topic.
    TopicDeleted(Recorded),
    /// A new replica has just copied and verified its records.
    Reassigned(Recorded),
    /// A verified copy in another log directory has taken its place.
    Moved,
    /// It is the copy of an unfinished move, and has nothing that its original lacks.
    OutdatedCopy,
    /// It has no records.
    Empty,
    /// It was marked as deleted before the restart, for one of the other reasons.
    Resumed,
}

impl fmt::Display for DeletionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DeletionReason::TopicDeleted(proof) => {
                write!(f, "the topic is deleted as of metadata offset {}", proof.metadata_offset)
            }
            DeletionReason::Reassigned(proof) => {
                write!(f, "the replica is reassigned as of metadata offset {}", proof.metadata_offset)
            }
            DeletionReason::Moved => f.write_str("the replica has moved to another log directory"),
            DeletionReason::OutdatedCopy => f.write_str("it is the copy of an unfinished move"),
            DeletionReason::Empty => f.write_str("it has no records"),
            DeletionReason::Resumed => f.write_str("it was marked as deleted before the restart"),
        }
    }
}

/// The proof that records have removed whatever an image lacks. Absence alone may also mean that the metadata has
/// gone back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Recorded {
    metadata_offset: Offset,
}

impl Recorded {
    /// The proof, if the history of `image` includes `before`.
    pub(crate) fn between(before: &Image, image: &Image) -> Option<Recorded> {
        image.includes(&before.position()).then_some(Recorded { metadata_offset: image.metadata_offset })
    }

    /// The proof, if `image` remembers the deletion of this topic.
    pub(crate) fn deletion_of(topic_id: TopicId, image: &Image) -> Option<Recorded> {
        image.has_deleted(topic_id).then_some(Recorded { metadata_offset: image.metadata_offset })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_that_has_gone_back_proves_nothing() {
        let older = Image::empty().apply(&[], Offset(3));
        let newer = older.apply(&[], Offset(9));
        assert!(Recorded::between(&older, &newer).is_some());
        assert!(Recorded::between(&newer, &older).is_none());
    }
}
