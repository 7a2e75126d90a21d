//! Starts a controller: files, Raft, election, and the first entry of a new cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{Fatal, InitializeError, RaftError};
use openraft::storage::RaftLogStorage;
use openraft::{Config, RaftState, ServerState, SnapshotPolicy};
use ottla_base::{BrokerId, CollectMap as _, DirectoryId};
use parking_lot::Mutex;
use tokio::runtime;
use tokio::sync::{mpsc, watch};

use crate::brokers::active::Active;
use crate::feed::Feed;
use crate::handle::{Handle, Inner, broker_id};
use crate::propose::{Proposer, QUEUE_MAX};
use crate::quorum::maintenance;
use crate::quorum::peers::{NoPeers, Peers};
use crate::raft::backoff::ElectionBackoff;
use crate::raft::network::Network;
use crate::raft::types::{Raft, TypeConfig, Voter};
use crate::recovery::repair;
use crate::recovery::repair::Opened;
use crate::{Error, Options, Seams, StartError};

/// Number of heartbeats that a leader sends within an election timeout.
const HEARTBEATS_PER_ELECTION_TIMEOUT: u64 = 5;
/// Number of entries that stay in the log behind a snapshot, for voters that are slightly behind.
const ENTRIES_KEPT_BEHIND_SNAPSHOT: u64 = 1000;
/// Number of entries that go to another voter in one message.
const ENTRIES_PER_MESSAGE_MAX: u64 = 300;

impl Handle {
    /// Starts the sole controller of a cluster, and founds the cluster if the quorum's directory is empty. When it returns, this controller
    /// is the active one and the cluster has its id.
    ///
    /// Must be called on the control runtime. Errors: [`StartError`]; every one of them is final.
    pub async fn start(options: Options, seams: Seams) -> Result<Handle, StartError> {
        let voters = BTreeMap::from([(options.node_id, options.directory_id)]);
        let election_max = options.request_timeout;
        let handle = Handle::start_voter(options, seams, Arc::new(NoPeers)).await?;
        handle.found(&voters).await?;
        handle.check_sole_voter().await?;

        let elected =
            handle.inner.raft.wait(Some(election_max)).state(ServerState::Leader, "a sole voter elects itself").await;
        elected.map_err(|error| StartError::Raft { reason: error.to_string() })?;
        match handle.submit(handle.inner.options.founding.clone()).await {
            Ok(_cluster_id) => Ok(handle),
            Err(error) => Err(handle.start_failed(error)),
        }
    }

