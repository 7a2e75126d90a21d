//! The work that the active controller does by itself: it fences brokers that are gone, and elects the leaders that nobody asks for.
//!
//! [`Active`] is its state, plain functions that take the time. Around it are a task that looks four times a second what is due, and one
//! for each broker that is dialled. A node without companions runs neither.

use std::collections::btree_map::{BTreeMap, Entry};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{ReadPolicy, ServerState};
use ottla_base::{BrokerId, Incarnation, Instant};
use ottla_metadata::{AddMissingReplicas, Broker, ElectLeaders, FenceBroker, Image, Listener};
use ottla_net::timer;
use ottla_net::transport::BoxFuture;

use crate::brokers::elections::Elections;
use crate::brokers::sessions::{Sessions, fence};
use crate::propose::read_error;
use crate::{Error, Handle, Options};

/// The time between two looks at what is due.
const INTERVAL: Duration = Duration::from_millis(250);
/// The delay of a look that shows that this process stood still: heartbeats may have arrived meanwhile that it has not read yet.
const STANDSTILL: Duration = Duration::from_secs(1);

/// The longest time that a dial may take.
const DIAL_MAX: Duration = Duration::from_secs(1);
/// The number of dials after which a broker that is neither there nor gone is left to its session.
const DIALS_MAX: usize = 3;
/// The pause between two dials.
const DIAL_PAUSE: Duration = Duration::from_millis(50);

/// Connects to brokers, to find out if their processes are there.
pub trait Dial: Send + Sync + fmt::Debug {
    /// Connects to the broker at one of its `listeners`, or at another address that is known of it.
    fn dial(&self, broker_id: BrokerId, listeners: &[Listener]) -> BoxFuture<Contact>;

    /// True if the addresses in `image` may be those of another cluster, of whose disks this node has a copy.
    fn has_moved(&self, image: &Image) -> bool;

    /// True if `node_id` is this node, or has passed a handshake with it since its start.
    fn has_met(&self, node_id: BrokerId) -> bool;
}

/// The outcome of a dial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    /// A process accepts connections there. It is this incarnation of the broker, if it said so.
    Open(Option<Incarnation>),
    /// The host is there, and no process listens at the address.
    Refused,
    /// Nobody responded in time, or the address was not found. The process may be there all the same.
    Silent,
}

impl Contact {
    /// True if this run of the broker may have accepted the connection. An address like `localhost` may lead to another process, whose end
    /// would say nothing about the broker.
    pub(crate) fn is_of(self, incarnation: Incarnation) -> bool {
        matches!(self, Contact::Open(found) if found.is_none_or(|found| found == incarnation))
    }
}

/// The state of a controller while it is the active one.
#[derive(Debug)]
pub(crate) struct Active {
    /// The quorum's term in which this controller is active; `None` while it is not.
    term: Option<u64>,
    /// The time of the last look at what is due.
    looked_at: Option<Instant>,
    pub(crate) sessions: Sessions,
    elections: Elections,
    /// The brokers that are being dialled. One whose connection has ended meanwhile is dialled once more, because its process may have
    /// ended after it was there for the dial.
    dialled: BTreeMap<BrokerId, Option<Arc<Broker>>>,
    /// The run of each broker that this controller has tried to reach, and true if it could. This is also known while another controller is
    /// the active one.
    reached: BTreeMap<BrokerId, (Incarnation, bool)>,
}

/// The things to do now.
#[derive(Debug)]
struct Due {
    /// The brokers that were silent for too long.
    silent: Vec<FenceBroker>,
    missing_replicas: Option<AddMissingReplicas>,
    elections: Vec<ElectLeaders>,
    /// The brokers to dial.
    unknown: Vec<Arc<Broker>>,
}

impl Active {
    pub(crate) fn new(options: &Options) -> Active {
        Active {
            term: None,
            looked_at: None,
            sessions: Sessions::new(options.session_timeout.max(options.election_timeout * 3)),
            elections: Elections::new(options.balance_interval),
            dialled: BTreeMap::new(),
            reached: BTreeMap::new(),
        }
    }

