//! [`RestoreGate`]: keeps clients waiting while a new cluster awaits its restore (`bucket.restore`).
//!
//! Brokers and the operator use the same listeners as clients, so the gate holds requests, not connections. A client would take the
//! response of the empty cluster for the truth: its topic is unknown, it has no rights, and its group has no offsets. A node that starts
//! after the restore has no gate.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use ottla_broker::PublishedImage;
use ottla_metadata::{AlterBackup, Image};
use ottla_net::transport::{BoxFuture, FilePosition, Listener, Stream};
use ottla_net::{ConnectionInfo, Frame, Service, ServiceOutcome, timer};
use ottla_protocol::messages::{FetchRequest, MetadataRequest, ProduceRequest, ShareAcknowledgeRequest};
use ottla_protocol::{ApiKey, Request as _, RequestHeader, tags};

use crate::context::NodeContext;
use crate::quorum::Quorum;

/// The time after which a held request ends its connection. Its client has given up by then, and connects again.
const HOLD_MAX: Duration = Duration::from_secs(90);

/// The service of the client listeners, behind the gate.
pub(crate) struct RestoreGate {
    service: Arc<dyn Service>,
    published: PublishedImage,
    is_open: AtomicBool,
}

/// A listener whose connections stay in the backlog until the restore has finished.
struct GatedListener {
    listener: Box<dyn Listener>,
    restored: Option<BoxFuture<()>>,
}

/// Notes in the metadata that the cluster awaits its restore, if this broker is about to be its first one.
pub(crate) async fn await_restore_if_new(context: &NodeContext, quorum: &Quorum) -> anyhow::Result<()> {
    if context.settings.bucket.restores && quorum.image().brokers.is_empty() {
        quorum.submit(AlterBackup::AwaitRestore).await?.response.map_err(anyhow::Error::msg)?;
    }
    Ok(())
}

/// Ends the wait for a restore that has not begun, because the operator has restarted this broker without the setting.
pub(crate) async fn give_up_if_unwanted(
    context: &NodeContext,
    quorum: &Quorum,
    published: &PublishedImage,
) -> anyhow::Result<()> {
    let image = published.get();
    if context.settings.bucket.restores || !image.awaits_restore() || image.backup.restore.is_some() {
        return Ok(());
    }

    let answer = quorum.submit(AlterBackup::ForgoRestore).await?;
    published.reaches(answer.metadata_offset).await;
    tracing::info!("started without --restore, so the cluster no longer waits for a restore");
    Ok(())
}

/// Resolves when the cluster awaits no restore.
pub(crate) async fn restored(mut published: PublishedImage) {
    while published.get().awaits_restore() {
        if !published.changed().await {
            // The node is stopping.
            return std::future::pending().await;
        }
    }
}

/// Puts the gate in front of `listener`, which only clients use.
pub(crate) fn guard_listener(listener: Box<dyn Listener>, published: &PublishedImage) -> Box<dyn Listener> {
    if !published.get().awaits_restore() {
        return listener;
    }
    Box::new(GatedListener { listener, restored: Some(Box::pin(restored(published.clone()))) })
}

impl RestoreGate {
    /// Puts the gate in front of `service`, if the cluster awaits its restore.
    pub(crate) fn guard(service: Arc<dyn Service>, published: &PublishedImage) -> Arc<dyn Service> {
        if !published.get().awaits_restore() {
            return service;
        }
        Arc::new(RestoreGate { service, published: published.clone(), is_open: AtomicBool::new(false) })
    }

    fn is_open(&self) -> bool {
        if self.is_open.load(Ordering::Relaxed) {
            return true;
        }
        let is_open = !self.published.get().awaits_restore();
        self.is_open.fetch_or(is_open, Ordering::Relaxed);
        is_open
    }
}

impl Service for RestoreGate {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        if self.is_open() || !must_wait(&self.published.get(), frame.bytes.clone()) {
            return self.service.call(connection, frame);
        }

        let service = self.service.clone();
        let connection = connection.clone();
        let restored = restored(self.published.clone());
        ServiceOutcome::Unfinished(Box::pin(async move {
            match timer::timeout(HOLD_MAX, restored).await {
                Ok(()) => service.call(&connection, frame),
                Err(_) => ServiceOutcome::Close,
            }
        }))
    }

    fn count_login(&self, connection: &ConnectionInfo) -> bool {
        self.service.count_login(connection)
    }

    fn load(&self, records: &[Bytes]) -> Option<BoxFuture<io::Result<()>>> {
        self.service.load(records)
    }

    fn file_of(&self, records: &[u8]) -> Option<FilePosition> {
        self.service.file_of(records)
    }
}

/// False for the requests of brokers and of `ottla backup`, and for malformed ones. Their handlers check the claims.
fn must_wait(image: &Image, mut request: Bytes) -> bool {
    let Ok(RequestHeader { api_key, api_version: version, .. }) = RequestHeader::decode(&mut request) else {
        return false;
    };
    match api_key {
        ApiKey::ApiVersions | ApiKey::DescribeCluster | ApiKey::DescribeQuorum => false,
        // Brokers write and replicate the audit topic, which is the only one.
        ApiKey::Produce => ProduceRequest::decode(version, request).is_ok_and(|it| has_unknown_topic(image, &it)),
        ApiKey::Fetch => FetchRequest::decode(version, request).is_ok_and(|it| it.replica_state.replica_id.0 < 0),
        ApiKey::Metadata => MetadataRequest::decode(version, request).is_ok_and(|it| asks_for_topics(version, &it)),
        ApiKey::ShareAcknowledge => ShareAcknowledgeRequest::decode(version, request).is_ok_and(|it| {
            let fields = &it.unknown_tagged_fields;
            !fields.contains_key(&tags::BACKUP_CALL) && !fields.contains_key(&tags::QUEUE_PROOF)
        }),
        _ => true,
    }
}

fn has_unknown_topic(image: &Image, request: &ProduceRequest) -> bool {
    request.topic_data.iter().any(|topic| image.topics.by_name(&topic.name).is_none())
}

fn asks_for_topics(version: i16, request: &MetadataRequest) -> bool {
    // In version 0, an empty list means all topics.
    version == 0 || request.topics.as_ref().is_none_or(|topics| !topics.is_empty())
}

impl Listener for GatedListener {
    fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>> {
        if let Some(restored) = &mut self.restored {
            ready!(restored.as_mut().poll(context));
            self.restored = None;
        }
        self.listener.poll_accept(context)
    }

    fn local_address(&self) -> SocketAddr {
        self.listener.local_address()
    }
}

impl fmt::Debug for GatedListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.listener.fmt(f)
    }
}
