//! The history of an image, by which nodes notice that the metadata has been rolled back.
//!
//! A quorum that is restored from an older copy uses offsets and Raft terms a second time. So each active controller
//! begins with a [`TermRecord`] that has a random id, and the image keeps these.
//!
//! ```text
//!              term a              term b
//! offset   1   2   3   4   5   6   7   8      a broker has reached (b, 8)
//!                      └── 5   6   7   8   9  restored from a copy at 4: offset 8 is in term c, so the two have forked
//!                          term c
//! ```

use std::sync::Arc;

use ottla_base::{Generation, Offset, ProducerId, Uuid};
use serde::{Deserialize, Serialize};

use crate::{DecodeError, Image, TermRecord, decode_records};

/// The number of terms that an image keeps.
const TERMS_MAX: usize = 10_000;

/// The metadata that a node has reached. **The names of fields are on disk and on the wire.**
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryPosition {
    /// The generation of the metadata log; `None` at metadata level 1.
    pub generation: Option<Generation>,
    /// The generations that recoveries have ended, to which the node must not return.
    pub earlier: Vec<Generation>,
    /// The id of the term; `None` before the first one.
    pub term: Option<Uuid>,
    /// The metadata offset.
    pub offset: Offset,
    /// The first producer id that was not allocated, if it is known.
    pub next_producer_id: Option<ProducerId>,
}

/// The relation of a [`HistoryPosition`] to the history of an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The history has the position.
    Included,
    /// An operator has recovered the quorum since, or the position is older than the terms that are kept.
    Superseded,
    /// The position is beyond the image. The image lags or, if it is the quorum's newest, has been rolled back.
    Ahead,
    /// The history has continued from an earlier position, and will never have this one.
    Forked,
    /// The position is in a metadata log that was bootstrapped separately.
    Unrelated,
}

impl Relation {
    /// Returns true if a node at the position may act on the image.
    pub fn is_acceptable(self) -> bool {
        matches!(self, Relation::Included | Relation::Superseded)
    }
}

impl HistoryPosition {
    /// The position of a node that was here and now has `image`. It does not move for an image that is not acceptable.
    pub fn advanced_to(&self, image: &Image) -> HistoryPosition {
        if !image.relation_of(self).is_acceptable() {
            return self.clone();
        }

        // A second recovery from one backup does not know the generation of the first.
        let mut next = image.position();
        for generation in self.earlier.iter().chain(&self.generation) {
            if next.generation != Some(*generation) && !next.earlier.contains(generation) {
                next.earlier.push(*generation);
            }
        }
        next
    }
}

impl Image {
    /// The image after the committed entry at `offset`, whose encoded records are `bytes`.
    pub fn apply_entry(&self, bytes: &[u8], offset: Offset) -> Result<Image, DecodeError> {
        self.apply(&decode_records(bytes)?, offset).join_fragments()
    }

    /// The position of this image.
    pub fn position(&self) -> HistoryPosition {
        HistoryPosition {
            generation: self.generation_id(),
            earlier: self.generation.as_ref().map(|record| record.earlier.clone()).unwrap_or_default(),
            term: self.term_id(),
            offset: self.metadata_offset,
            next_producer_id: Some(self.next_producer_id),
        }
    }

    /// Returns true if an operator has ever recovered the quorum of this cluster.
    pub fn was_recovered(&self) -> bool {
        self.generation.as_ref().is_some_and(|generation| !generation.earlier.is_empty())
    }

    /// The id of the newest term; `None` before the first one.
    pub fn term_id(&self) -> Option<Uuid> {
        self.terms.last().map(|term| term.term_id)
    }

    /// Returns true if this image has every change up to `position`. Only then was whatever it lacks deleted.
    pub fn includes(&self, position: &HistoryPosition) -> bool {
        position.offset < Offset::ZERO || self.relation_of(position) == Relation::Included
    }

