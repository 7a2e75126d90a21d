//! The warning of a `retention.bytes` that cannot work. Kafka's responses have no field for one.

use ottla_admin::Admin;
use ottla_admin::configs::Resource;
use ottla_admin::text::size;

use crate::cli::terminal::output::note;

/// Warns if the `changed` configs leave `topic` with segments that are larger than its retention.
pub(in crate::cli) async fn warn_of_large_segments(
    admin: &Admin,
    topic: &str,
    mut changed: impl Iterator<Item = &String>,
) {
    if !changed.any(|name| name == "retention.bytes" || name == "segment.bytes") {
        return;
    }
    let Ok(configs) = admin.describe_configs(&Resource::Topic(topic.to_owned())).await else { return };
    let bytes = |name: &str| configs.iter().find(|config| config.name == name)?.value.as_ref()?.parse::<u64>().ok();

    if let (Some(retention), Some(segment)) = (bytes("retention.bytes"), bytes("segment.bytes"))
        && retention < segment
    {
        let (retention, segment) = (size(retention), size(segment));
        note(format_args!(
            "warning: only whole segments are deleted, so a partition grows to {segment} although retention.bytes is {retention}: \
             lower segment.bytes too"
        ));
    }
}
