//! [`RequestErrors`]: the counts of errors in responses, by API.

use std::collections::BTreeMap;

use ottla_protocol::{ApiKey, ErrorCode};
use parking_lot::Mutex;

/// The counts of errors in responses, by API. A response without errors takes no lock.
#[derive(Debug, Default)]
pub struct RequestErrors {
    /// By API and error code.
    counts: Mutex<BTreeMap<(ApiKey, i16), u64>>,
}

impl RequestErrors {
    /// Counts the errors among a response's `codes`, which may include [`ErrorCode::None`].
    pub fn record(&self, api: ApiKey, codes: impl Iterator<Item = i16>) {
        for code in codes.filter(|code| *code != ErrorCode::None.code()) {
            *self.counts.lock().entry((api, code)).or_default() += 1;
        }
    }

    /// The errors so far: the API's name, Kafka's name of the error, and the count.
    pub fn by_api(&self) -> Vec<(&'static str, &'static str, u64)> {
        let counts = self.counts.lock();
        let named = counts
            .iter()
            .filter_map(|((api, code), count)| Some((api.name(), ErrorCode::from_code(*code)?.name(), *count)));
        named.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_counted_by_api_and_success_is_not() {
        let errors = RequestErrors::default();
        let codes = [ErrorCode::None, ErrorCode::KafkaStorageError, ErrorCode::KafkaStorageError];
        errors.record(ApiKey::Produce, codes.into_iter().map(ErrorCode::code));
        errors.record(ApiKey::Fetch, [ErrorCode::OffsetOutOfRange.code()].into_iter());
        let expected = [("Produce", "KAFKA_STORAGE_ERROR", 2), ("Fetch", "OFFSET_OUT_OF_RANGE", 1)];
        assert_eq!(errors.by_api(), expected);
    }
}
