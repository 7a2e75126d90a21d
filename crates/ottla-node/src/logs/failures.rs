//! Handles the failure of a log directory. The node continues without the directory's partitions and reports the failure to the controller,
//! so that other replicas lead those partitions and new partitions go to other directories. The node stops when no directory is left, or
//! when the one with the metadata log has failed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, DirectoryId};
use ottla_controller::{Answer, Error, Submit};
use ottla_metadata::OfflineDirectories;
use ottla_net::{TaskScope, timer};
use tokio::sync::watch;

use super::LogDirectories;

/// The backoff after a failed report to the controller.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The failures so far.
#[derive(Clone, Debug, Default)]
pub(super) struct FailureState {
    /// The directories that are offline.
    offline: BTreeSet<DirectoryId>,
    /// The reason why the node must stop; `None` while it can continue.
    pub(super) fatal: Option<String>,
}

/// Watches `directories`: the receiver sees every failure from now on.
pub(super) fn watch(directories: &LogDirectories) -> watch::Receiver<FailureState> {
    let (state, failures) = watch::channel(FailureState::default());
    let state = Arc::new(state);
    let data: Arc<BTreeSet<DirectoryId>> =
        Arc::new(directories.data().iter().map(|directory| directory.id()).collect());
    let metadata = directories.metadata().id();
    for directory in directories.all() {
        let (id, path, state, data) = (directory.id(), directory.path().to_owned(), state.clone(), data.clone());
        directory.health().on_failure(Box::new(move |failure| {
            tracing::error!(
                code = "log-dir-offline",
                directory = %path.display(),
                %failure,
                "log directory went offline"
            );
            state.send_modify(|state| {
                state.offline.insert(id);
                let cause = match data.is_subset(&state.offline) {
                    true => Some("it was the last one online"),
                    false => (id == metadata).then_some("it holds the metadata log"),
                };
                let fatal = cause.map(|cause| {
                    format!("log directory {} has failed and this node must stop ({cause}): {failure}", path.display())
                });
                state.fatal = state.fatal.take().or(fatal);
            });
        }));
    }
    failures
}

/// Reports the offline directories to the controller, again after each further failure, in a task of `scope`.
pub(super) fn report(
    mut failures: watch::Receiver<FailureState>,
    submissions: Arc<dyn Submit>,
    (broker_id, broker_epoch): (BrokerId, BrokerEpoch),
    scope: &TaskScope,
) {
    scope.spawn(async move {
        loop {
            let FailureState { offline, fatal } = failures.borrow_and_update().clone();
            if fatal.is_some() {
                // The node ends, and does not report this: its registration must keep a directory by which the controller recognises the
                // next start.
                return;
            }
            let offline: Vec<_> = offline.into_iter().collect();
            if !offline.is_empty() {
                match submissions.submit(OfflineDirectories { broker_id, broker_epoch, offline }).await {
                    Ok(Answer { response: Ok(()), .. }) => {}
                    Ok(Answer { response: Err(error), .. }) => {
                        return tracing::error!(
                            code = "log-dir-failure-not-reported",
                            %error,
                            "controller rejected the report of an offline log directory"
                        );
                    }
                    Err(Error::Stopped) => return,
                    Err(error) => {
                        tracing::warn!(
                            code = "log-dir-failure-not-reported",
                            %error,
                            "failed to report an offline log directory to the controller; retrying"
                        );
                        timer::sleep(RETRY_INTERVAL).await;
                        continue;
                    }
                }
            }
            if failures.changed().await.is_err() {
                return;
            }
        }
    });
}
