//! Loads on the schema registry: [`LookingUp`] schemas by id, a [`Failover`] of its leader, and validated records.

use std::net::SocketAddr;
use std::time::Instant;

use anyhow::{Context, Result};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::MetadataRequest;
use ottla_records::Compression;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use testkit::requests::{self, METADATA_VERSION, PRODUCE_VERSION};

use super::http_clients::{HttpClients, request};
use super::{ACK_LATENCY, Driver};
use crate::cluster::{Cluster, wait_for};
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::topic::Topic;

/// The stored versions for each second of a window's nominal length.
const VERSIONS_PER_SECOND: f64 = 20_000.0;
const VERSIONS_PER_SUBJECT: u64 = 10;
const CONNECTIONS: usize = 50;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const TOPIC_RESOURCE: i8 = 2;

/// Reads every schema by its id.
pub(super) struct LookingUp<'c> {
    cluster: &'c Cluster,
    versions: u64,
}

/// Kills the registry's leader, and waits until another node has taken a registration.
pub(super) struct Failover<'c> {
    cluster: &'c Cluster,
    versions: u64,
}

impl<'c> LookingUp<'c> {
    pub(super) fn new(cluster: &'c Cluster, seconds: f64) -> Result<LookingUp<'c>> {
        Ok(LookingUp { cluster, versions: fill(cluster, seconds)? })
    }
}

impl Driver for LookingUp<'_> {
    fn turn(&mut self, meter: &Meter, _seconds: f64) -> Result<Round> {
        let mut clients = HttpClients::connect(address(self.cluster, 0)?, CONNECTIONS)?;
        let look_up = |number| request("GET", &format!("/schemas/ids/{}", number + 1), MEDIA_TYPE, "");
        let (latency, mut usage) = meter.measure(&self.cluster.pids(), || clients.run(self.versions, look_up))?;
        usage.add_count(Metric::RequestsPerS, Metric::CpuUsPerRequest, self.versions);
        usage.add_latency(ACK_LATENCY, &latency);
        Ok(usage.round)
    }
}

impl<'c> Failover<'c> {
    pub(super) fn new(cluster: &'c Cluster, seconds: f64) -> Result<Failover<'c>> {
        Ok(Failover { cluster, versions: fill(cluster, seconds)? })
    }
}

impl Driver for Failover<'_> {
    fn turn(&mut self, _meter: &Meter, _seconds: f64) -> Result<Round> {
        let leader = leader(self.cluster)?;
        let survivor = address(self.cluster, (leader + 1) % self.cluster.nodes.len())?;
        let pid = Pid::from_raw(self.cluster.nodes[leader].pid.try_into()?).context("the leader has no process")?;
        let killed_at = Instant::now();
        kill_process(pid, Signal::KILL).context("kill the leader")?;
        wait_for("a new leader", || {
            Ok(HttpClients::connect(survivor, 1)?.sleeping().run(1, |_| registration(self.versions)).ok())
        })?;
        Ok(Round::from([(Metric::FailoverMs, killed_at.elapsed().as_secs_f64() * 1e3)]))
    }

    fn warm_up(&mut self, _seconds: f64) -> Result<()> {
        Ok(())
    }
}

/// Makes `topic` check the schema ids of its values. Its subject gets the id 1, with which every value begins.
pub(super) fn validate_ids(topic: &Topic<'_>) -> Result<()> {
    let register = |_| register(&format!("{}-value", topic.name), &json!("bytes"));
    HttpClients::connect(address(topic.cluster, 0)?, 1)?.run(1, register)?;
    topic.cluster.configure(TOPIC_RESOURCE, &topic.name, "confluent.value.schema.validation", "true")?;
    let without_id = requests::produce(&topic.name, 0, requests::batch(Compression::None, [&b"text"[..]]), 1);
    wait_for("a record without an id to be rejected", || {
        let response = topic.cluster.connect(0)?.call(PRODUCE_VERSION, &without_id)?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        Ok(partitions.any(|it| it.error_code == ErrorCode::InvalidRecord.code()).then_some(()))
    })
}

/// Registers the versions for a window of `seconds`, and returns their number.
fn fill(cluster: &Cluster, seconds: f64) -> Result<u64> {
    let versions = (seconds * VERSIONS_PER_SECOND).ceil() as u64;
    // Checks of compatibility, or a node that forwards, would only make this take longer.
    set_compatibility(cluster, "NONE")?;
    HttpClients::connect(address(cluster, leader(cluster)?)?, CONNECTIONS)?.sleeping().run(versions, registration)?;
    set_compatibility(cluster, "BACKWARD")?;
    Ok(versions)
}

fn set_compatibility(cluster: &Cluster, level: &str) -> Result<()> {
    let put = |_| request("PUT", "/config", MEDIA_TYPE, &json!({"compatibility": level}).to_string());
    HttpClients::connect(address(cluster, 0)?, 1)?.sleeping().run(1, put).map(drop)
}

/// The index of the node that leads the registry's topic.
fn leader(cluster: &Cluster) -> Result<usize> {
    let request = MetadataRequest::default().with_topics(None);
    let mut topics = cluster.connect(0)?.call(METADATA_VERSION, &request)?.topics.into_iter();
    let topic = topics.find(|topic| topic.name.as_ref().is_some_and(|name| name.as_str() == "__schemas"));
    Ok(usize::try_from(topic.context("the registry has no topic")?.partitions[0].leader_id.0 - 1)?)
}

/// Registers an Avro record of ten fields that no other `number` has, and that is compatible with all of theirs.
fn registration(number: u64) -> String {
    let field =
        |index| json!({"name": format!("field_{}", number + index), "type": ["null", "string"], "default": null});
    let schema = json!({"type": "record", "name": "Event", "fields": Vec::from_iter((0..10).map(field))});
    // Concurrent requests go to different subjects.
    let block = number / (CONNECTIONS as u64 * VERSIONS_PER_SUBJECT);
    register(&format!("events-{block}-{}-value", number % CONNECTIONS as u64), &schema)
}

fn register(subject: &str, schema: &Value) -> String {
    let body = json!({"schema": schema.to_string()});
    request("POST", &format!("/subjects/{subject}/versions"), MEDIA_TYPE, &body.to_string())
}

fn address(cluster: &Cluster, node: usize) -> Result<SocketAddr> {
    cluster.registry_addresses.get(node).copied().context("the node serves no registry")
}
