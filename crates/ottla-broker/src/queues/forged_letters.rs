//! Dead letters that clients write. A program that replays a letter copies it into the topic that it names, with its own rights.
//! So the letter's author needs WRITE on that topic.

use bytes::Bytes;
use ottla_base::queue_headers::LETTER_TOPIC;
use ottla_metadata::AclOperation;
use ottla_records::{Batch, ValidationError, scan_records};
use ottla_replica::Partition;
use ottla_security::acl::{Resource, Rights};

use crate::error::Failure;

/// Checks the letters in a client's batch for `partition`. It decompresses the batch, so it belongs on a worker.
pub fn authorize_letters(rights: &Rights, partition: &Partition, records: Bytes) -> Result<(), Failure> {
    let batch = Batch::parse(records).map_err(ValidationError::from)?;

    let mut outcome = Ok(());
    scan_records(&batch, partition.config().rules.decoded_bytes_max, |record| {
        if outcome.is_ok()
            && let Some(topic) = record.last_header(LETTER_TOPIC)
        {
            outcome = authorize_letter(rights, topic);
        }
    })?;
    outcome
}

/// Checks a record whose header [`LETTER_TOPIC`] is `topic`.
pub(super) fn authorize_letter(rights: &Rights, topic: &[u8]) -> Result<(), Failure> {
    let denied =
        |code| Failure::new(code, format!("a dead letter needs WRITE on the topic that its {LETTER_TOPIC} names"));
    rights.check(AclOperation::Write, Resource::topic(&String::from_utf8_lossy(topic))).map_err(denied)
}
