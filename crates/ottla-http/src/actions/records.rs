//! Sends a record again.

use ottla_admin::records::Record;
use ottla_client::ProducerRecord;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::call::Call;
use crate::error::Result;
use crate::produce;

/// The destination of a copy, which has the key, the value and the headers of the record, and a new timestamp.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Resend {
    /// The topic, which must exist. By default the record's own.
    pub(crate) topic: Option<String>,
    /// The partition. By default the record's own in its own topic, and that of its key in another.
    pub(crate) partition: Option<i32>,
}

/// The place of a copy.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Resent {
    pub(crate) topic: String,
    /// Null in a dry run, if the producer chooses it.
    pub(crate) partition: Option<i32>,
    /// Null in a dry run.
    pub(crate) offset: Option<i64>,
}

impl Resend {
    /// Copies the record in the path of `call`, and returns it too.
    pub(crate) async fn run(self, call: &Call, dry_run: bool) -> Result<(Record, Resent)> {
        let record = call.reader().whole_record(call.number("partition")?, call.number("offset")?).await?;
        let topic = self.topic.unwrap_or_else(|| call.param("topic").to_owned());
        let partition = self.partition.or((topic == call.param("topic")).then_some(record.partition));
        call.views().topic(&topic).await?.select(partition.as_slice())?;
        if dry_run {
            return Ok((record, Resent { topic, partition, offset: None }));
        }
        let written = produce::send_one(
            call,
            &topic,
            ProducerRecord { partition, ..record.to_producer_record(call.console.now()) },
        )
        .await?;
        Ok((record, Resent { topic, partition: Some(written.partition), offset: written.offset }))
    }
}
