//! Makes this cluster the owner of a bucket. The former owner may still run, and the bucket may have its only copy of evicted
//! records. So its last points are kept until an operator releases them, and from those it can take the bucket back.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_metadata::Image;

use super::publish::write_handover;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Catalog, Kept, Root, pin_key};
use crate::listing::Listing;
use crate::{ownership, tier};

/// The state in which the former owner has left the bucket.
#[derive(Clone, Copy, Debug)]
struct Legacy {
    /// The number of its last root, which may be a handover.
    root: u64,
    point: Option<u64>,
    complete_point: Option<u64>,
    /// True if another cluster may have evicted records that this root has.
    has_last_copies: bool,
}

/// The cluster continues from the point `restored`, or else uploads all that its brokers have. With a `last_root`, the handover
/// follows that root or fails.
pub(crate) async fn take_over(
    context: &Arc<Context>,
    image: &Image,
    restored: Option<&Root>,
    last_root: Option<u64>,
) -> Result<Root> {
    // A handover would drop the archives that such a topic has before it exists.
    if image.backup.restore.as_ref().is_some_and(|restore| restore.shares_chunks) {
        return Err(Error::Rejected(
            "a tiered topic is being restored: first run `ottla backup cancel-restore`".into(),
        ));
    }

    let bucket = context.bucket()?;
    let listing = Listing::read(bucket).await?;
    if last_root.is_some_and(|expected| expected != listing.last_number) {
        return Err(Error::Unavailable("the bucket has just changed".to_owned()));
    }

    let confirmed = image.backup.confirmed;
    // A deletion that is still under way must not meet a new root with an old number.
    let number = listing.last_number.max(confirmed.map_or(0, |root| root.number)) + 1;

    // The objects of a point that has expired meanwhile may be gone.
    let continued = restored.filter(|root| listing.newest.is_some() && listing.numbers.contains(&root.number()));
    let contents = match (continued, restored) {
        (Some(root), _) => root.contents.clone(),
        (None, Some(root)) if root.contents.archives.values().any(|archive| archive.tier.is_some()) => {
            return Err(expired(root));
        }
        (None, _) => tier::inherit(context, image, listing.newest.as_ref(), number).await?,
    };

    let catalog = match &listing.newest {
        Some(newest) => keeping(&newest.catalog, Legacy::of(newest, image).roots_to_keep(contents.point)),
        None => Catalog::new(number, image.issued_ids()),
    };
    let handover = write_handover(context, confirmed, number, catalog, contents).await?;

    // The handover has all that this cluster needs from its last root. If the pin stays, it only keeps a point too many.
    if let Some(pinned) = confirmed.filter(|root| listing.pins.contains(&root.number)) {
        let _ = bucket.delete(&[pin_key(pinned.number)]).await;
    }

    // An owner that cannot write expires points without a record of it. It deletes their roots first, and stops at a handover.
    if let Some(root) = continued
        && !bucket.root_numbers(root.number()).await?.contains(&root.number())
    {
        return Err(expired(root));
    }
    Ok(handover)
}

impl Legacy {
    fn of(newest: &Root, image: &Image) -> Legacy {
        // An interrupted restore meets its own handover.
        let is_foreign = !ownership::is_own(&image.backup, newest.summary.root);
        Legacy {
            root: newest.number(),
            point: newest.contents.point,
            complete_point: newest.catalog.newest_complete.map(|summary| summary.root.number),
            has_last_copies: is_foreign && newest.contents.may_have_last_copies(),
        }
    }

    /// The roots that must outlive a new owner who continues from the point `continued`, or from none.
    fn roots_to_keep(self, continued: Option<u64>) -> BTreeSet<u64> {
        let left_behind = [self.point, self.complete_point].into_iter().filter(|point| *point > continued).flatten();
        left_behind.chain(self.has_last_copies.then_some(self.root)).collect()
    }
}

fn keeping(catalog: &Catalog, numbers: BTreeSet<u64>) -> Catalog {
    let mut next = catalog.clone();
    for number in numbers.into_iter().filter(|number| catalog.retains(*number)) {
        next.kept.entry(number).or_insert(Kept::Abandoned);
    }
    next
}

fn expired(root: &Root) -> Error {
    Error::Rejected(format!("point {} has expired: restore another one", root.number()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_owner_keeps_the_points_that_it_leaves_behind_and_all_last_copies() {
        let complete = Legacy { root: 9, point: Some(9), complete_point: Some(9), has_last_copies: false };
        let partial = Legacy { complete_point: Some(7), ..complete };
        let handover = Legacy { point: Some(4), complete_point: Some(8), ..complete };
        let tiered = |legacy| Legacy { has_last_copies: true, ..legacy };

        let table: [(Legacy, Option<u64>, &[u64]); 11] = [
            (complete, Some(9), &[]),
            (complete, Some(5), &[9]),
            (complete, None, &[9]),
            (partial, Some(9), &[]),
            (partial, Some(7), &[9]),
            (partial, None, &[7, 9]),
            (handover, Some(8), &[]),
            (handover, None, &[4, 8]),
            (tiered(complete), Some(9), &[9]),
            (tiered(partial), Some(9), &[9]),
            (tiered(handover), Some(8), &[9]),
        ];
        for (legacy, continued, expected) in table {
            assert_eq!(Vec::from_iter(legacy.roots_to_keep(continued)), expected, "{legacy:?} from {continued:?}");
        }
    }
}
