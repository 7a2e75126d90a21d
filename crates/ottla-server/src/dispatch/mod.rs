//! [`Dispatcher`]: reads a request's header and hands the request to the handler of its API.

pub(crate) mod expected_errors;
pub(crate) mod pipelining;
pub(crate) mod rejections;

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use ottla_broker::{Broker, quotas};
use ottla_net::transport::{BoxFuture, FilePosition};
use ottla_net::{ConnectionInfo, Frame, Service, ServiceOutcome};
use ottla_protocol::{ApiKey, RequestHeader};

use crate::api::{self, Call};

/// Hands each request to the handler of its API.
#[derive(Clone, Debug)]
pub struct Dispatcher {
    broker: Arc<Broker>,
}

impl Dispatcher {
    /// A dispatcher of the requests to `broker`.
    pub fn new(broker: Arc<Broker>) -> Dispatcher {
        Dispatcher { broker }
    }

    /// The APIs that have a handler, sorted by key.
    pub fn served_apis() -> Vec<ApiKey> {
        api::TABLE.iter().map(|api| api.key).collect()
    }
}

impl Service for Dispatcher {
    /// Serves one request. The connection ends, as in Kafka, if the header cannot be read or the API or its version is not served, because
    /// the client could not read any response. ApiVersions is the exception: a version that is not served gets a response.
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let connection = &*connection.of_client();
        let Frame { bytes: mut body, memory } = frame;
        let header = match RequestHeader::decode(&mut body) {
            Ok(header) => header,
            Err(error) => {
                rejections::reject_header(connection, &error, body);
                return ServiceOutcome::Close;
            }
        };
        let RequestHeader { api_key, api_version: version, correlation_id, client_id } = header;
        match api::find(api_key) {
            Some(api) if api.served.contains(&version) => {
                let rights = self.broker.authorization.rights(connection, api_key);
                let call = Call { connection, version, correlation_id, client_id, rights, memory };
                api.serve(&self.broker, call, body)
            }
            Some(_) if api_key == ApiKey::ApiVersions => api::unsupported_api_versions(correlation_id),
            Some(api) => {
                rejections::reject_version(connection, client_id.as_deref(), api, version);
                ServiceOutcome::Close
            }
            None => {
                let reason = format_args!("{api_key} (version {version}) is not supported");
                connection.refuse(("version", api_key.name()), reason, client_id.as_deref());
                ServiceOutcome::Close
            }
        }
    }

    fn count_login(&self, connection: &ConnectionInfo) -> bool {
        quotas::admit_login(&self.broker.quotas, connection)
    }

    fn load(&self, records: &[Bytes]) -> Option<BoxFuture<io::Result<()>>> {
        self.broker.fetch.record_loader.load(records)
    }

    fn file_of(&self, records: &[u8]) -> Option<FilePosition> {
        ottla_storage::disk::file_of(records).map(|(file, position)| FilePosition { file, position })
    }
}
