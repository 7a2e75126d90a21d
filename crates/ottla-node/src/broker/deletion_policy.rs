//! Keeps the broker's retention defaults registered, and logs when it deletes less than its configuration says.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, Lane};
use ottla_broker::configs::DELETION_IS_PAUSED;
use ottla_metadata::{DeletionDefaults, Image, RegisterDeletionDefaults};
use ottla_net::{offload, timer};
use ottla_settings::LiveSettings;
use tokio::sync::watch;

use super::former_retention;
use crate::context::NodeContext;
use crate::deletion::stored_defaults::{self, Defaults};
use crate::logs::Storage;
use crate::quorum::Quorum;

/// The backoff after the controller could not store the defaults, as on a full disk.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Puts the defaults that only the broker's disks remember into effect, and returns them. Stores the present ones
/// there, unless the metadata has always held them.
pub(super) async fn recall_dropped(context: &NodeContext, quorum: &Quorum, storage: &Storage) -> Defaults {
    let layers = context.live_settings.layers();
    let settings = context.settings.clone();
    let image = quorum.image();
    let logs = storage.logs.clone();
    let directories = Vec::from_iter(storage.directories.all().cloned());

    let recall = move || {
        let mut entries = layers.deletion_defaults();
        let dropped = if stored_defaults::exist(&directories) {
            stored_defaults::read_dropped(&directories, &entries)
        } else if image.record_level() < DeletionDefaults::LEVEL {
            former_retention::infer(&logs, &image, &layers, &settings)
        } else {
            return Defaults::new();
        };

        // Also after `ottla cluster upgrade`, or the file would bring back a value that a later line has replaced.
        entries.extend(dropped.clone());
        stored_defaults::write(&directories, &entries);
        dropped
    };
    let dropped = offload(&*context.environment.workers, Lane::Background, recall).await;

    if !dropped.is_empty() {
        context.live_settings.remember_dropped(context.node_id.0, dropped.clone());
    }
    dropped
}

/// Starts the tasks for the registration with `broker_epoch`, which the images in `published` have.
pub(super) fn start(
    context: &NodeContext,
    quorum: &Quorum,
    published: watch::Receiver<Arc<Image>>,
    broker_epoch: BrokerEpoch,
    dropped: Defaults,
) {
    let broker_id = context.node_id;
    let registered = published.borrow().brokers.get(broker_id).and_then(|own| own.deletion_defaults.clone());
    let is_registered = registered.is_some_and(|own| dropped.keys().all(|name| own.dropped.contains_key(name)));
    if !is_registered {
        let configured = context.live_settings.registered_defaults();
        let request = RegisterDeletionDefaults { broker_id, broker_epoch, configured, dropped };
        context.scope.spawn(register_after_upgrade(quorum.clone(), request));
    }
    context.scope.spawn(log_changes(context.live_settings.clone(), published));
}

async fn register_after_upgrade(quorum: Quorum, request: RegisterDeletionDefaults) {
    if quorum.images().wait_for(|image| image.record_level() >= DeletionDefaults::LEVEL).await.is_err() {
        return;
    }
    // A rejection is final: the registration has ended, and the next one brings its own defaults.
    while quorum.submit(request.clone()).await.is_err() {
        timer::sleep(RETRY_INTERVAL).await;
    }
}

async fn log_changes(settings: LiveSettings, mut published: watch::Receiver<Arc<Image>>) {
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
