//! [`References`]: finds the objects that roots need.

use std::collections::BTreeMap;

use crate::bucket::Bucket;
use crate::error::{Result, unless_damaged};
use crate::format::{Extent, Object, Root};
use crate::messages::Damage;

/// An object that a root needs.
#[derive(Clone, Copy)]
pub(crate) struct Reference {
    pub(crate) object: Object,
    /// The meaning of its loss.
    pub(crate) damage: Damage,
    /// True for a damaged page, whose chunks are unknown.
    pub(crate) is_unreadable: bool,
}

/// By default it has one page in memory at a time.
#[derive(Default)]
pub(crate) struct References {
    /// The pages of the last root, if they are remembered.
    pages: Option<BTreeMap<Object, Option<Vec<Extent>>>>,
}

impl References {
    /// Remembers the pages of each root, most of which the next one has too.
    pub(crate) fn of_many_roots() -> References {
        References { pages: Some(BTreeMap::new()) }
    }

    pub(crate) async fn visit(&mut self, bucket: &Bucket, root: &Root, mut visit: impl FnMut(Reference)) -> Result<()> {
        let mut known = self.pages.as_mut().map(std::mem::take).unwrap_or_default();
        let reference = |object, damage| Reference { object, damage, is_unreadable: false };
        root.contents.packs.iter().for_each(|pack| visit(reference(*pack, Damage::Packs { root: pack.root })));

        for (partition, archive) in &root.contents.archives {
            let damage_of = |extent: &Extent| match &archive.tier {
                Some(tier) if extent.offsets.end <= tier.local_start => Damage::Evicted { partition: *partition },
                Some(_) | None => Damage::Chunks { partition: *partition, first_root: archive.first_root },
            };
            archive.chunks.iter().for_each(|chunk| visit(reference(chunk.object, damage_of(chunk))));
            for page @ &Extent { object, .. } in &archive.pages {
                let chunks = match known.remove(&object) {
                    Some(chunks) => chunks,
                    None => unless_damaged(bucket.page(object).await)?.ok(),
                };
                visit(Reference { object, damage: damage_of(page), is_unreadable: chunks.is_none() });
                let counted = page.chunks_of(chunks.as_deref().unwrap_or_default());
                let live = counted.iter().filter(|chunk| chunk.offsets.end > archive.offsets.start);
                live.for_each(|chunk| visit(reference(chunk.object, damage_of(chunk))));
                if let Some(pages) = &mut self.pages {
                    pages.insert(object, chunks);
                }
            }
        }
        Ok(())
    }
}

/// The meaning of the loss of the object with `key`, if `root` needs it.
pub(crate) async fn damage_of(bucket: &Bucket, root: &Root, key: &str) -> Result<Option<Damage>> {
    let mut damage = None;
    let compare = |it: Reference| damage = damage.or((it.object.key() == key).then_some(it.damage));
    References::default().visit(bucket, root, compare).await?;
    Ok(damage)
}
