//! The environment variables that tell a command about its job. **Their names are an interface.**

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use ottla_client::AcquiredRecord;

/// The beginning of all names.
pub(super) const PREFIX: &str = "OTTLA_JOB_";

/// The most bytes of the key's and the headers' variables together. The system refuses to run a program with a much larger one.
const BYTES_MAX: usize = 64 << 10;

/// The id of `job`, as commands print it.
pub(super) fn job_id(job: &AcquiredRecord) -> String {
    format!("{}:{}:{}", job.topic, job.partition, job.record.offset.0)
}

/// The variables of `job`. A key or a header is left out if a variable cannot hold it. Of headers with one name, the last counts.
pub(super) fn variables(job: &AcquiredRecord) -> Vec<(String, OsString)> {
    let facts = [
        ("ID", job_id(job)),
        ("TOPIC", job.topic.clone()),
        ("TOPIC_ID", job.topic_id.to_string()),
        ("PARTITION", job.partition.to_string()),
        ("OFFSET", job.record.offset.0.to_string()),
        ("ATTEMPT", job.delivery_count.to_string()),
        ("ATTEMPTS_MAX", job.attempts_max().to_string()),
        ("TIMESTAMP", job.record.timestamp.0.to_string()),
    ];
    let mut variables: Vec<(String, OsString)> =
        facts.map(|(name, value)| (format!("{PREFIX}{name}"), value.into())).into();
    let key = job.record.key.as_deref().map(|key| (format!("{PREFIX}KEY"), key));
    let headers = job.record.headers.iter().map(|it| (header_name(&it.key), it.value.as_deref().unwrap_or_default()));
    let mut room = BYTES_MAX;
    for (name, value) in key.into_iter().chain(headers) {
        if let Some(left) = room.checked_sub(name.len() + value.len()).filter(|_| !value.contains(&0)) {
            room = left;
            variables.push((name, OsStr::from_bytes(value).to_owned()));
        }
    }
    variables
}

fn header_name(key: &[u8]) -> String {
    let letter = |byte: &u8| if byte.is_ascii_alphanumeric() { char::from(byte.to_ascii_uppercase()) } else { '_' };
    format!("{PREFIX}HEADER_{}", String::from_iter(key.iter().map(letter)))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use ottla_base::{Offset, Timestamp, TopicId, Uuid};
    use ottla_records::{Record, RecordHeader};

    use super::*;

    #[test]
    fn what_a_variable_cannot_hold_is_left_out() {
        let header = |key: &'static str, value: Vec<u8>| RecordHeader { key: key.into(), value: Some(value.into()) };
        let headers = vec![header("large", vec![b'x'; BYTES_MAX]), header("trace-id=", b"7".to_vec())];
        let key = Some(Bytes::from_static(b"a\0b"));
        let record = Record { offset: Offset(17), timestamp: Timestamp(9), key, value: None, headers };
        let job = AcquiredRecord {
            topic: "mail".to_owned(),
            topic_id: TopicId(Uuid([0; 16])),
            partition: 2,
            delivery_count: 3,
            was_acknowledged: false,
            delivery_limit: 5,
            record,
        };
        let shown =
            variables(&job).into_iter().map(|(name, value)| format!("{}={}", &name[PREFIX.len()..], value.display()));
        assert_eq!(
            Vec::from_iter(shown),
            [
                "ID=mail:2:17",
                "TOPIC=mail",
                "TOPIC_ID=AAAAAAAAAAAAAAAAAAAAAA",
                "PARTITION=2",
                "OFFSET=17",
                "ATTEMPT=3",
                "ATTEMPTS_MAX=5",
                "TIMESTAMP=9",
                "HEADER_TRACE_ID_=7"
            ]
        );
    }
}
