//! Names the readers of topics: groups, queues and Redis groups.

use ottla_admin::Admin;
use ottla_admin::reports::Reader;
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

/// Warns of the readers that have not finished `topics`.
pub(super) async fn warn_of_backlog(admin: &Admin, topics: &[String]) {
    let mut readers = find(admin, topics).await;
    readers.retain(Reader::may_have_backlog);
    for readers in readers.chunk_by(|one, other| one.topic == other.topic) {
        note(format_args!(
            "warning: these readers have not finished topic {}: {}",
            readers[0].topic,
            first_few(readers)
        ));
    }
}
