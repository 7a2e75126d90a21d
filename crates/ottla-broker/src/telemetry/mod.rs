//! [`Telemetry`]: the metrics that clients push of themselves (KIP-714). Kafka hands them to a plug-in; here the last
//! report of each client is kept in memory for `/metrics`.
//!
//! - `subscriptions.rs`: the metrics that the metadata asks of a client.
//! - `instances.rs`: the clients, with the order of their requests and their reports.
//! - `report.rs`: the series of one client; `otlp.rs`: their encoding.

mod instances;
pub mod otlp;
mod report;
mod subscriptions;

use std::sync::Arc;

use ottla_base::{Lane, Uuid, Workers};
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_records::{Compression, DecompressError, decompress};
use parking_lot::Mutex;

use self::instances::Instances;
use self::subscriptions::Subscriptions;
use bytes::Bytes;

pub use report::{Report, Series};

/// The clients that push their metrics to this broker.
#[derive(Default)]
pub struct Telemetry {
    /// The metrics that the metadata asks of clients.
    pub subscriptions: Subscriptions,
    /// The clients and their last reports.
    pub instances: Mutex<Instances>,
    /// Pushes are decoded one at a time: one can take a hundred times its size, and the workers have more urgent jobs.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// The metrics of one PushTelemetry.
pub struct Push {
    /// The client instance that pushes.
    pub instance_id: Uuid,
    /// Its `client.id`.
    pub client_id: String,
    /// The codec of `metrics`.
    pub compression: Compression,
    /// The metrics, in OpenTelemetry's encoding.
    pub metrics: Bytes,
}

impl Telemetry {
    /// The last report of each client that is still there.
    pub fn reports(&self) -> Vec<Arc<Report>> {
        self.instances.lock().reports(timer::now())
    }

    /// The number of values that were pushed and found no space.
    pub fn dropped_values(&self) -> u64 {
        self.instances.lock().dropped_values()
    }
}

impl Push {
    /// Makes the metrics the client's report. Errors: TELEMETRY_TOO_LARGE, and INVALID_RECORD if they cannot be
    /// decoded.
    pub async fn store(self, telemetry: &Telemetry, bytes_max: usize, workers: &dyn Workers) -> Result<(), ErrorCode> {
        let turn = telemetry.turn.clone().lock_owned().await;
        let earlier = telemetry.instances.lock().report_of(self.instance_id);
        let decode = move || (self.decode(bytes_max, earlier.as_deref()), turn);
        let (report, _turn) = offload(workers, Lane::Append, decode).await;
        telemetry.instances.lock().store(report?);
        Ok(())
    }

    fn decode(self, bytes_max: usize, earlier: Option<&Report>) -> Result<Report, ErrorCode> {
        let bytes = decompress(self.compression, &self.metrics, bytes_max).map_err(|error| match error {
            DecompressError::TooLarge { .. } => ErrorCode::TelemetryTooLarge,
            DecompressError::Corrupt { .. } => ErrorCode::InvalidRecord,
        })?;
        let data = prost::Message::decode(&*bytes).map_err(|_| ErrorCode::InvalidRecord)?;
        Ok(Report::new(self.instance_id, &self.client_id, &data, earlier))
    }
}
