//! [`recover_quorum`]: rebuilds the quorum from the metadata of this node alone.

use ottla_base::Generation;
use ottla_controller::Recovered;
use ottla_net::TaskScope;
use ottla_settings::Configuration;

use super::{checkpoint, config};
use crate::environment::Environment;
use crate::logs::LogDirectories;

/// Makes this node, which is stopped, the only voter of its metadata quorum. Blocks. The cluster continues with the node's next start. The
/// operator must have confirmed that a majority of the other voters will not return: that would split the cluster in two.
///
/// The controllers that have one of the `superseded` logs, from separate recoveries, then give it up for this one.
///
/// Errors: the node is running, or has no metadata.
pub fn recover_quorum(
    environment: &Environment,
    loaded: &Configuration,
    superseded: &[Generation],
) -> anyhow::Result<Recovered> {
    let scope = TaskScope::new("recovery", environment.control.clone(), environment.entropy.clone());
    let directories = LogDirectories::open(&environment.disk, &loaded.broker, &*environment.entropy)?;
    let directory = directories.metadata();
    let options = config::options(&loaded.broker, &loaded.layers, directory)?;
    let mut seen = checkpoint::read_seen(&directories)?;
    seen.generations.extend(superseded);
    seen.node_id = Some(options.node_id);
    let recovered = ottla_controller::recover(&options, &config::seams(&scope, environment, directory), seen);

    // A single node has no generation by which its next start could tell that the operator has accepted the metadata.
    if recovered.as_ref().is_ok_and(|recovered| recovered.generation.is_none()) {
        checkpoint::remove(&directories)?;
    }

    // The logs of partitions are untouched.
    directories.leave_as_found()?;
    Ok(recovered?)
}
