//! [`Listing`]: the points of a bucket, whichever cluster owns it. It only reads.

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, stream};
use ottla_admin::backup::RestorePoints;
use ottla_base::Timestamp;

use crate::bucket::{Bucket, Points};
use crate::error::{Error, Result};
use crate::format::{Root, RootKind, Summary};

/// The summaries that are read at a time.
const PARALLEL_READS: usize = 8;

pub(crate) struct Listing<'a> {
    bucket: &'a Bucket,
    /// The newest root that is intact.
    pub(crate) newest: Option<Root>,
    /// The roots that exist and have not expired, ascending.
    pub(crate) numbers: Vec<u64>,
    /// The roots that are pinned.
    pub(crate) pins: Vec<u64>,
    /// The highest number; 0 in an empty bucket.
    pub(crate) last_number: u64,
}

impl<'a> Listing<'a> {
    pub(crate) async fn read(bucket: &'a Bucket) -> Result<Listing<'a>> {
        let Points { roots: mut numbers, pins } = bucket.points(0).await?;
        let last_number = numbers.last().copied().unwrap_or(0);
        let mut newest = None;
        for number in numbers.iter().rev() {
            match bucket.root(*number).await {
                Err(Error::Damaged { .. }) => continue,
                root => newest = Some(root?),
            }
            break;
        }
        numbers.retain(|number| newest.as_ref().is_none_or(|root| root.catalog.retains(*number)));
        Ok(Listing { bucket, newest, numbers, pins, last_number })
    }

    /// The newest `limit` points up to the time `until`.
    pub(crate) async fn page(&self, until: Option<Timestamp>, limit: usize) -> Result<RestorePoints> {
        let (mut page, mut points) = (RestorePoints::default(), self.newest_first(until).await?);
        while let Some(summary) = points.next().await {
            page.has_more = page.points.len() == limit;
            match summary {
                _ if page.has_more => break,
                Ok(summary) => page.points.extend(self.newest.iter().map(|root| root.catalog.describe(&summary))),
                Err(damaged @ Error::Damaged { .. }) => page.unreadable.push(damaged.to_string()),
                Err(error) => return Err(error),
            }
        }
        Ok(page)
    }

    /// The points up to the time `until`. An error does not end them.
    pub(crate) async fn newest_first(&self, until: Option<Timestamp>) -> Result<BoxStream<'a, Result<Summary>>> {
        let count = match until {
            Some(until) => self.count_until(until).await?,
            None => self.numbers.len(),
        };
        let is_wanted =
            move |it: &Summary| it.kind != RootKind::Handover && until.is_none_or(|until| it.timestamp <= until);
        let summaries = summaries(self.bucket, self.numbers[..count].iter().rev().copied().collect());
        Ok(summaries.filter(move |summary| std::future::ready(summary.as_ref().map_or(true, is_wanted))).boxed())
    }

    /// A binary search. A root that is corrupt may be early enough.
    async fn count_until(&self, until: Timestamp) -> Result<usize> {
        let (mut low, mut high) = (0, self.numbers.len());
        while low < high {
            let middle = low.midpoint(high);
            match self.bucket.summary(self.numbers[middle]).await {
                Ok(summary) if summary.timestamp > until => high = middle,
                Ok(_) | Err(Error::Damaged { .. }) => low = middle + 1,
                Err(error) => return Err(error),
            }
        }
        Ok(low)
    }
}

/// The summaries of these roots, in their order.
pub(crate) fn summaries(bucket: &Bucket, numbers: Vec<u64>) -> BoxStream<'_, Result<Summary>> {
    stream::iter(numbers).map(|number| bucket.summary(number)).buffered(PARALLEL_READS).boxed()
}
