//! [`RequestTimes`]: histograms of the durations of requests, by API.

use std::fmt;
use std::time::Duration;

use ottla_base::{DurationCounts, DurationHistogram};
use ottla_net::ConnectionId;
use ottla_protocol::ApiKey;

/// The number of sets of histograms. Each connection uses one set, so that threads that serve different connections
/// mostly write to different cache lines.
const SHARDS: u64 = 16;

/// Histograms of the durations of requests, by API. A duration begins before the request is decoded and ends when the
/// response is encoded, and includes all waits between.
pub struct RequestTimes {
    /// The served APIs, sorted by key.
    apis: Vec<ApiKey>,
    /// Each shard has a histogram for each of them.
    shards: Vec<Box<[DurationHistogram]>>,
}

impl RequestTimes {
    pub(crate) fn new(apis: Vec<ApiKey>) -> RequestTimes {
        let shard = |_| apis.iter().map(|_| DurationHistogram::default()).collect();
        RequestTimes { shards: (0..SHARDS).map(shard).collect(), apis }
    }

    /// Counts a request that was answered or has no response.
    pub fn record(&self, api: ApiKey, connection: ConnectionId, took: Duration) {
        let shard = usize::try_from(connection.0 % SHARDS).expect("there are few shards");
        let position = self.position(api);
        self.shards[shard][position].record(took);
    }

    /// The durations of each served API with its name, sorted by key.
    pub fn by_api(&self) -> impl Iterator<Item = (String, DurationCounts)> {
        self.apis.iter().map(|api| (api.to_string(), self.of(*api)))
    }

    /// The durations of a served API.
    pub(crate) fn of(&self, api: ApiKey) -> DurationCounts {
        let position = self.position(api);
        let mut counts = DurationCounts::default();
        self.shards.iter().for_each(|shard| counts += shard[position].counts());
        counts
    }

    fn position(&self, api: ApiKey) -> usize {
        self.apis.binary_search_by_key(&api.code(), |it| it.code()).expect("only served APIs are counted")
    }
}

impl fmt::Debug for RequestTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.by_api()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_api_over_all_connections() {
        let times = RequestTimes::new(vec![ApiKey::Produce, ApiKey::Fetch, ApiKey::Metadata]);
        for connection in 0..40 {
            times.record(ApiKey::Fetch, ConnectionId(connection), Duration::from_millis(2));
        }
        times.record(ApiKey::Metadata, ConnectionId(u64::MAX), Duration::from_millis(1));
        let by_api: Vec<_> = times.by_api().collect();
        assert_eq!(by_api.len(), 3);
        let seen = by_api.into_iter().filter(|(_, counts)| counts.total() > 0);
        let seen: Vec<_> = seen.map(|(api, counts)| (api, counts.total(), counts.sum)).collect();
        let millis = Duration::from_millis;
        assert_eq!(seen, [("Fetch".to_owned(), 40, millis(80)), ("Metadata".to_owned(), 1, millis(1))]);
    }
}
