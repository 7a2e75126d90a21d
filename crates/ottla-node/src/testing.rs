//! Helpers that the tests of logs share.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use ottla_base::SeededEntropy;
use ottla_base::testing::{HandClock, HandWorkers};
use ottla_net::transport::{SimNetwork, SimOptions};
use ottla_storage::disk::sim::SimDisk;

use crate::data_threads::RuntimeStarter;
use crate::environment::Environment;

/// A node's environment with `disk`. Nothing runs in it, and its clock stands still.
pub(crate) fn environment(disk: &Arc<SimDisk>) -> Environment {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let entropy = Arc::new(SeededEntropy::new(5));
    let network = SimNetwork::new(SimOptions::default(), entropy.clone());
    Environment {
        clock: Arc::new(HandClock::default()),
        entropy,
        workers: Arc::new(HandWorkers::default()),
        disk: disk.clone(),
        open_files_max: 100,
        buffer_sizes: ottla_storage::BufferSizes::TINY,
        loggers: None,
        configuration_reader: None,
        store: None,
        transport: Arc::new(network.host("node", IpAddr::V4(Ipv4Addr::LOCALHOST))),
        data: Arc::new([runtime.handle().clone()]),
        on_demand: RuntimeStarter::of(runtime.handle().clone()),
        control: runtime.handle().clone(),
    }
}
