//! [`Site`]: a cluster with a bucket, and its operator.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::try_join_all;
use ottla_admin::backup::{CallError, RestoreRequest};
use ottla_admin::{Admin, Error};
use ottla_net::transport::Dialer;
use ottla_net::{TaskScope, timer};
use tokio::runtime::Handle;

use super::reading::{self, Contents};
use crate::client::Connection;
use crate::node::SimNode;
use crate::store::SimStore;
use crate::world::World;

/// Time limit for each step while there are no faults. A request to the store may still hang.
const STEP_MAX: Duration = Duration::from_secs(180);

const INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Site {
    pub(super) world: World,
    pub(super) store: Arc<SimStore>,
    pub(super) admin: Admin,
    /// The address from which `admin` connects.
    pub(super) operator: IpAddr,
}

impl Site {
    pub(super) fn new(mut world: World, store: Arc<SimStore>) -> Site {
        world.set_store(store.clone());
        let cluster = world.cluster_client();
        let options = ottla_admin::Options::new(cluster.nodes().iter().map(Connection::peer).collect());
        let scope = TaskScope::new("operator", Handle::current(), Arc::new(world.entropy.fork()));
        let host = cluster.nodes()[0].host().clone();
        Site { operator: host.address(), admin: Admin::new(Arc::new(Dialer::over(host)), options, scope), world, store }
    }

    pub(super) async fn start(&mut self) -> anyhow::Result<()> {
        within("start", try_join_all(self.world.nodes.iter_mut().map(SimNode::start))).await?.map(drop)
    }

    /// Returns the number of a new complete point.
    pub(super) async fn back_up(&self) -> anyhow::Result<u64> {
        let deadline = timer::now() + STEP_MAX;
        loop {
            match within("write a point", self.admin.back_up_now()).await? {
                Err(error) if timer::now() < deadline && !matches!(error, Error::Backup(CallError::Failed(_))) => {
                    timer::sleep(INTERVAL).await
                }
                point => return Ok(point.context("write a point")?.number),
            }
        }
    }

    pub(super) async fn restore(&self, request: &RestoreRequest) -> anyhow::Result<()> {
        let id = within("begin a restore", self.admin.begin_restore(request)).await??.id;
        self.wait_for_restore(&id).await
    }

    pub(super) async fn wait_for_restore(&self, id: &String) -> anyhow::Result<()> {
        let deadline = timer::now() + STEP_MAX;
        loop {
            match self.admin.backup_status().await {
                Ok(status) if status.finished_restores.contains(id) => return Ok(()),
                status => anyhow::ensure!(timer::now() < deadline, "the restore does not finish: {status:?}"),
            }
            timer::sleep(INTERVAL).await;
        }
    }

    pub(super) async fn verify(&self) -> anyhow::Result<()> {
        let damaged = within("verify", self.admin.verify_backup(None)).await??.damaged;
        anyhow::ensure!(damaged.is_empty(), "listed points are damaged: {damaged:?}");
        Ok(())
    }

    pub(super) async fn read(&mut self, topic: &str, partition: i32) -> anyhow::Result<Contents> {
        within(&format!("read {topic}"), reading::read(&mut self.world.cluster_client(), topic, partition)).await
    }

    /// Reads all partitions of `topics`.
    pub(super) async fn read_all(&mut self, topics: &[&str]) -> anyhow::Result<Vec<Contents>> {
        let mut all = Vec::new();
        for topic in topics {
            let described = within("describe a topic", self.admin.describe_topic(topic)).await??;
            for partition in 0..described.partitions.len() {
                all.push(self.read(topic, partition as i32).await?);
            }
        }
        Ok(all)
    }
}

pub(super) async fn within<T>(action: &str, step: impl Future<Output = T>) -> anyhow::Result<T> {
    timer::timeout(STEP_MAX, Box::pin(step)).await.with_context(|| format!("failed to {action} within {STEP_MAX:?}"))
}
