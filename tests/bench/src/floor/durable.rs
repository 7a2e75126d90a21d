//! The floor of a broker that acknowledges from disk. It appends each Produce to a [`Log`] as it is, and responds once
//! that is synced. Of the rest of the protocol it has only what a producer needs to start.

use std::io::{BufReader, Read};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;

use anyhow::{Result, bail};
use bytes::{Bytes, BytesMut};
use ottla_protocol::messages::api_versions_response::ApiVersion;
use ottla_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use ottla_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use ottla_protocol::messages::{
    ApiVersionsResponse, BrokerId, InitProducerIdResponse, MetadataResponse, ProduceRequest, ProduceResponse,
    ProducerId, StrBytes,
};
use ottla_protocol::{ApiKey, Request, RequestHeader, Response};
use testkit::requests::{METADATA_VERSION, PRODUCE_VERSION, topic_name};

use super::exit_on_error;
use super::log::Log;
use crate::topic;

/// The highest version of each API.
const APIS: [(ApiKey, i16); 4] = [
    (ApiKey::Produce, PRODUCE_VERSION),
    (ApiKey::Metadata, METADATA_VERSION),
    (ApiKey::ApiVersions, 4),
    (ApiKey::InitProducerId, 4),
];

pub(super) struct Floor {
    log: Arc<Log>,
    metadata: MetadataResponse,
}

impl Floor {
    pub(super) fn new(nodes: &[SocketAddr], partitions: usize, directory: &Path) -> Result<Floor> {
        let log = Arc::new(Log::create(directory, nodes.len())?);
        for copy in 0..nodes.len() {
            let log = Arc::clone(&log);
            thread::spawn(move || {
                loop {
                    exit_on_error(log.sync(copy));
                }
            });
        }
        Ok(Floor { log, metadata: metadata(nodes, partitions) })
    }

    pub(super) fn serve(&self, socket: TcpStream) -> Result<()> {
        let socket = Arc::new(socket);
        let mut reader = BufReader::new(socket.as_ref());
        let mut buffer = Bytes::new();
        let mut prefix = [0; 4];
        while reader.read_exact(&mut prefix).is_ok() {
            let length = u32::from_be_bytes(prefix) as usize;
            // The previous request is dropped, so this reuses its memory.
            let mut memory = BytesMut::from(buffer);
            memory.resize(memory.len().max(length), 0);
            reader.read_exact(&mut memory[..length])?;
            buffer = memory.freeze();
            self.handle(buffer.slice(..length), &socket)?;
        }
        Ok(())
    }

    fn handle(&self, mut body: Bytes, socket: &Arc<TcpStream>) -> Result<()> {
        let RequestHeader { api_key, api_version: version, correlation_id: id, .. } = RequestHeader::decode(&mut body)?;
        let end = if api_key == ApiKey::Produce { self.log.append(&body)? } else { 0 };
        let response = match api_key {
            ApiKey::Produce => acknowledge(ProduceRequest::decode(version, body)?).encode(version, id),
            ApiKey::Metadata => self.metadata.encode(version, id),
            ApiKey::ApiVersions => api_versions().encode(version, id),
            ApiKey::InitProducerId => {
                InitProducerIdResponse::default().with_producer_id(ProducerId(1)).encode(version, id)
            }
            other => bail!("{other} is not served"),
        };
        let response = response?.into_bytes();
        self.log.respond(end, socket, [&(response.len() as u32).to_be_bytes()[..], &response].concat());
        Ok(())
    }
}

fn acknowledge(request: ProduceRequest) -> ProduceResponse {
    let topics = request.topic_data.into_iter().map(|topic| {
        let partitions = topic.partition_data.iter().map(|it| PartitionProduceResponse::default().with_index(it.index));
        TopicProduceResponse::default().with_name(topic.name).with_partition_responses(partitions.collect())
    });
    ProduceResponse::default().with_responses(topics.collect())
}

fn api_versions() -> ApiVersionsResponse {
    let apis = APIS.map(|(key, version)| ApiVersion::default().with_api_key(key.code()).with_max_version(version));
    ApiVersionsResponse::default().with_api_keys(apis.into())
}

/// A cluster's first topic, whose partitions the nodes lead in turn.
fn metadata(nodes: &[SocketAddr], partitions: usize) -> MetadataResponse {
    let ids = (1..=nodes.len() as i32).map(BrokerId);
    let brokers = ids.clone().zip(nodes).map(|(id, address)| {
        let host = StrBytes::from_string(address.ip().to_string());
        MetadataResponseBroker::default().with_node_id(id).with_host(host).with_port(address.port().into())
    });
    let partitions = (0..partitions as i32)
        .zip(ids.cycle())
        .map(|(index, leader)| MetadataResponsePartition::default().with_partition_index(index).with_leader_id(leader));
    let topic = MetadataResponseTopic::default()
        .with_name(Some(topic_name(&topic::name(0))))
        .with_partitions(partitions.collect());
    MetadataResponse::default().with_brokers(brokers.collect()).with_topics(vec![topic])
}