    /// Compares `position` with the history of this image.
    pub fn relation_of(&self, position: &HistoryPosition) -> Relation {
        if self.generation_id() == position.generation {
            return self.relation_in_generation(position);
        }

        let Some(own) = &self.generation else {
            return if position.offset > self.metadata_offset { Relation::Ahead } else { Relation::Unrelated };
        };
        if position.earlier.contains(&own.generation) {
            return Relation::Forked;
        }
        if self.was_recovered() {
            return Relation::Superseded;
        }

        // A single node gets its first generation when it is upgraded.
        let relation = self.relation_in_generation(position);
        if position.generation.is_none() && relation.is_acceptable() { relation } else { Relation::Unrelated }
    }

    fn relation_in_generation(&self, position: &HistoryPosition) -> Relation {
        if position.offset > self.metadata_offset {
            let is_known = position.term.is_none_or(|id| self.terms.iter().any(|term| term.term_id == id));
            let has_ended = is_known && position.term != self.term_id();
            return if has_ended { Relation::Forked } else { Relation::Ahead };
        }

        if position.next_producer_id > Some(self.next_producer_id) {
            return Relation::Forked;
        }

        let begun = &self.terms[..self.terms.partition_point(|term| term.after < position.offset)];
        if begun.is_empty() && self.terms.len() == TERMS_MAX {
            return Relation::Superseded;
        }
        if begun.last().map(|term| term.term_id) == position.term { Relation::Included } else { Relation::Forked }
    }

    pub(crate) fn begin_term(&mut self, term: TermRecord) {
        let terms = Arc::make_mut(&mut self.terms);
        if terms.len() == TERMS_MAX {
            terms.remove(0);
        }
        terms.push(term);
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Timestamp;

    use super::*;
    use crate::testing::Cluster;
    use crate::{Record, RecoverQuorum};

    fn with_term(image: &Image, id: u128, entries: i64) -> Image {
        let term = TermRecord { term_id: Uuid(id.to_be_bytes()), after: image.metadata_offset };
        image.apply(&[Record::Term(term)], image.metadata_offset + entries)
    }

    #[test]
    fn restored_metadata_never_includes_the_changes_that_it_lost() {
        let backup = with_term(&Cluster::of(1).image, 1, 4);
        let in_same_term = backup.apply(&[], backup.metadata_offset + 3);
        let in_next_term = with_term(&in_same_term, 2, 2);
        assert!(in_next_term.includes(&backup.position()) && in_next_term.includes(&in_same_term.position()));
        assert_eq!(backup.relation_of(&in_next_term.position()), Relation::Ahead);

        for entries in 1..10 {
            let restored = with_term(&backup, 3, entries);
            let restored = Image::from_snapshot(&restored.snapshot(), restored.metadata_offset);
            assert!(restored.includes(&backup.position()));
            assert_eq!(restored.relation_of(&in_same_term.position()), Relation::Forked);
            let expected = if entries < 5 { Relation::Ahead } else { Relation::Forked };
            assert_eq!(restored.relation_of(&in_next_term.position()), expected);
        }
    }

    #[test]
    fn without_terms_lost_producer_ids_show_a_rollback() {
        let backup = Cluster::of(1).image;
        let position = HistoryPosition { next_producer_id: Some(ProducerId(1000)), ..backup.position() };
        assert_eq!(backup.apply(&[], backup.metadata_offset + 9).relation_of(&position), Relation::Forked);
    }

    #[test]
    fn a_node_follows_each_recovery_of_one_backup_and_returns_to_none() {
        let mut cluster = Cluster::of(1);
        let backup = cluster.image.clone();
        let [first, second] = [0, 1].map(|_| {
            cluster.image = backup.clone();
            cluster.submit(&RecoverQuorum::at(Timestamp(0)));
            cluster.image.clone()
        });
        assert!(!first.includes(&backup.position()));

        let position = backup.position().advanced_to(&first).advanced_to(&second);
        assert_eq!(position.generation, second.generation_id());
        assert_eq!([backup.relation_of(&position), first.relation_of(&position)], [Relation::Forked; 2]);
    }

    #[test]
    fn a_position_before_the_kept_terms_is_accepted_but_proves_no_deletion() {
        let old = with_term(&Cluster::of(1).image, 0, 1);
        let newest = (1..=TERMS_MAX as u128).fold(old.clone(), |image, id| with_term(&image, id, 1));
        assert_eq!(newest.relation_of(&old.position()), Relation::Superseded);
    }
}
