//! The newest point may already have the mistake that a restore is to undo. An empty result must not pass for a success then.

use ottla_admin::backup::RestoreRequest;
use ottla_base::Offset;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, Root};
use crate::listing::Listing;

/// Checks a point that the operator has not chosen by its number.
pub(super) async fn check_choice(
    context: &Context,
    listing: &Listing<'_>,
    root: &Root,
    request: &RestoreRequest,
    warnings: &mut Vec<String>,
) -> Result<()> {
    let (number, is_newest) = (root.number(), request.at.is_none());
    let Some(name) = &request.topic else {
        let audit_topic = context.parts.config.at_startup().authorization.audit_log_topic.as_deref();
        if root.image()?.topics.iter().any(|topic| Some(topic.name.as_str()) != audit_topic) {
            return Ok(());
        }
        return Err(Error::Rejected(format!(
            "point {number} in {} has no topics: check bucket.url, or choose a --point from `ottla backup list`",
            context.bucket()?.url
        )));
    };

    let archives = archives_of(root, name)?;
    if !has_records(&archives)
        && (is_newest || archives.is_empty())
        && let Some(earlier) = last_with_records(context, listing, number, name).await?
    {
        return Err(Error::Rejected(format!("point {number} has no records of {name}, but --point {earlier} has")));
    }
    if is_newest && archives.iter().any(|archive| archive.offsets.start > Offset::ZERO) {
        warnings.push(format!(
            "the first records of {name} were deleted before point {number}: --at TIME goes further back"
        ));
    }
    Ok(())
}

/// Looks back from the point `before` in steps that grow with the distance, and then bisects. It may miss a short-lived topic.
async fn last_with_records(context: &Context, listing: &Listing<'_>, before: u64, name: &str) -> Result<Option<u64>> {
    let numbers = &listing.numbers[..listing.numbers.partition_point(|number| *number < before)];
    let is_kept = |index: &usize| listing.newest.iter().any(|root| root.catalog.kept.contains_key(&numbers[*index]));
    let (mut found, mut low, mut high, mut step) = (None, 0, numbers.len(), 1);
    while low < high {
        let index = match found {
            Some(_) => low.midpoint(high),
            None => (high.saturating_sub(step)..high).rfind(is_kept).unwrap_or(high.saturating_sub(step)),
        };
        match context.bucket()?.root(numbers[index]).await {
            Ok(root) if has_records(&archives_of(&root, name)?) => (found, low) = (root.contents.point, index + 1),
            Ok(_) | Err(Error::Damaged { .. }) => (high, step) = (index, 1 + (numbers.len() - index) / 8),
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

fn archives_of<'a>(root: &'a Root, name: &str) -> Result<Vec<&'a Archive>> {
    let topic_id = root.image()?.topics.by_name(name).map(|topic| topic.topic_id);
    Ok(root.contents.archives.iter().filter(|(key, _)| Some(key.0) == topic_id).map(|(_, archive)| archive).collect())
}

fn has_records(archives: &[&Archive]) -> bool {
    archives.iter().any(|archive| !archive.offsets.is_empty())
}
