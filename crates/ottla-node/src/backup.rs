//! The unit that backs the cluster up, and restores it. It has a thread only if a bucket is configured.

use std::sync::Arc;

use ottla_backup::store::{Objects, Store};
use ottla_backup::{Backups, Parts};
use ottla_broker::Broker;

use crate::context::NodeContext;
use crate::deletion::{MetadataLease, is_deletion_paused};
use crate::reconcile::partition_config;

/// Starts the unit; `None` on a controller-only node. Errors: the system gives no thread.
pub(crate) fn start(
    context: &NodeContext,
    broker: &Broker,
    lease: &MetadataLease,
) -> anyhow::Result<Option<Arc<Backups>>> {
    let NodeContext { settings, environment, scope, .. } = context;
    if !settings.node.process_roles.broker {
        return Ok(None);
    }
    let reader = environment.configuration_reader.clone();
    let objects = Objects::new(&settings.bucket, reader, environment.transport.clone());
    let store = objects.map(|real| environment.store.clone().unwrap_or_else(|| Arc::new(real) as Arc<dyn Store>));
    let runtime =
        if store.is_some() { environment.on_demand.start("ottla-backup")? } else { environment.control.clone() };

    let (live, clock) = (context.live_settings.clone(), context.cluster_clock.clone());
    let (published, lease) = (broker.cluster.published().clone(), lease.clone());
    let expiry_time = move || {
        (clock.is_own_trusted() && !is_deletion_paused(&live, &published, &lease)).then(|| clock.expiry_time().now)
    };
    let live = context.live_settings.clone();
    let backups = Backups::start(Parts {
        store,
        cluster: broker.cluster.clone(),
        controller: broker.controller.clone(),
        brokers: broker.inter_broker.clone(),
        partitions: broker.partitions.clone(),
        log_dirs: broker.log_dirs.clone(),
        state_copy: broker.state_copy.clone(),
        topic_creator: broker.topic_creator.clone(),
        config: broker.config.clone(),
        authorization: broker.authorization.clone(),
        clock: context.cluster_clock.clone(),
        expiry_time: Box::new(expiry_time),
        log_config: Box::new(move |topic| partition_config(topic, &live.get()).log),
        workers: environment.workers.clone(),
        scope: scope.child("backup", runtime),
        control: scope.clone(),
    });
    broker.backup.attach(backups.clone());
    Ok(Some(backups))
}
