//! The settings of a controller, and its access to disk, clock, workers and tasks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, Clock, DirectoryId, Workers};
use ottla_metadata::{Bootstrap, Defaults};
use ottla_net::TaskScope;
use ottla_storage::Ballast;
use ottla_storage::disk::Disk;

/// The settings of a controller.
#[derive(Clone, Debug)]
pub struct Options {
    /// `node.id`.
    pub node_id: BrokerId,
    /// The folder of the quorum's files, which holds nothing else. It is created if it is missing. The lock of the surrounding log
    /// directory covers it.
    pub directory: PathBuf,
    /// The id of the surrounding log directory. A voter that returns with another id counts as another voter.
    pub directory_id: DirectoryId,
    /// True if the settings name other voters, from which this one can get the metadata anew.
    pub has_other_voters: bool,
    /// The settings that decisions use if nothing is set dynamically.
    pub defaults: Defaults,
    /// The beginning of the metadata, which this controller records if it is the first active one of a new cluster.
    pub founding: Bootstrap,
    /// `metadata.log.max.record.bytes.between.snapshots`: the number of bytes of records after which a snapshot is taken.
    pub snapshot_record_bytes: u64,
    /// `controller.quorum.election.timeout.ms`: a voter that hears from no leader for a random time between this and nearly twice this
    /// stands for election. A sole voter does not wait.
    pub election_timeout: Duration,
    /// The time that a request may wait for its decision to be committed and applied.
    pub request_timeout: Duration,
    /// The time without a heartbeat after which a broker is fenced. With a long election timeout it is three of these at least, so that a
    /// controller without a majority notices that first.
    pub session_timeout: Duration,
    /// `leader.imbalance.check.interval.seconds`: the time between two returns of leaderships to the preferred replicas. `None` if
    /// `auto.leader.rebalance.enable` is false.
    pub balance_interval: Option<Duration>,
    /// `log.dir.failure.timeout.ms`: a sync of the quorum's log that takes longer counts as failed.
    pub sync_age_max: Duration,
}

impl Options {
    /// The defaults for the node `node_id`, whose quorum lies in `directory`. They are Kafka's, but for the timeouts: no garbage collector
    /// stops a node for a second.
    pub fn new(node_id: BrokerId, directory: PathBuf, directory_id: DirectoryId) -> Options {
        Options {
            node_id,
            directory,
            directory_id,
            has_other_voters: false,
            defaults: Defaults::default(),
            founding: Bootstrap::default(),
            snapshot_record_bytes: 20 << 20,
            election_timeout: Duration::from_millis(400),
            request_timeout: Duration::from_secs(30),
            session_timeout: Duration::from_secs(3),
            balance_interval: Some(Duration::from_secs(300)),
            sync_age_max: Duration::from_secs(30),
        }
    }

    /// The time for which a reply of a majority keeps a leader active, and the longest election timeout: 750 ms by default.
    pub(crate) fn lease(&self) -> Duration {
        self.election_timeout * 15 / 8
    }
}

/// A controller's access to its surroundings.
#[derive(Clone, Debug)]
pub struct Seams {
    /// The node's tasks, on the control runtime. The scope's entropy is the source of ids, placements and election timeouts.
    pub scope: TaskScope,
    /// The disk that holds the quorum's files.
    pub disk: Arc<dyn Disk>,
    /// Runs the quorum's syncs on [`ottla_base::Lane::QuorumFlush`], and writes its snapshots.
    pub workers: Arc<dyn Workers>,
    /// The source of log entries' timestamps and of the age of a sync.
    pub clock: Arc<dyn Clock>,
    /// Space for the quorum's log on a full disk, so that a topic can still be deleted.
    pub ballast: Option<Arc<Ballast>>,
}
