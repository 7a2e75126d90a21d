//! The part of an archive that outlasts a new copy of its log: the records that the log no longer has.

use ottla_base::Offset;

use crate::bucket::Bucket;
use crate::error::{Error, Result};
use crate::format::{Abort, Archive, Tier};

/// Puts the records from the log start offset `start` on before `new`, an empty archive at the local start. Those that `base` cannot
/// serve are noted as missing.
pub(crate) async fn evicted_part(
    bucket: &Bucket,
    base: Option<&Archive>,
    start: Offset,
    new: Archive,
) -> Result<Archive> {
    let local_start = new.offsets.start;
    let mut kept = base.cloned().unwrap_or_else(|| Archive::empty(start, new.first_root, new.copied_at));
    kept.trim(start);
    let had =
        kept.offsets.start.min(local_start)..kept.stable_end.clamp(kept.offsets.start.min(local_start), local_start);

    let mut tier = kept.tier.take().unwrap_or_default();
    if !had.is_empty() {
        let aborts = aborts_across(bucket, &kept, had.end).await?;
        tier.aborts.retain(|abort| !aborts.contains(abort));
        tier.aborts.extend(aborts);
    }
    tier.aborts.retain(|abort| abort.first_offset < had.end);
    let known = tier.missing.iter().map(|it| it.start..it.end.min(had.end));
    let missing = [start..had.start].into_iter().chain(known).chain([had.end..local_start]);
    let tier = Tier { missing: missing.filter(|it| !it.is_empty()).collect(), local_start, ..tier };

    kept.truncate(if had.is_empty() { Offset::ZERO } else { had.end });
    if let Some(cut) = kept.pages.last_mut().filter(|page| page.bytes == 0)
        && let Ok(listed) = bucket.page(cut.object).await
    {
        cut.bytes = cut.chunks_of(&listed).iter().map(|chunk| chunk.bytes).sum();
    }
    let Archive { pages, chunks, losses, .. } = kept;
    Ok(Archive { offsets: start..local_start, pages, chunks, losses, tier: Some(tier), ..new })
}

/// The aborts of transactions that begin below `end`, in the chunks that reach beyond it. The log may not know where they began.
async fn aborts_across(bucket: &Bucket, archive: &Archive, end: Offset) -> Result<Vec<Abort>> {
    let mut chunks = Vec::new();
    for page in archive.pages.iter().filter(|page| page.offsets.end >= end) {
        match bucket.page(page.object).await {
            Err(Error::Damaged { .. }) => {}
            listed => chunks.extend(page.chunks_of(&listed?)),
        }
    }

    let mut aborts = Vec::new();
    for chunk in chunks.iter().chain(&archive.chunks).filter(|chunk| chunk.offsets.end >= end) {
        let index = match bucket.index(chunk.object).await {
            // The new chunks have what the log knows.
            Err(Error::Damaged { .. }) => continue,
            index => index?,
        };
        aborts.extend(index.aborts.into_iter().filter(|abort| abort.first_offset < end && abort.marker_offset >= end));
        if index.last_stable_offset >= Some(end) {
            break;
        }
    }
    Ok(aborts)
}
