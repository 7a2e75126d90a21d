//! [`MetadataFeed`]: the metadata, on a node that has no controller.
//!
//! The node pulls updates from any one of the controllers and applies them in order to its image, which is in memory only: a start begins
//! with a snapshot. A controller that is gone, or whose own image stays behind that of the active one, is exchanged for the next.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::join_all;
use ottla_base::{BrokerId, Lane, Workers};
use ottla_controller::{FeedPosition, FeedRequest, Update, UpdatePiece};
use ottla_metadata::{DecodeError, Image};
use ottla_net::timer::{self, Instant};
use ottla_net::{TaskScope, offload};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::messages::{METADATA, decode_piece, to_json};
use crate::{ConfiguredVoter, Connections, LastHeartbeat, Purpose};

/// The time in which a controller answers a node that has everything but the last changes. It may wait for news for most of it.
const ANSWER_MAX: Duration = Duration::from_millis(1500);
/// The time in which a controller answers with a piece of a snapshot, which it may have to make.
const SNAPSHOT_ANSWER_MAX: Duration = Duration::from_secs(10);
/// The pause before the next controller is asked, after one that did not help.
const PAUSE: Duration = Duration::from_millis(50);
/// The longest update in bytes that is applied without a worker. Workers may be busy, and an election is urgent.
const SHORT_BYTES: usize = 64 << 10;

/// The time without metadata after which the operator is told why.
const PATIENCE: Duration = Duration::from_secs(3);
/// The time between two lines about that.
const REMINDER_INTERVAL: Duration = Duration::from_secs(20);

type Answers = watch::Receiver<Option<LastHeartbeat>>;

/// The metadata of a node that has no controller. It is kept up to date until the node's tasks end.
#[derive(Clone, Debug)]
pub struct MetadataFeed {
    images: watch::Receiver<Arc<Image>>,
    failure: watch::Receiver<Option<Unreadable>>,
    heartbeats: Arc<Mutex<Option<Answers>>>,
}

/// The metadata cannot be read by this version of the program, so the node has to stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node cannot read the cluster's metadata, and must stop: {0}")]
pub struct Unreadable(DecodeError);

impl MetadataFeed {
    /// Pulls the metadata from now on, first from one of the `controllers` that the settings name, and then also from those that the
    /// metadata names. `connections` learns their addresses. Nothing comes before [`Connections::introduce`].
    pub fn start(
        connections: Connections,
        controllers: Vec<ConfiguredVoter>,
        workers: Arc<dyn Workers>,
        scope: &TaskScope,
    ) -> MetadataFeed {
        let (images, received_images) = watch::channel(Arc::default());
        let (failed, failure) = watch::channel(None);
        let heartbeats = Arc::default();
        for ConfiguredVoter { node_id, endpoint } in &controllers {
            if let Some(node_id) = node_id {
                connections.set_address(*node_id, endpoint.clone());
            }
        }
        let puller = Puller {
            connections,
            controllers,
            workers,
            images,
            heartbeats: Arc::clone(&heartbeats),
            source: BrokerId(scope.entropy().below(1 << 16) as i32),
            received: None,
        };
        scope.spawn(async move {
            let unreadable = puller.run().await;
            tracing::error!(code = "metadata-unreadable", "{unreadable}");
            failed.send_replace(Some(unreadable));
        });
        MetadataFeed { images: received_images, failure, heartbeats }
    }

    /// The images as they are applied, first an empty one. A slow receiver misses some, but always sees the newest.
    pub fn images(&self) -> watch::Receiver<Arc<Image>> {
        self.images.clone()
    }

    /// Compares the images with the `answers` to this node's heartbeats from now on: they tell the active controller's offset.
    pub fn compare_with(&self, answers: watch::Receiver<Option<LastHeartbeat>>) {
        *self.heartbeats.lock() = Some(answers);
    }

    /// Resolves when the metadata cannot be read, because the node is older than the cluster allows.
    pub async fn failed(&self) -> Unreadable {
        let mut failure = self.failure.clone();
        let failed = failure.wait_for(Option::is_some).await.map(|failure| failure.clone());
        match failed {
            Ok(failure) => failure.expect("waited for one"),
            // The node's tasks have ended, which is no failure.
            Err(_) => std::future::pending().await,
        }
    }
}

/// The task that pulls.
struct Puller {
    connections: Connections,
    /// The controllers that the settings name.
    controllers: Vec<ConfiguredVoter>,
    workers: Arc<dyn Workers>,
    images: watch::Sender<Arc<Image>>,
    heartbeats: Arc<Mutex<Option<Answers>>>,
    /// The controller that is asked, or the one before it in the order of ids.
    source: BrokerId,
    /// The update of which the first bytes are here.
    received: Option<(Update, BytesMut)>,
}

/// The cause for which an answer does not help.
#[derive(Debug, thiserror::Error)]
enum FeedFailure {
    #[error("{0}")]
    Source(String),
    #[error(transparent)]
    Unreadable(#[from] DecodeError),
}

impl Puller {
    async fn run(mut self) -> Unreadable {
        let mut reminder = timer::now() + PATIENCE;
        loop {
            let reason = match self.pull().await {
                Ok(()) => continue,
                Err(FeedFailure::Unreadable(error)) => return Unreadable(error),
                Err(FeedFailure::Source(reason)) => reason,
            };
            tracing::debug!(
                source = %self.source,
                reason,
                "failed to fetch metadata; switching to the next controller"
            );
            self.remind(&mut reminder, &reason);
            timer::sleep(PAUSE).await;
            self.change_source().await;
        }
    }

