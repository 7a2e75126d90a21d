//! The metrics that clients push of themselves (KIP-714). Their names are labels, so that no client can add a family to the page.

use super::exposition::{Exposition, Kind};
use crate::admin::Observed;

pub(super) fn write(text: &mut Exposition, node: &Observed) {
    let telemetry = node.broker.telemetry();
    let reports = telemetry.reports();
    for (name, kind, help) in [
        ("ottla_client_gauge", Kind::Gauge, "The last value that a client has pushed of one of its own metrics."),
        (
            "ottla_client_counter_total",
            Kind::Counter,
            "The sum of what a client has pushed to this node of one of its own counters.",
        ),
    ] {
        let mut family = text.family(name, kind, help);
        let values = reports.iter().flat_map(|report| &report.values);
        for (series, value) in values.filter(|(series, _)| series.is_counter == matches!(kind, Kind::Counter)) {
            let labels: Vec<_> = series.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            family.sample(&labels, value);
        }
    }
    let help = "Values that clients have pushed and that found no room: subscribe to fewer metrics or clients.";
    text.counter("ottla_client_values_dropped_total", help, telemetry.dropped_values());
}
