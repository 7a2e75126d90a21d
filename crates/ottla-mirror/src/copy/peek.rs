//! A Fetch beside the regular one, which looks at the source's batches and copies none.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_admin::mirrors::Problem;
use ottla_base::Offset;
use ottla_client::BrokerClient;
use ottla_net::timer;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_records::{Header, Malformed};

use super::cursor::Cursor;
use super::link::Link;
use super::scan::{Scan, headers};
use super::session::{self, Key, Naming, Wanted};
use crate::problem;

/// The time for which [`fetch`] lets the source read cold records, and the most responses that it lets be throttled.
const FETCH_WAIT_MS: i32 = 5000;
const THROTTLED_MAX: usize = 10;

/// The headers of the batches from `offset` on, in about `bytes_max` of the cursor's partition. It obeys rate limits.
pub(super) async fn batches(
    link: &Link,
    broker: &BrokerClient,
    cursor: &Cursor,
    offset: Offset,
    bytes_max: usize,
) -> Result<Vec<Header>, Problem> {
    Ok(headers(&records(link, broker, cursor, offset, bytes_max).await?).collect())
}

/// True if the record at `offset` has message format 0 or 1.
pub(super) async fn has_old_format(link: &Link, broker: &BrokerClient, cursor: &Cursor, offset: Offset) -> bool {
    let records = records(link, broker, cursor, offset, 1).await.unwrap_or_default();
    matches!(Scan::of(&records, offset), Err(Malformed::Magic(0 | 1)))
}

async fn records(
    link: &Link,
    broker: &BrokerClient,
    cursor: &Cursor,
    offset: Offset,
    bytes_max: usize,
) -> Result<Bytes, Problem> {
    let naming = Naming::choose(broker, std::slice::from_ref(cursor));
    let wanted = (naming.key(cursor), Wanted { offset, leader_epoch: cursor.source_leader_epoch, bytes_max });
    let data = fetch(link, broker, naming, std::slice::from_ref(&wanted)).await?.remove(&wanted.0).unwrap_or_default();
    if data.error_code != 0 {
        return Err(problem::of_code(data.error_code));
    }
    Ok(data.records.unwrap_or_default())
}

/// The source's response for the `wanted` partitions, which lacks them if it stays throttled. It obeys rate limits.
pub(super) async fn fetch(
    link: &Link,
    broker: &BrokerClient,
    naming: Naming,
    wanted: &[(Key, Wanted)],
) -> Result<BTreeMap<Key, PartitionData>, Problem> {
    let request = session::request_for(wanted.iter()).with_max_wait_ms(FETCH_WAIT_MS);
    for _ in 0..THROTTLED_MAX {
        let response = broker.call(naming.versions(), &request).await.map_err(|error| problem::of_broker(&error))?;
        let throttled = Duration::from_millis(u64::try_from(response.throttle_time_ms).unwrap_or(0));
        let partitions = session::partitions_of(response);
        let bytes = partitions.values().filter_map(|data| data.records.as_ref()).map(Bytes::len).sum();
        timer::sleep_until(link.throttle(bytes).max(timer::now() + throttled)).await;
        if bytes > 0 || throttled.is_zero() || partitions.values().any(|data| data.error_code != 0) {
            return Ok(partitions);
        }
    }
    Ok(BTreeMap::new())
}