    /// Tells the operator of a node that has no metadata yet.
    fn remind(&self, reminder: &mut Instant, reason: &str) {
        if self.images.borrow().cluster_id.is_none() && timer::now() >= *reminder {
            *reminder = timer::now() + REMINDER_INTERVAL;
            let addresses: Vec<String> = self.controllers.iter().map(|it| it.endpoint.to_string()).collect();
            // Until a controller is known, `source` is a random number, and so is the node that `reason` names.
            let last_error = self.connections.controllers().contains(&self.source).then_some(reason);
            let addresses = addresses.join(", ");
            let dns = self.controllers.iter().find_map(|it| self.connections.lookup_problem(&it.endpoint));
            tracing::info!(
                last_error,
                dns = dns.map(tracing::field::display),
                "waiting for cluster metadata from the controllers at {addresses}: start them or, if that is a single node, run `ottla \
                 cluster upgrade` there"
            );
        }
    }

    /// Goes on to the next controller in the order of ids. After the last one, looks which nodes are at the addresses whose nodes the
    /// settings do not name.
    async fn change_source(&mut self) {
        let known = self.connections.controllers();
        if let Some(next) = known.iter().find(|controller| **controller > self.source) {
            self.source = *next;
            return;
        }
        let unnamed = self.controllers.iter().filter(|controller| controller.node_id.is_none());
        join_all(unnamed.map(|controller| self.connections.find_controller(&controller.endpoint))).await;
        self.source = self.connections.controllers().first().copied().unwrap_or(self.source);
    }

    /// Asks the source for news, and applies an update that is complete. Errors: another source is needed, or another version.
    async fn pull(&mut self) -> Result<(), FeedFailure> {
        let image = self.images.borrow().clone();
        let position = image.cluster_id.map(|_| FeedPosition::of(&image));
        let active_offset = self.heartbeats.lock().as_ref().and_then(|last| Some(last.borrow().as_ref()?.answer));
        let received = self.received.as_ref().map(|(update, bytes)| (*update, bytes.len() as u64));
        let is_short = position.is_some() && received.is_none();
        let within = if is_short { ANSWER_MAX } else { SNAPSHOT_ANSWER_MAX };
        let request = to_json(&FeedRequest { position, term_id: image.term_id(), received });
        let answer = self.connections.call(self.source, Purpose::Metadata, METADATA, &request, within).await;
        let answer = answer.map_err(|error| FeedFailure::Source(error.to_string()))?;
        match decode_piece(answer).map_err(|error| FeedFailure::Source(error.to_string()))? {
            Some(piece) => {
                if let Some((update, bytes)) = self.take(&image, piece)? {
                    self.apply(image, update, bytes).await?;
                }
                Ok(())
            }
            None if active_offset.is_some_and(|active| active.metadata_offset > image.metadata_offset) => {
                Err(FeedFailure::Source(format!("the metadata of node {} is lagging", self.source)))
            }
            // A voter that still runs an older release is shut out, and never gets the migration.
            None if image.needs_migration() => {
                Err(FeedFailure::Source(format!("the metadata of node {} is not migrated", self.source)))
            }
            None => Ok(()),
        }
    }

    /// Adds a piece to the update that it belongs to. Returns the update once it is complete.
    fn take(&mut self, image: &Image, piece: UpdatePiece) -> Result<Option<(Update, BytesMut)>, FeedFailure> {
        let UpdatePiece { update, begin, bytes: piece } = piece;
        let (update, mut bytes) = match self.received.take() {
            Some(received) if received.0 == update => received,
            _ if continues(image, &update) => (update, BytesMut::new()),
            _ => return Err(FeedFailure::Source(format!("node {} has older metadata", self.source))),
        };
        if begin != bytes.len() as u64 || piece.is_empty() {
            return Err(FeedFailure::Source(format!("node {} sent a metadata chunk out of order", self.source)));
        }
        bytes.extend_from_slice(&piece);
        if (bytes.len() as u64) < update.length {
            self.received = Some((update, bytes));
            return Ok(None);
        }
        if crc32c::crc32c(&bytes) != update.crc {
            return Err(FeedFailure::Source(format!("node {} sent corrupt metadata", self.source)));
        }
        Ok(Some((update, bytes)))
    }

    async fn apply(&self, image: Arc<Image>, update: Update, bytes: BytesMut) -> Result<(), DecodeError> {
        let is_quick = update.length <= SHORT_BYTES as u64 && !image.has_fragments();
        let apply = move || update.apply(&image, &bytes);
        let applied = if is_quick { apply() } else { offload(&*self.workers, Lane::Background, apply).await };
        self.images.send_replace(Arc::new(applied?));
        Ok(())
    }
}

/// True if `update` leads from `image` to newer metadata.
fn continues(image: &Image, update: &Update) -> bool {
    let (position, end) = (FeedPosition::of(image), update.end);
    let is_newer = match &image.generation {
        // A controller that was not there for a recovery still has the metadata from before.
        Some(record) if end.generation != position.generation => {
            end.generation.is_some_and(|generation| !record.earlier.contains(&generation))
        }
        _ => end.generation != position.generation || end.offset > position.offset,
    };
    is_newer && update.base.is_none_or(|base| base == position.offset && end.generation == position.generation)
}
