//! [`Environment`]: the seams between a node and the outside world.

use std::sync::Arc;

use ottla_base::{Clock, Entropy, Workers};
use ottla_broker::Loggers;
use ottla_net::transport::Transport;
use ottla_settings::ConfigurationReader;
use ottla_storage::BufferSizes;
use ottla_storage::disk::Disk;
use tokio::runtime;

use crate::data_threads::RuntimeStarter;

/// The seams between a node and the outside world.
#[derive(Clone, Debug)]
pub struct Environment {
    /// Time.
    pub clock: Arc<dyn Clock>,
    /// Randomness.
    pub entropy: Arc<dyn Entropy>,
    /// Threads for blocking jobs.
    pub workers: Arc<dyn Workers>,
    /// Files.
    pub disk: Arc<dyn Disk>,
    /// Largest number of files that the process may have open, sockets included.
    pub open_files_max: u64,
    /// The sizes of the logs' write buffers.
    pub buffer_sizes: BufferSizes,
    /// The log levels of the process; `None` if the node is not alone in its process.
    pub loggers: Option<Arc<dyn Loggers>>,
    /// The way to changed credentials, if the configuration is in files.
    pub configuration_reader: Option<ConfigurationReader>,
    /// Sockets, with a [`Dialer`](ottla_net::transport::Dialer) for names.
    pub transport: Arc<dyn Transport>,
    /// Takes the place of the store that `bucket.url` names.
    pub store: Option<Arc<dyn ottla_backup::store::Store>>,
    /// Runtimes for connections; each connection stays on one of them. They are apart from `control`, so that a disk that stalls a
    /// connection's runtime does not delay heartbeats.
    pub data: Arc<[runtime::Handle]>,
    /// Starts the runtime of the console, the mirrors or the backup when it is first needed.
    pub on_demand: RuntimeStarter,
    /// Runtime for the quorum and everything else. The node is started on it.
    pub control: runtime::Handle,
}