    /// Starts a voter of a quorum that has been founded or will be: see [`Handle::found`]. Returns before there is an active controller.
    /// The first request founds the cluster.
    ///
    /// Must be called on the control runtime. Errors: [`StartError`]; every one of them is final.
    pub fn start_voter(
        options: Options,
        seams: Seams,
        peers: Arc<dyn Peers>,
    ) -> BoxFuture<'static, Result<Handle, StartError>> {
        // A future is compiled in the crate that polls it. Without the box, each crate that starts a controller would compile all of Raft.
        Box::pin(Handle::start_raft(options, seams, peers))
    }

    async fn start_raft(options: Options, seams: Seams, peers: Arc<dyn Peers>) -> Result<Handle, StartError> {
        let scope = seams.scope.child("controller", runtime::Handle::current());
        let Opened { mut store, machine, is_abstaining } = repair::open(&options, &seams)?;
        let (images, upkeep, files) = (machine.images(), machine.upkeep(), store.files());
        let was_empty = store.last_log_id().is_none();
        let unconfirmed_starts = store.unconfirmed_starts();
        let feed = Feed::new(store.get_log_reader().await, seams.workers.clone());
        let backoff = Arc::new(Mutex::new(ElectionBackoff::new(options.election_timeout)));
        let network = Network {
            node_id: raft_id(options.node_id),
            peers: peers.clone(),
            backoff: backoff.clone(),
            lease: options.lease(),
        };
        let config = Arc::new(raft_config(&options));
        let raft = scope.enter(Raft::new(raft_id(options.node_id), config, network, store, machine)).await;
        let raft = raft.map_err(|error| StartError::Raft { reason: error.to_string() })?;

        let (requests, queue) = mpsc::channel(QUEUE_MAX);
        let failure = watch::Sender::new(None);
        scope.spawn(maintenance::watch_for_failure(raft.clone(), failure.clone()));
        scope.spawn(maintenance::end_backoff_on_commit(raft.clone(), backoff.clone()));
        scope.spawn(maintenance::keep_up(raft.clone(), options.clone(), upkeep));
        scope.spawn({
            let files = files.clone();
            async move { files.watch_for_overdue_syncs().await }
        });
        let proposer = Proposer {
            options: options.clone(),
            raft: raft.clone(),
            images: images.clone(),
            requests: queue,
            entropy: scope.entropy().clone(),
            workers: seams.workers.clone(),
            ballast: seams.ballast.clone(),
            last_hand_over: None,
            term_id: None,
            was_empty,
        };
        scope.spawn(proposer.run());
        let incoming_snapshot = Mutex::default();
        let Seams { disk, workers, clock, .. } = seams;
        let (active, dial) = (Mutex::new(Active::new(&options)), OnceLock::new());
        let inner = Inner {
            options,
            raft,
            peers,
            files,
            requests,
            images,
            unconfirmed_starts,
            failure,
            called_at: Mutex::default(),
            backoff,
            changing_votes: tokio::sync::Mutex::default(),
            is_abstaining: is_abstaining.into(),
            disk,
            workers,
            incoming_snapshot,
            clock,
            active,
            dial,
            feed,
            scope,
        };
        let handle = Handle { inner: Arc::new(inner) };
        handle.inner.scope.spawn(handle.clone().keep_observers());
        handle.inner.scope.spawn(handle.clone().return_votes());
        let failed = |error: Fatal<TypeConfig>| StartError::Raft { reason: error.to_string() };
        let (own, has_other_voters) = (raft_id(handle.inner.options.node_id), handle.inner.options.has_other_voters);
        let own_voter = Voter { directory_id: handle.directory_id() };
        let is_sole_voter = move |state: &RaftState<TypeConfig>| {
            let membership = state.membership_state.effective();
            // The successor of a voter may have stopped while it was reading that voter's past.
            membership.voter_ids().eq([own]) && (!has_other_voters || membership.get_node(&own) == Some(&own_voter))
        };
        if !is_abstaining && handle.inner.raft.with_raft_state(is_sole_voter).await.map_err(failed)? {
            // It has nobody to wait for.
            handle.inner.raft.trigger().elect(false).await.map_err(failed)?;
        }
        handle.inner.scope.spawn(handle.clone().keep_candidacy());
        Ok(handle)
    }

    /// True if this voter's metadata log is empty: it has neither founded a quorum nor heard from one.
    pub async fn is_empty(&self) -> bool {
        // A quorum that has failed has had a log.
        !self.inner.raft.is_initialized().await.unwrap_or(true)
    }

    /// Founds the quorum of `voters`, of which this is one, each with the directory of its log. Returns false, and does nothing, if this
    /// voter's log is not empty. One voter founds, once it knows that the logs of all others are empty too.
    pub async fn found(&self, voters: &BTreeMap<BrokerId, DirectoryId>) -> Result<bool, StartError> {
        let member = |(id, dir): (&BrokerId, &DirectoryId)| (raft_id(*id), Voter { directory_id: *dir });
        let members = voters.iter().map(member).collect_map();
        match self.inner.scope.enter(self.inner.raft.initialize(members)).await {
            Ok(()) => Ok(true),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(false),
            Err(error) => Err(StartError::Raft { reason: error.to_string() }),
        }
    }

    /// The voters of the quorum, as far as this one knows, each with the directory of its log.
    pub fn voters(&self) -> BTreeMap<BrokerId, DirectoryId> {
        voters(&self.inner.raft)
    }

    /// A voter that reaches no other would wait for its election in vain.
    async fn check_sole_voter(&self) -> Result<(), StartError> {
        let voter_ids = |state: &RaftState<TypeConfig>| Vec::from_iter(state.membership_state.effective().voter_ids());
        match self.inner.raft.with_raft_state(voter_ids).await {
            Ok(voters) if voters.len() > 1 => Err(StartError::NotSoleVoter { voters }),
            _ => Ok(()),
        }
    }

    /// The error of a start whose first request has failed.
    fn start_failed(&self, error: Error) -> StartError {
        self.inner.scope.abort();
        let failure = self.inner.failure.borrow().clone();
        StartError::Raft { reason: failure.map_or_else(|| error.to_string(), |failure| failure.reason) }
    }
}

/// The Raft id of a node: see [`broker_id`].
pub(crate) fn raft_id(node_id: BrokerId) -> u64 {
    u64::try_from(node_id.0).expect("node.id is 0 or more")
}

/// See [`Handle::voters`].
pub(crate) fn voters(raft: &Raft) -> BTreeMap<BrokerId, DirectoryId> {
    let metrics = raft.metrics();
    let membership = metrics.borrow_watched().membership_config.clone();
    let voters = membership.voter_ids().filter_map(|id| Some((broker_id(id), membership.get_node(&id)?.directory_id)));
    voters.collect_map()
}

fn raft_config(options: &Options) -> Config {
    let millis = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX).max(1);
    let election_timeout = millis(options.election_timeout).max(2 * HEARTBEATS_PER_ELECTION_TIMEOUT);
    let config = Config {
        cluster_name: "ottla".to_owned(),
        election_timeout_min: election_timeout,
        election_timeout_max: millis(options.lease()).max(election_timeout + 1),
        heartbeat_interval: election_timeout / HEARTBEATS_PER_ELECTION_TIMEOUT,
        max_payload_entries: ENTRIES_PER_MESSAGE_MAX,
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: ENTRIES_KEPT_BEHIND_SNAPSHOT,
        // Until `Handle::update_candidacy` has looked at the membership.
        enable_elect: false,
        enable_pre_vote: Some(true),
        // A former leader would campaign at its start, even one that must abstain.
        enable_leader_restore: Some(false),
        // A voter whose log was damaged comes back without it.
        allow_log_reversion: Some(true),
        ..Config::default()
    };
    config.validate().expect("the election timeout is several heartbeats long")
}
