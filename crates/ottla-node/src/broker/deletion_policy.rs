//! Logs when the broker deletes less than its configuration says.

use std::sync::Arc;

use ottla_broker::configs::DELETION_IS_PAUSED;
use ottla_metadata::Image;
use ottla_settings::LiveSettings;
use tokio::sync::watch;

pub(super) async fn log_changes(settings: LiveSettings, mut published: watch::Receiver<Arc<Image>>) {
    let mut was_paused = false;
    let mut logged = Vec::new();
    loop {
        let is_paused = published.borrow_and_update().is_deletion_paused();
        if is_paused && !was_paused {
            tracing::warn!(code = "deletion-paused", "{DELETION_IS_PAUSED}");
        } else if was_paused && !is_paused {
            tracing::info!("resumed deletion");
        }
        was_paused = is_paused;

        let problems = settings.layers().deletion_problems().to_vec();
        for problem in problems.iter().filter(|problem| !logged.contains(*problem)) {
            tracing::warn!(code = "defaults-differ", "{problem}");
        }
        logged = problems;

        if published.changed().await.is_err() {
            return;
        }
    }
}
