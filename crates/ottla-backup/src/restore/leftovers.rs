//! Discards the downloads that no restore needs any more.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::Image;
use ottla_net::timer;
use ottla_storage::{LogDirectory, RestoreKey, disk};

use crate::context::Context;

/// The time for which a worker may still be writing for a restore that was cancelled.
const LATE_WRITES: Duration = Duration::from_secs(5);

pub(crate) async fn clean_up(context: Arc<Context>) {
    discard_all(&context).await;
    timer::sleep(LATE_WRITES).await;
    discard_all(&context).await;
}

async fn discard_all(context: &Arc<Context>) {
    for directory in context.parts.log_dirs.all() {
        let owned = context.clone();
        let directory = directory.clone();
        if let Err(error) = context.on_worker(move || discard(&owned, &directory)).await {
            tracing::debug!(%error, "failed to discard the downloads of a restore");
        }
    }
}

/// Blocks.
fn discard(context: &Context, directory: &LogDirectory) -> disk::Result<()> {
    if directory.health().failure().is_some() {
        return Ok(());
    }

    // The image has to be at least as new as the logs.
    let logs = directory.restored_logs()?;
    let image = context.image();
    for log in logs {
        if !is_needed(context, &image, directory, log.key) {
            directory.discard_restored(&log.path)?;
        }
    }
    Ok(())
}

fn is_needed(context: &Context, image: &Image, directory: &LogDirectory, key: RestoreKey) -> bool {
    let is_running = image.backup.restore.as_ref().is_some_and(|restore| restore.id == key.restore_id);
    let place = image.partition(key.topic_id, key.partition).and_then(|it| it.directory_of(context.broker_id()));
    let awaits_install = image.backup.restored.contains(&key.restore_id) && place == Some(directory.id());
    is_running || awaits_install
}