    /// Returns true if this controller has not tried yet to reach this run of the broker.
    fn begin_reach(&mut self, broker: &Broker) -> bool {
        let tried = self.reached.insert(broker.broker_id, (broker.incarnation, false));
        match tried.filter(|(incarnation, _)| *incarnation == broker.incarnation) {
            Some(known) => {
                self.reached.insert(broker.broker_id, known);
                false
            }
            None => true,
        }
    }

    /// The state in this term of the quorum, which is a new one if the controller was not the active one before.
    pub(crate) fn in_term(&mut self, term: u64, now: Instant) -> &mut Active {
        if self.term != Some(term) {
            self.term = Some(term);
            self.begin(now);
            self.sessions.begin_after_election(now);
        }
        self
    }

    /// Forgets what was known of the brokers. All get new sessions.
    fn begin(&mut self, now: Instant) {
        self.looked_at = None;
        self.sessions.begin();
        self.elections.begin(now);
    }

    /// Returns true if a dial of the broker is to begin, and false if there is one already.
    fn begin_dial(&mut self, broker: &Arc<Broker>) -> bool {
        match self.dialled.entry(broker.broker_id) {
            Entry::Vacant(entry) => {
                entry.insert(None);
                true
            }
            Entry::Occupied(mut entry) => {
                entry.insert(Some(broker.clone()));
                false
            }
        }
    }

    /// Ends the dial of a broker. Returns the broker if it is to be dialled once more.
    fn end_dial(&mut self, broker: &Broker, is_gone: bool) -> Option<Arc<Broker>> {
        let next = self.dialled.get_mut(&broker.broker_id).and_then(Option::take);
        let next = next.filter(|next| !is_gone || next.incarnation != broker.incarnation);
        if next.is_none() {
            self.dialled.remove(&broker.broker_id);
        }
        next
    }

    /// Returns what is due. Expects to be called each [`INTERVAL`]: after a standstill everything begins anew.
    fn due(&mut self, image: &Arc<Image>, now: Instant) -> Due {
        if self.looked_at.is_some_and(|looked_at| now - looked_at > INTERVAL + STANDSTILL) {
            tracing::info!("controller pause detected; restarted the session timers of all brokers");
            self.begin(now);
        }
        let is_first = self.looked_at.replace(now).is_none();
        Due {
            silent: self.sessions.end_overdue(image, now),
            missing_replicas: self.elections.missing_replicas(image),
            elections: self.elections.due(image, now),
            // A broker may have ended when nobody was there to notice.
            unknown: image.brokers.unfenced().filter(|_| is_first).cloned().collect(),
        }
    }
}

impl Handle {
    /// Has this controller look after brokers and leaders whenever it is the active one. From now on each broker has to send
    /// [heartbeats](Handle::heartbeat). To be called once, and not at all on a node that is the whole cluster.
    pub fn look_after_brokers(&self, dial: Arc<dyn Dial>) {
        assert!(self.inner.dial.set(dial).is_ok(), "this is called once");
        self.inner.scope.spawn(self.clone().look_after_all());
        self.inner.scope.spawn(self.clone().reach_all());
    }

    /// Reacts to the end of a connection to this incarnation of a broker: the active controller finds out if the process is gone.
    pub fn on_disconnect(&self, broker_id: BrokerId, incarnation: Incarnation) {
        let image = self.image();
        let broker = image.brokers.get(broker_id).filter(|broker| broker.incarnation == incarnation && !broker.fenced);
        if let Some(broker) = broker.filter(|_| self.is_active()) {
            self.find_out(broker.clone());
        }
    }

