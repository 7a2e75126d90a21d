//! [`Backups`]: a broker's part in the backup. Without a bucket it only responds to calls, and has no task.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_base::{TopicId, Uuid};
use ottla_broker::BackupService;
use ottla_net::{ConnectionInfo, timer};
use ottla_replica::RemoteLogs;

use crate::context::{Context, Parts};
use crate::status::{self, BackupMetrics};
use crate::{calls, dispatch, first_start, jobs, points, restore, tier};

/// The time that aborted tasks get to be dropped.
const STOP_MAX: Duration = Duration::from_secs(2);

/// A broker's part in the backup.
pub struct Backups {
    context: Arc<Context>,
    /// The partitions refer to it weakly.
    _remote_logs: Arc<dyn RemoteLogs>,
}

/// A task that the metadata asks of this broker.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    MakePoints,
    KeepTiers,
    ConfirmLogStarts,
    BeginRestore,
    Download(Uuid),
    FinishRestore(Uuid),
    /// Discards what other restores than this one have left.
    CleanUp(Option<Uuid>),
}

impl Backups {
    /// Starts the backup, if there is a store.
    pub fn start(parts: Parts) -> Arc<Backups> {
        let context = Arc::new(Context::new(parts, dispatch::serve));
        let remote_logs: Arc<dyn RemoteLogs> = Arc::new(tier::Reader::new(context.clone()));
        if context.parts.store.is_some() {
            context.parts.partitions.replicas().attach_remote_logs(&remote_logs);
            context.parts.scope.spawn(follow_metadata(context.clone()));
        }
        Arc::new(Backups { context, _remote_logs: remote_logs })
    }

    /// Has a point written before the broker stops, while it still leads. Takes [`LAST_POINT_MAX`](crate::LAST_POINT_MAX) at most.
    pub async fn write_last_point(&self) {
        Box::pin(points::last::before_stop(&self.context)).await;
    }

    /// Ends all tasks. A round that is interrupted leaves only objects that no root refers to.
    pub async fn stop(&self) {
        self.context.parts.scope.abort();
        let _ = timer::timeout(STOP_MAX, self.context.parts.scope.ended()).await;
    }

    /// Resolves with the cause if a new cluster cannot begin the restore that it awaits.
    pub async fn failed(&self) -> String {
        let mut failure = self.context.restore.lock().first_failure.subscribe();
        let cause = failure.wait_for(Option::is_some).await.expect("the context holds the sender");
        cause.clone().unwrap_or_default()
    }

    /// The metrics; `None` if the cluster has no backup.
    pub fn metrics(&self) -> Option<BackupMetrics> {
        status::metrics(&self.context)
    }
}

impl BackupService for Backups {
    fn serve(self: Arc<Self>, connection: ConnectionInfo, body: Bytes) -> BoxFuture<'static, Bytes> {
        Box::pin(calls::serve(self.context.clone(), connection, body))
    }

    fn serve_broker(self: Arc<Self>, body: Bytes) -> BoxFuture<'static, Bytes> {
        match serde_json::from_slice(&body) {
            Ok(request) => dispatch::serve(self.context.clone(), request),
            Err(_) => Box::pin(async { jobs::failed(calls::not_understood()) }),
        }
    }

    fn save_topics(self: Arc<Self>, topics: Vec<TopicId>, time_max: Duration) -> BoxFuture<'static, ()> {
        Box::pin(points::last::before_deletion(self.context.clone(), topics, time_max))
    }

    fn problems(&self) -> Vec<String> {
        status::problems(&self.context)
    }
}

async fn follow_metadata(context: Arc<Context>) {
    let (mut images, mut running) = (context.parts.cluster.published().clone(), BTreeMap::new());
    loop {
        let image = images.get();
        let backup = &image.backup;
        let is_coordinator = context.is_coordinator();
        let mut duties = BTreeMap::<Duty, BoxFuture<'static, ()>>::new();
        duties.insert(
            Duty::CleanUp(backup.restore.as_ref().map(|it| it.id)),
            Box::pin(restore::clean_up(context.clone())),
        );
        if first_start::is_due(&image) {
            duties.insert(Duty::BeginRestore, Box::pin(first_start::run(context.clone())));
        }
        let may_write = !context.is_read_only() && (!backup.is_detached || image.pending_takeover().is_some());
        if is_coordinator && !image.awaits_restore() && may_write {
            duties.insert(Duty::MakePoints, Box::pin(points::run(context.clone())));
        }
        if context.tiering().is_enabled || images.get().topics.iter().any(|topic| topic.is_tiered()) {
            duties.insert(Duty::KeepTiers, Box::pin(tier::run(context.clone())));
        }
        if context.tiering().is_allowed && context.parts.store.is_some() {
            duties.insert(Duty::ConfirmLogStarts, Box::pin(tier::confirm_starts(context.clone())));
        }
        if let Some(restore) = &backup.restore {
            duties.insert(Duty::Download(restore.id), Box::pin(restore::download(context.clone(), restore.clone())));
            if is_coordinator {
                duties.insert(
                    Duty::FinishRestore(restore.id),
                    Box::pin(restore::finish(context.clone(), restore.clone())),
                );
            }
        }

        running.retain(|duty, _| duties.contains_key(duty));
        for (duty, work) in duties {
            running.entry(duty).or_insert_with(|| context.parts.scope.spawn_owned(work));
        }
        if !images.changed().await {
            return;
        }
    }
}
