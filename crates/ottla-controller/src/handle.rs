//! [`Handle`]: the quorum, as the rest of the node uses it.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use ottla_base::{BrokerId, Clock, DirectoryId, Uuid, Workers};
use ottla_metadata::{Decide, Image, RegisterControllerRecord};
use ottla_net::{TaskScope, timer};
use ottla_storage::disk::Disk;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use crate::brokers::active::Active;
use crate::feed::Feed;
use crate::propose::{PendingRequest, SubmittedRequest};
use crate::raft::backoff::ElectionBackoff;
use crate::raft::log_store::LogFiles;
use crate::raft::snapshot_transfer::Incoming;
use crate::raft::types::Raft;
use crate::raft::unconfirmed::UnconfirmedStarts;
use crate::{Dial, Error, Failure, Options, Peers};

/// A running controller. All clones refer to the same one.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) options: Options,
    pub(crate) raft: Raft,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) files: LogFiles,
    pub(crate) requests: mpsc::Sender<Box<dyn PendingRequest>>,
    pub(crate) images: watch::Receiver<Arc<Image>>,
    pub(crate) unconfirmed_starts: UnconfirmedStarts,
    pub(crate) failure: watch::Sender<Option<Failure>>,
    /// The last time at which the active controller has called this one.
    pub(crate) called_at: Mutex<Option<timer::Instant>>,
    pub(crate) backoff: Arc<Mutex<ElectionBackoff>>,
    /// Held while an operator takes a vote or a successor gets one, so that a vote that was taken does not return.
    pub(crate) changing_votes: tokio::sync::Mutex<()>,
    /// True while this voter lacks entries that it has acknowledged: see `repair.rs`.
    pub(crate) is_abstaining: AtomicBool,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) workers: Arc<dyn Workers>,
    /// The snapshot that another voter is sending.
    pub(crate) incoming_snapshot: Mutex<Incoming>,
    pub(crate) clock: Arc<dyn Clock>,
    /// What this controller knows of brokers and leaders while it is the active one.
    pub(crate) active: Mutex<Active>,
    /// The way to brokers, once it looks after them.
    pub(crate) dial: OnceLock<Arc<dyn Dial>>,
    /// The metadata for other nodes.
    pub(crate) feed: Feed,
    /// The quorum's tasks.
    pub(crate) scope: TaskScope,
}

impl Handle {
    /// Has `request` decided, and returns the response once the decision is committed by the quorum, on disk, and in the image that
    /// [`Handle::image`] returns. Requests that arrive during a proposal are decided together afterwards, in the order of arrival.
    ///
    /// Errors: see [`Error`]; after [`Error::TimedOut`] and [`Error::Stopped`] the request may have been carried out.
    pub async fn submit<R: Decide>(&self, request: R) -> Result<R::Response, Error> {
        let after = self.inner.options.request_timeout;
        let answer = async {
            let (reply, answer) = oneshot::channel();
            let pending = Box::new(SubmittedRequest::new(request, reply));
            self.inner.requests.send(pending).await.map_err(|_| Error::Stopped)?;
            answer.await.unwrap_or(Err(Error::Stopped))
        };
        timer::timeout(after, answer).await.unwrap_or(Err(Error::TimedOut { after }))
    }

    /// The newest image that this node has applied.
    pub fn image(&self) -> Arc<Image> {
        self.inner.images.borrow().clone()
    }

    /// The images as they are applied. A slow receiver misses some, but always sees the newest.
    pub fn images(&self) -> watch::Receiver<Arc<Image>> {
        self.inner.images.clone()
    }

    /// A registration of `controller_id` that this voter's log had at its start, and that `image` does not have yet.
    pub fn unconfirmed_start(&self, image: &Image, controller_id: BrokerId) -> Option<Arc<RegisterControllerRecord>> {
        self.inner.unconfirmed_starts.beyond(image, controller_id)
    }

    /// The cluster's id; `None` only on a voter of a cluster that is not founded yet.
    pub fn cluster_id(&self) -> Option<Uuid> {
        self.inner.images.borrow().cluster_id
    }

    /// The directory of this controller's log.
    pub fn directory_id(&self) -> DirectoryId {
        self.inner.options.directory_id
    }

    /// True if this controller is the active one, as far as it knows.
    pub fn is_active(&self) -> bool {
        self.inner.raft.is_leader()
    }

    /// The active controller, as far as this one knows.
    pub async fn active(&self) -> Option<BrokerId> {
        self.inner.raft.current_leader().await.map(broker_id)
    }

    /// True if this controller takes part in a quorum that works: it is the active one, or was called by the active one a moment ago.
    pub async fn has_quorum(&self) -> bool {
        let silence_max = self.inner.options.election_timeout * 2;
        let is_called = self.inner.called_at.lock().is_some_and(|at| at.elapsed() < silence_max);
        is_called || (self.is_active() && self.check_lease().await.is_ok())
    }

    /// Resolves when the quorum cannot go on: its disk is full or has failed, or its files contradict each other. The node then has to
    /// stop.
    pub async fn failed(&self) -> Failure {
        let mut failure = self.inner.failure.subscribe();
        // After a stop in order, which is no failure, this waits for ever.
        let failed = failure.wait_for(Option::is_some).await.expect("the sender is here");
        failed.clone().expect("waited for one")
    }

    /// Has the controller [fail](Handle::failed) for a reason that was found outside of it.
    pub fn fail(&self, reason: String) {
        self.inner.failure.send_replace(Some(Failure { reason }));
    }

    /// Stops the quorum and makes all its data durable, which takes for ever on a disk that hangs. Requests under way fail with
    /// [`Error::Stopped`].
    pub async fn stop(&self) {
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(code = "unclean-shutdown", %error, "failed to shut down the metadata quorum cleanly");
        }
        if let Err(error) = self.inner.files.close().await {
            tracing::warn!(code = "unclean-shutdown", %error, "failed to close the metadata log cleanly");
        }
        self.inner.scope.abort();
    }

    /// The environment of the metadata log, which has its open segments. May wait for the disk.
    pub fn log_environment(&self) -> Arc<ottla_storage::LogEnvironment> {
        self.inner.files.environment()
    }
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Controller").field("node_id", &self.options.node_id).finish_non_exhaustive()
    }
}

/// The broker id of a Raft node: voters are numbered by `node.id`.
pub(crate) fn broker_id(node_id: u64) -> BrokerId {
    BrokerId(i32::try_from(node_id).expect("node ids come from broker ids"))
}