    /// Dials each broker once after it has joined, whichever controller is the active one. Only a controller that has reached a broker
    /// takes a refused connection for the end of its process: a firewall refuses too, and a service whose pod is not ready.
    async fn reach_all(self) {
        let mut images = self.images();
        loop {
            let image = images.borrow_and_update().clone();
            let is_other = |broker: &&Arc<Broker>| broker.is_dialable && broker.broker_id != self.inner.options.node_id;
            let may_dial = !self.has_moved(&image);
            for broker in image.brokers.unfenced().filter(is_other) {
                if may_dial && self.inner.active.lock().begin_reach(broker) {
                    let (controller, broker) = (self.clone(), broker.clone());
                    self.inner.scope.spawn(async move {
                        let contact = controller.dial(broker.broker_id, &broker.listeners).await;
                        if contact.is_of(broker.incarnation) {
                            let reached = (broker.incarnation, true);
                            controller.inner.active.lock().reached.insert(broker.broker_id, reached);
                        }
                    });
                }
            }
            if images.changed().await.is_err() {
                return;
            }
        }
    }

    /// Makes sure that a majority takes this controller for the active one and that its image is the newest. Returns the quorum's term.
    pub(crate) async fn confirm_active(&self) -> Result<u64, Error> {
        // Without the lease there is no hope, and callers should try another controller at once.
        self.check_lease().await?;
        self.term_by_round_trip(self.inner.options.lease()).await
    }

    /// Like [`Handle::confirm_active`], but without a round trip: the majority may have moved on within the last lease
    /// (`quorum/takeover.rs`). That is enough for sessions, which last longer, and which only a record in the log ends.
    ///
    /// The image has all changes of earlier terms. It may lack the newest one, which takes seconds to apply if it is large.
    pub(crate) async fn check_lease(&self) -> Result<u64, Error> {
        let raft = &self.inner.raft;
        let term = async {
            let lease = raft.get_read_linearizer(ReadPolicy::LeaseRead).await.map_err(read_error)?;
            let progress = lease.try_await_ready(raft, Some(Duration::ZERO)).await.map_err(|_| Error::Stopped)?;
            let (Ok(state) | Err(state)) = &progress;
            let first_entry = state.noop_log_id();
            if progress.is_err() {
                let wait = raft.wait(None);
                let applied = wait.applied_index_at_least(Some(first_entry.index()), "the term's first entry").await;
                applied.map_err(|_| Error::Stopped)?;
            }
            Ok(first_entry.committed_leader_id().term)
        };
        let term = timer::timeout(self.inner.options.election_timeout, self.inner.scope.enter(term)).await;
        term.unwrap_or(Err(Error::NotActive { active: None }))
    }

    async fn term_by_round_trip(&self, timeout: Duration) -> Result<u64, Error> {
        let confirmed = self.inner.scope.enter(self.inner.raft.ensure_linearizable(ReadPolicy::ReadIndex));
        // A controller that loses its majority just after its election would wait for its first entry.
        let confirmed = timer::timeout(timeout, confirmed).await;
        let confirmed = confirmed.map_err(|_| Error::NotActive { active: None })?;
        Ok(confirmed.map_err(read_error)?.committed_leader_id().term)
    }

    async fn look_after_all(self) {
        let mut server = self.inner.raft.server_metrics();
        loop {
            if server.borrow_watched().state != ServerState::Leader {
                // Nothing ticks on the other controllers.
                if server.changed().await.is_err() {
                    return;
                }
                // A new leader has its lease only after a round trip, and the broker of the old one should be fenced right then.
                _ = self.term_by_round_trip(INTERVAL).await;
                continue;
            }
            match self.check_lease().await {
                Ok(term) => self.do_what_is_due(term),
                Err(Error::Stopped) => return,
                // Brokers may be cut off from this controller as the other voters are.
                Err(_) => self.inner.active.lock().term = None,
            }
            timer::sleep(INTERVAL).await;
        }
    }

    fn do_what_is_due(&self, term: u64) {
        let (image, now) = (self.image(), self.inner.clock.now());
        let Due { silent, missing_replicas, elections, unknown } =
            self.inner.active.lock().in_term(term, now).due(&image, now);
        for request in silent {
            self.inner.scope.spawn(self.clone().fence(request, "session timed out"));
        }
        for request in elections {
            self.inner.scope.spawn(self.clone().elect(request));
        }
        if let Some(request) = missing_replicas {
            self.inner.scope.spawn(self.clone().add_replicas(request));
        }
        for broker in unknown {
            self.find_out(broker);
        }
    }

