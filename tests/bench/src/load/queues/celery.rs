//! The program `tests/clients/celery/load.py`, on Redis or on Ottla's package for Python.

use std::time::Duration;

use anyhow::{Context as _, Result};
use testkit::PythonPackage;

use super::Program;
use crate::cluster::{Cluster, Server};
use crate::process::Process;

pub(super) fn start(cluster: &Cluster, span: Duration) -> Result<Program> {
    let url = match cluster.server {
        Server::Redis => format!("redis://{}", cluster.nodes[0].address),
        _ => format!("ottla://{}", cluster.http_address.context("the node does not serve HTTP")?),
    };
    let mut command = PythonPackage::install()?.load();
    command.args([url, cluster.new_topic_name(), span.as_secs_f64().to_string()]);
    Program::ready(Process::start(&mut command)?)
}
