//! Names the readers of topics: groups, queues and Redis groups.

use ottla_admin::Admin;
use ottla_admin::reports::{Doubt, Reader};
use ottla_admin::text::{first_few, list};

use crate::cli::terminal::output::note;

/// The readers of `topics`, as far as brokers report them. A command does not fail for the lack of them.
pub(super) async fn find(admin: &Admin, topics: &[String]) -> Vec<Reader> {
    let Ok(listing) = admin.list_readers(topics).await else { return Vec::new() };
    // Kafka's brokers never report any.
    if !listing.unresponsive.is_empty() && !listing.items.is_empty() {
        note(format_args!("readers may be missing: no report from broker {}", list(&listing.unresponsive)));
    }
    listing.items
}

/// Warns of the readers that have not finished `topics`, and if the cluster may not know all.
pub(super) async fn warn_of_backlog(admin: &Admin, topics: &[String]) {
    let (mut readers, doubt) = tokio::join!(find(admin, topics), admin.doubt_about_readers());
    // Kafka's brokers never report.
    if let Ok(Some(doubt)) = doubt
        && !matches!(doubt, Doubt::NoReport(_))
    {
        note(format_args!("warning: readers may be missing: {doubt}"));
    }

    readers.retain(Reader::may_have_backlog);
    for readers in readers.chunk_by(|one, other| one.topic == other.topic) {
        note(format_args!(
            "warning: these readers have not finished topic {}: {}",
            readers[0].topic,
            first_few(readers)
        ));
    }
}
