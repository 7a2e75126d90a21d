//! The records whose schema ids are those of another registry, because a mirror has copied them.
//!
//! Every registry counts its ids from 1. So an id in a copied record means the schema that has it here only if that schema was imported,
//! and belongs with the topic.

use ottla_base::{Offset, Uuid};
use ottla_coordinator::registry::Listing;
use ottla_metadata::{Image, Mirror};
use ottla_protocol::registry::{Deleted, Error, SchemaId};

use super::Registry;
use super::access::topic_of;
use super::lists::Cursor;

impl Registry {
    /// See [`Reply::ForeignEnds`](ottla_protocol::registry::Reply::ForeignEnds).
    pub(super) async fn foreign_ends(&self, topic: &str, id: SchemaId) -> Result<Vec<i64>, Error> {
        let image = self.cluster.image();
        let Some(topic) = image.topics.by_name(topic) else { return Ok(Vec::new()) };
        let Some(copy) = &topic.mirror else { return Ok(Vec::new()) };

        let mut uses = Cursor::new(&self.route, Listing::Uses(id), Deleted::Include);
        while let Some(version) = uses.next().await? {
            if !version.is_local && is_of_source(&image, copy.topic.mirror_id, &version.subject) {
                return Ok(Vec::new());
            }
        }

        // A partition without an end is still being copied, or was added after the promotion.
        let open_end = if topic.is_mirrored() { Offset::MAX } else { Offset::ZERO };
        let end = |index| copy.partition(index).end.as_ref().map_or(open_end, |end| end.mirrored_end).0;
        Ok(topic.indexed_partitions().map(|(index, _)| end(index)).collect())
    }
}

/// True if an imported `subject` counts as one of the source of this mirror, and not of a third registry.
fn is_of_source(image: &Image, mirror_id: Uuid, subject: &str) -> bool {
    let source = image.mirror_by_id(mirror_id).map(|mirror| &mirror.source_cluster_id);
    let has_same_source = |other: &Mirror| Some(&other.source_cluster_id) == source;
    match topic_of(subject) {
        // Any topic of the source will do, because dead letters keep the schema of their topic.
        Some(topic) => image.topics.by_name(topic).and_then(|topic| topic.mirror.as_ref()).is_some_and(|copy| {
            let other = copy.topic.mirror_id;
            other == mirror_id || image.mirror_by_id(other).is_some_and(|other| has_same_source(other))
        }),
        None => image.mirrors.values().all(|other| !other.spec.copies_schemas || has_same_source(other)),
    }
}
