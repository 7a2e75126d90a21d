//! Checks that the bucket has the objects of a point. A copy that was made while it was in use has the last roots without them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_admin::backup::RestoreRequest;
use ottla_admin::text::first_few;
use ottla_net::timer;

use crate::bucket::Bucket;
use crate::error::{Error, Result, unless_damaged};
use crate::format::{ObjectName, PartitionKey, Root, RootKind};
use crate::listing::{Listing, summaries};
use crate::messages::Damage;
use crate::points::{Reference, References};

/// A restore is urgent, and a bucket may have millions of objects.
const LISTING_MAX: Duration = Duration::from_secs(10);

/// The most earlier points among which a whole one is looked for.
const EARLIER_POINTS_MAX: usize = 200;

/// The objects of a point that are missing or too short.
#[derive(Default)]
struct Gaps {
    keys: Vec<String>,
    /// True if one has records that were not evicted.
    has_local_records: bool,
}

struct Inventory<'a> {
    bucket: &'a Bucket,
    sizes: BTreeMap<ObjectName, u64>,
    references: References,
    topic: Option<&'a str>,
}

/// Returns a warning if `root` lacks objects. Errors: a cluster would wait for them, with its clients.
///
/// The restore of a topic may begin: it stops nothing else, and has the records uploaded again if the cluster still has them.
pub(super) async fn check(
    bucket: &Bucket,
    listing: &Listing<'_>,
    root: &Root,
    request: &RestoreRequest,
) -> Result<Option<String>> {
    let Ok(objects) = timer::timeout(LISTING_MAX, bucket.objects()).await else {
        let number = root.number();
        return Ok(Some(format!(
            "the bucket is too large or too slow for a check of its objects: see `ottla backup verify --point {number}`"
        )));
    };

    let sizes = objects?.into_iter().collect();
    let topic = request.topic.as_deref();
    let mut inventory = Inventory { bucket, sizes, references: References::of_many_roots(), topic };
    let gaps = inventory.gaps_of(root).await?;
    if gaps.keys.is_empty() {
        return Ok(None);
    }

    let number = root.number();
    let whole = inventory.whole_point_before(listing, number).await?;
    let message = describe(number, &gaps.keys, whole);
    if topic.is_none() && gaps.has_local_records { Err(Error::Rejected(message)) } else { Ok(Some(message)) }
}

fn describe(number: u64, keys: &[String], whole: Option<u64>) -> String {
    let other_point = match whole {
        Some(whole) => format!("choose --point {whole}, which is the last whole one"),
        None => "look for a whole point with `ottla backup verify`".to_owned(),
    };
    format!(
        "objects of point {number} are missing, as in a bucket that was copied while in use ({}): put them back, {other_point}, or add \
         --skip-corrupt",
        first_few(keys)
    )
}

impl Inventory<'_> {
    async fn whole_point_before(&mut self, listing: &Listing<'_>, before: u64) -> Result<Option<u64>> {
        let earlier = listing.numbers.iter().rev().copied().filter(|number| *number < before);
        let mut earlier = summaries(self.bucket, earlier.take(EARLIER_POINTS_MAX).collect());
        while let Some(summary) = earlier.next().await {
            let Ok(summary) = unless_damaged(summary)? else { continue };
            if summary.kind != RootKind::Complete || summary.bytes == 0 {
                continue;
            }

            let Ok(root) = unless_damaged(self.bucket.root(summary.root.number).await)? else { continue };
            if self.topic.is_some_and(|name| !has_topic(&root, name)) {
                break;
            }
            if self.gaps_of(&root).await?.keys.is_empty() {
                return Ok(Some(root.number()));
            }
        }
        Ok(None)
    }

    async fn gaps_of(&mut self, root: &Root) -> Result<Gaps> {
        let mut root = root.clone();
        if let Some(name) = self.topic {
            let topic_id = root.image()?.topics.by_name(name).map(|topic| topic.topic_id);
            root.contents.archives.retain(|PartitionKey(id, _), _| Some(*id) == topic_id);
            root.contents.drop_unused_packs();
        }

        let mut gaps = Gaps::default();
        let compare = |Reference { object, damage, .. }: Reference| {
            if self.sizes.get(&object.name()).is_none_or(|size| *size < object.size()) {
                gaps.keys.push(object.key());
                gaps.has_local_records |= !matches!(damage, Damage::Evicted { .. });
            }
        };
        self.references.visit(self.bucket, &root, compare).await?;
        Ok(gaps)
    }
}

fn has_topic(root: &Root, name: &str) -> bool {
    root.image().is_ok_and(|image| image.topics.by_name(name).is_some())
}
