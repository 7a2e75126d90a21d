//! Rules about the bucket. Their messages quote no value, which may have a secret.

use std::path::{self, Path};

use super::values::{Conflict, Values};
use crate::{BrokerSettings, BucketUrl};

pub(super) fn conflicts(broker: &BrokerSettings, values: Values<'_>) -> Vec<Conflict> {
    let bucket = &broker.bucket;
    let is_in_log_dir = |bucket: &Path| {
        broker.storage.log_dirs.iter().any(|dir| path::absolute(dir).is_ok_and(|dir| bucket.starts_with(dir)))
    };
    let of_url = match bucket.url.parse() {
        Ok(BucketUrl::Directory(path)) if is_in_log_dir(&path) => Some("the backup must lie outside of log.dirs"),
        Err(fault) if !bucket.url.is_empty() => Some(fault),
        _ => None,
    };

    let is_address =
        |it: &str| (it.starts_with("https://") || it.starts_with("http://")) && !it.contains(['@', '?', ' ']);
    let of_endpoint = bucket.endpoint.as_deref().filter(|endpoint| !is_address(endpoint));
    let of_endpoint = of_endpoint.map(|_| "expected https://HOST:PORT or http://HOST:PORT, without a user or a query");

    let lacks_bucket = bucket.restores && bucket.url.is_empty() && broker.node.process_roles.broker;
    let of_restore = lacks_bucket.then_some("there is nothing to restore from: add --bucket URL, or set bucket.url");

    let faults = [("bucket.url", of_url), ("bucket.restore", of_restore), ("bucket.endpoint", of_endpoint)];
    faults.into_iter().filter_map(|(name, fault)| Some(values.conflict_within(name, fault?))).collect()
}