    async fn fence(self, request: FenceBroker, reason: &'static str) {
        let (broker_id, begun) = (request.broker_id, timer::now());
        match self.submit(request).await {
            Ok(Ok(())) => {
                let took_ms = begun.elapsed().as_millis();
                tracing::warn!(code = "broker-fenced", broker_id = broker_id.0, reason, took_ms, "fenced broker");
            }
            // It has registered anew, or another controller is active and finds out by itself.
            outcome => tracing::debug!(%broker_id, reason, ?outcome, "did not fence broker"),
        }
    }

    async fn elect(self, request: ElectLeaders) {
        let reason = request.reason;
        let elected = self.submit(request).await.unwrap_or_default();
        let partitions = elected.iter().filter(|(_, _, outcome)| outcome.is_ok()).count();
        if partitions > 0 {
            tracing::info!(partitions, reason = reason.to_string(), "elected partition leaders");
        }
    }

    async fn add_replicas(self, request: AddMissingReplicas) {
        match self.submit(request).await {
            Ok(0) | Err(_) => {}
            Ok(partitions) => tracing::info!(partitions, "assigned missing replicas to new brokers"),
        }
    }

    /// Fences the broker if its process is gone. One that cannot be dialled is left to its session.
    fn find_out(&self, broker: Arc<Broker>) {
        let is_other = broker.broker_id != self.inner.options.node_id;
        if is_other && broker.is_dialable && self.inner.active.lock().begin_dial(&broker) {
            let controller = self.clone();
            self.inner.scope.spawn(async move {
                let mut next = Some(broker);
                while let Some(broker) = next {
                    let is_gone = controller.is_gone(&broker).await;
                    next = controller.inner.active.lock().end_dial(&broker, is_gone);
                    if is_gone {
                        controller.clone().fence(fence(&broker), "broker process exited").await;
                    }
                }
            });
        }
    }

    async fn is_gone(&self, broker: &Broker) -> bool {
        let mut was_refused = false;
        for _ in 0..DIALS_MAX {
            match self.dial(broker.broker_id, &broker.listeners).await {
                Contact::Refused if was_refused => {
                    let reached = self.inner.active.lock().reached.get(&broker.broker_id).copied();
                    return reached == Some((broker.incarnation, true));
                }
                Contact::Refused => was_refused = true,
                Contact::Open(Some(incarnation)) => return incarnation != broker.incarnation,
                // The process may be about to end.
                Contact::Open(None) => {}
                Contact::Silent => return false,
            }
            timer::sleep(DIAL_PAUSE).await;
        }
        false
    }

    pub(crate) async fn dial(&self, broker_id: BrokerId, listeners: &[Listener]) -> Contact {
        let Some(dial) = self.inner.dial.get() else { return Contact::Silent };
        let listeners = if dial.has_moved(&self.image()) { &[] } else { listeners };
        timer::timeout(DIAL_MAX, dial.dial(broker_id, listeners)).await.unwrap_or(Contact::Silent)
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use ottla_base::{DirectoryId, Uuid};

    use super::*;
    use crate::testing::Metadata;

    #[test]
    fn nobody_is_fenced_for_silence_while_this_process_stood_still() {
        let options = Options::new(BrokerId(1), PathBuf::new(), DirectoryId(Uuid::ZERO));
        let (image, mut active) = (Metadata::of(3).image, Active::new(&options));
        let at = |millis| Instant(Duration::from_millis(millis));
        let mut look = |millis| {
            let Due { silent, unknown, .. } = active.in_term(1, at(millis)).due(&image, at(millis));
            (silent.len(), unknown.len())
        };
        assert_eq!(look(0), (0, 3));
        assert_eq!(look(250), (0, 0));
        assert_eq!(look(60_000), (0, 3), "the sessions begin anew, and all are dialled");
        for millis in (60_250..63_000).step_by(250) {
            assert_eq!(look(millis), (0, 0));
        }
        assert_eq!(look(63_000), (3, 0), "this time the brokers were silent");
    }
}
