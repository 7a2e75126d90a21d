//! The reasons, for the node's log, why a request is not served and its client is rejected.

use bytes::{Buf, Bytes};
use ottla_net::ConnectionInfo;
use ottla_protocol::{ApiKey, Malformed, RequestHeader, UnknownApi};

use crate::api::Api;

/// Kafka's names of APIs that clients use and that are not served, by key. Source: Kafka `ApiKeys`.
const NOT_SERVED: &[(i16, &str)] = &[
    (28, "TxnOffsetCommit"),
    (43, "ElectLeaders"),
    (45, "AlterPartitionReassignments"),
    (46, "ListPartitionReassignments"),
    (76, "ShareGroupHeartbeat"),
];

/// Logs that a client is rejected because `api` is served and `version` of it is not.
pub(crate) fn reject_version(connection: &ConnectionInfo, client_id: Option<&str>, api: &Api, version: i16) {
    let (name, first, last) = (api.key.name(), api.served.start(), api.served.end());
    let age = if version < *first { "old" } else { "new" };
    let reason = format_args!("{name} version {version} is too {age}: versions {first} to {last} are supported");
    connection.refuse(("version", name), reason, client_id);
}

/// Logs that a client is rejected because the header of its request cannot be read, or names an API that is not served. `rest` is what
/// the decoder has left of the request.
pub(crate) fn reject_header(connection: &ConnectionInfo, error: &Malformed, mut rest: Bytes) {
    let Malformed::UnknownApi(UnknownApi { key }) = error else {
        return connection.refuse(("header", ""), format_args!("invalid request header: {error}"), None);
    };
    // The version comes next, and then what all requests have.
    let version = rest.try_get_i16().unwrap_or_default();
    let as_known = [&ApiKey::Produce.code().to_be_bytes(), &0_i16.to_be_bytes(), &rest[..]].concat();
    let header = RequestHeader::decode(&mut as_known.into()).ok();
    let client_id = header.as_ref().and_then(|header| header.client_id.as_deref());
    match NOT_SERVED.iter().find(|(known, _)| known == key) {
        Some((_, name)) => {
            connection.refuse(
                ("version", name),
                format_args!("{name} (version {version}) is not supported"),
                client_id,
            );
        }
        None => {
            let reason = format_args!("the API with key {key} (version {version}) is not supported");
            connection.refuse(("version", ""), reason, client_id);
        }
    }
}
