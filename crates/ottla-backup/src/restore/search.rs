//! Finds the point of a restore by the rules of `choice.rs`, and tells the operator what else the bucket has.

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use ottla_admin::backup::RestoreRequest;
use ottla_admin::text::time;

use super::caveats::partial;
use super::choice::{Verdict, judge, later_candidates, points_before_deletions};
use super::emptiness::check_choice;
use super::{origin, wholeness};
use crate::bucket::Bucket;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Catalog, Root, RootKind, Summary};
use crate::listing::{Listing, summaries};

/// The point that a restore takes.
pub(crate) struct Chosen {
    pub(crate) root: Root,
    /// The newest root of the bucket.
    pub(crate) newest: Root,
    pub(crate) warnings: Vec<String>,
}

struct Search<'a> {
    bucket: &'a Bucket,
    listing: &'a Listing<'a>,
    catalog: &'a Catalog,
    request: &'a RestoreRequest,
    warnings: Vec<String>,
}

/// Chooses the point for `request`. It needs only the bucket, and does not write to it.
pub(crate) async fn choose(context: &Context, request: &RestoreRequest) -> Result<Chosen> {
    request.check_time(context.parts.clock.wall()).map_err(Error::Rejected)?;
    let bucket = context.bucket()?;
    let listing = Listing::read(bucket).await?;
    let Some(newest) = &listing.newest else {
        return Err(Error::Rejected(format!("{} has no restore point: check bucket.url", bucket.url)));
    };

    let image = context.image();
    let running = image.backup.restore.as_ref();
    let mut search = Search { bucket, listing: &listing, catalog: &newest.catalog, request, warnings: Vec::new() };
    let root = match (request.point, running) {
        (Some(number), _) => search.numbered_point(number).await?,
        // The newest point may be another one by now.
        (None, Some(running)) if request.at.is_none() => bucket.same_root(running.root).await?,
        (None, _) => {
            let root = search.newest_point().await?;
            let root = search.with_topic(root).await?;
            check_choice(context, &listing, &root, request, &mut search.warnings).await?;
            search.warnings.extend(origin::warnings(context, &newest.catalog, &root, request).await?);
            root
        }
    };

    let mut warnings = search.warnings;
    if running.is_none() && !request.skips_corrupt {
        warnings.extend(wholeness::check(bucket, &listing, &root, request).await?);
    }
    Ok(Chosen { root, newest: newest.clone(), warnings })
}

impl Search<'_> {
    async fn numbered_point(&self, number: u64) -> Result<Root> {
        let unknown = || Error::Rejected(format!("there is no restore point {number}: see `ottla backup list`"));
        if !self.listing.numbers.contains(&number) {
            return Err(unknown());
        }

        let root = self.bucket.root(number).await?;
        match judge(root.summary.kind, self.request.allows_partial) {
            Verdict::Take => Ok(root),
            Verdict::Mention => {
                Err(Error::Rejected(format!("{}; to restore it anyway, add --allow-partial", partial(&root))))
            }
            Verdict::Skip => Err(unknown()),
        }
    }

    /// The newest point that the request accepts, and that can be read.
    async fn newest_point(&mut self) -> Result<Root> {
        let points = self.listing.newest_first(self.request.at).await?;
        if let Some(root) = self.first_accepted(points, None).await? {
            return Ok(root);
        }

        let until = self.request.at.map(|at| format!(" up to {}", time::format(at))).unwrap_or_default();
        Err(Error::Rejected(format!("there is no complete restore point{until}: see `ottla backup list`")))
    }

    /// `newest`, or the last point that has the requested topic, if that was deleted.
    async fn with_topic(&mut self, newest: Root) -> Result<Root> {
        let Some(name) = &self.request.topic else { return Ok(newest) };
        let points = points_before_deletions(self.catalog, name, newest.number());

        let root = match points.last() {
            Some(&point) if !has_topic(&newest, name)? => self.last_with_topic(name, point, newest.number()).await?,
            Some(_) | None => newest,
        };

        // A client may have had the topic created again.
        let topic_id = root.image()?.topics.by_name(name).map(|topic| topic.topic_id);
        for &point in points.iter().rev().filter(|point| **point < root.number()) {
            if root.summary.kind == RootKind::Partial {
                // It may lie between that point and the deletion of the same topic.
                let earlier = self.bucket.root(point).await?.image()?;
                if earlier.topics.by_name(name).is_none_or(|topic| Some(topic.topic_id) == topic_id) {
                    continue;
                }
            }
            self.warnings.push(format!("an earlier topic of this name was deleted: --point {point} restores that one"));
            break;
        }
        Ok(root)
    }

    /// The last accepted point before `end` that has a topic which was deleted after the `complete` point.
    async fn last_with_topic(&mut self, name: &str, complete: u64, end: u64) -> Result<Root> {
        let later = complete + 1..end;
        let numbers = self.listing.numbers.iter().copied().filter(|number| later.contains(number));
        let mut following = summaries(self.bucket, numbers.collect());

        let mut partial = Vec::new();
        while let Some(summary) = following.next().await {
            match summary {
                Ok(summary) if summary.kind == RootKind::Partial => partial.push(summary.root.number),
                Ok(_) => break,
                Err(Error::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }

        let candidates = summaries(self.bucket, later_candidates(self.catalog, later, &partial));
        match self.first_accepted(candidates, Some(name)).await? {
            Some(root) => Ok(root),
            None => self.bucket.root(complete).await,
        }
    }

    /// The first of `points` that the request accepts, that can be read, and that has `topic`.
    async fn first_accepted(
        &mut self,
        mut points: BoxStream<'_, Result<Summary>>,
        topic: Option<&str>,
    ) -> Result<Option<Root>> {
        let mut has_mentioned = false;
        while let Some(summary) = points.next().await {
            let Some(summary) = self.unless_damaged(summary)? else { continue };
            let verdict = judge(summary.kind, self.request.allows_partial);
            if verdict == Verdict::Skip || (verdict == Verdict::Mention && has_mentioned) {
                continue;
            }

            let number = summary.root.number;
            let root = self.bucket.root(number).await;
            let Some(root) = self.unless_damaged(root)? else { continue };
            if let Some(name) = topic
                && !has_topic(&root, name)?
            {
                continue;
            }
            if verdict == Verdict::Take {
                return Ok(Some(root));
            }

            let time = time::format(summary.timestamp);
            self.warnings.push(format!("point {number} of {time} is newer, but partial: --allow-partial restores it"));
            has_mentioned = true;
        }
        Ok(None)
    }

    /// Turns the damage of a point that is passed over into a warning.
    fn unless_damaged<T>(&mut self, read: Result<T>) -> Result<Option<T>> {
        match read {
            Err(damaged @ Error::Damaged { .. }) => {
                self.warnings.push(format!("a newer point cannot be restored: {damaged}"));
                Ok(None)
            }
            read => read.map(Some),
        }
    }
}

fn has_topic(root: &Root, name: &str) -> Result<bool> {
    Ok(root.image()?.topics.by_name(name).is_some())
}
