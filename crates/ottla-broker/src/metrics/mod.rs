//! [`RequestMetrics`]: request metrics, by API.

pub(crate) mod request_errors;
pub(crate) mod request_times;

use self::request_errors::RequestErrors;
use self::request_times::RequestTimes;

/// The metrics of all requests since startup.
pub struct RequestMetrics {
    /// The durations of requests.
    pub times: RequestTimes,
    /// The counts of errors in responses.
    pub errors: RequestErrors,
}
