//! Reads every byte that points refer to, each object once.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use ottla_admin::backup::{DamagedObject, Verification};

use super::references::{Reference, References};
use super::sweep::expire_at;
use crate::bucket::Bucket;
use crate::context::Context;
use crate::error::{Error, Result, unless_damaged};
use crate::format::{Catalog, Object, Root, RootKind, root_key};
use crate::listing::Listing;
use crate::messages::Damage;
use crate::retry::Patience;
use crate::scan::Span;

/// Verifies one point, or all. The next round uploads the records of damaged objects again.
pub(crate) async fn verify(context: &Arc<Context>, point: Option<u64>) -> Result<Verification> {
    let bucket = context.bucket()?;
    let listing = Listing::read(bucket).await?;
    let numbers = Vec::from_iter(listing.numbers.iter().copied().filter(|it| point.is_none_or(|point| point == *it)));
    let mut result = Verification::default();
    if point.is_none() {
        let missing = missing_roots(&listing, oldest_point(context, &listing).await?);
        result.damaged.extend(missing.into_iter().map(|numbers| damaged_root("is missing", numbers)));
    }

    let (mut references, mut objects) = (References::of_many_roots(), BTreeMap::new());
    for number in numbers {
        match unless_damaged(bucket.root(number).await)? {
            Err(fault) => result.damaged.push(damaged_root(fault, number..=number)),
            Ok(root) if root.summary.kind == RootKind::Handover => {}
            Ok(root) => {
                result.points += 1;
                let note = |it: Reference| objects.entry(it.object).or_insert((it.damage, number, number)).2 = number;
                references.visit(bucket, &root, note).await?;
            }
        }
    }
    if result.points == 0 && result.damaged.is_empty() {
        let which = point.map(|number| format!(" {number}")).unwrap_or_default();
        return Err(Error::Rejected(format!("{} has no restore point{which}", bucket.url)));
    }
    (result.objects, result.bytes) = (objects.len(), objects.keys().map(Object::size).sum());

    let mut images = BTreeMap::new();
    for (object, fault) in find_damaged(context, objects.keys().copied().collect()).await? {
        let (damage, first_point, last_point) = objects[&object];
        if let Entry::Vacant(entry) = images.entry(last_point) {
            entry.insert(bucket.root(last_point).await.and_then(|root| root.image()).unwrap_or_default());
        }
        let name = match damage {
            Damage::Chunks { partition, .. } | Damage::Evicted { partition } => partition.name_in(&images[&last_point]),
            Damage::Packs { .. } => None,
        };
        let content = format!("records of {}", name.as_deref().unwrap_or("several partitions"));
        result.damaged.push(DamagedObject {
            key: object.key(),
            fault: fault.to_owned(),
            content,
            first_point,
            last_point,
        });
    }

    // Points may have expired meanwhile.
    if let Some(Root { catalog, .. }) = Listing::read(bucket).await?.newest {
        let is_kept = |it: &DamagedObject| catalog.kept.range(it.first_point..=it.last_point).next().is_some();
        result.damaged.retain(|it| catalog.retains(it.last_point) || is_kept(it));
    }
    let newest = point.or(listing.newest.and_then(|root| root.contents.point));
    let is_current =
        |object: &Object| result.damaged.iter().any(|it| Some(it.last_point) >= newest && it.key == object.key());
    context.rounds.repair(objects.iter().filter(|(object, _)| is_current(object)).map(|(_, (damage, ..))| *damage));
    context.rounds.recheck_upkeep();
    Ok(result)
}

async fn find_damaged(context: &Context, objects: Vec<Object>) -> Result<Vec<(Object, &'static str)>> {
    let bucket = context.bucket()?;
    let check = |object| async move { (object, check_object(bucket, object).await) };
    let mut checks = stream::iter(objects).map(check).buffered(Span::parallel_reads(context));

    let mut damaged = Vec::new();
    while let Some((object, checked)) = checks.next().await {
        damaged.extend(unless_damaged(checked)?.err().map(|fault| (object, fault)));
    }
    Ok(damaged)
}

async fn check_object(bucket: &Bucket, object: Object) -> Result<()> {
    // A chunk that spans only a gap has no batches either.
    if object.batch_bytes == 0 && unless_damaged(bucket.page(object).await)?.is_ok() {
        return Ok(());
    }
    // Unlike a restore, a verification cannot continue where it has failed.
    for span in Span::all_of(object, bucket.index_with(Patience::Minutes, object).await?, |_| true) {
        span.read_with(Patience::Minutes, bucket).await?;
    }
    Ok(())
}

/// The oldest point that has to exist. A full bucket's owner deletes expired ones before a catalog says so.
async fn oldest_point(context: &Context, listing: &Listing<'_>) -> Result<u64> {
    let Some(Root { catalog, .. }) = &listing.newest else { return Ok(0) };
    let retention_ms = context.settings().backup_retention_ms.unwrap_or(u64::MAX).min(catalog.retention_ms);

    let mut expired = Catalog { retention_ms, ..catalog.clone() };
    if !listing.numbers.contains(&catalog.oldest) {
        expire_at(context, &mut expired, context.parts.clock.wall()).await?;
    }
    Ok(expired.oldest)
}

fn missing_roots(listing: &Listing<'_>, oldest: u64) -> Vec<RangeInclusive<u64>> {
    let Some(Root { catalog, .. }) = &listing.newest else { return Vec::new() };
    let kept = catalog.kept.range(..oldest).filter(|(number, _)| !listing.numbers.contains(number));
    let mut missing = Vec::from_iter(kept.map(|(number, _)| *number..=*number));

    let mut expected = oldest;
    for &number in listing.numbers.iter().filter(|number| **number >= oldest) {
        // A handover may skip numbers.
        if number > expected && !catalog.handovers.contains(&number) {
            missing.push(expected..=number - 1);
        }
        expected = number + 1;
    }
    missing
}

fn damaged_root(fault: &str, numbers: RangeInclusive<u64>) -> DamagedObject {
    let ((first_point, last_point), content) = (numbers.into_inner(), "the metadata of a point".to_owned());
    DamagedObject { key: root_key(first_point), fault: fault.to_owned(), content, first_point, last_point }
}
