//! The settings of a subscription to clients' metrics (KIP-714).

use super::settings;
use crate::spec::Setting;

settings! {
    names {
        /// Push interval of client metrics, from 100 to 3600000.
        _ = Setting::int("interval.ms").default("300000").of_subscription();

        /// Client selectors, all of which must match. Each is a property and a regular expression for its whole value, as in
        /// `client_id=billing-.*`. The properties are `client_id`, `client_instance_id`, `client_software_name`, `client_software_version`,
        /// `client_source_address` and `client_source_port`.
        _ = Setting::list("match").default("").of_subscription();

        /// Name prefixes of the metrics that clients push; `*` means all.
        _ = Setting::list("metrics").default("").of_subscription();
    }
}
