//! The metrics that clients push of themselves (KIP-714). Their names are labels, so that no client can add a family to the page.

use ottla_http::monitoring::{Exposition, Kind};

use crate::admin::NodeView;

pub(super) fn write(text: &mut Exposition, node: &NodeView) {
    let telemetry = &node.server.telemetry;
    let reports = telemetry.reports();
    for (name, kind, help) in [
        ("ottla_client_gauge", Kind::Gauge, "Latest value of a gauge pushed by a client."),
        ("ottla_client_counter_total", Kind::Counter, "Total of a counter pushed to this node by a client."),
    ] {
        let mut family = text.family(name, kind, help);
        let values = reports.iter().flat_map(|report| &report.values);
        for (series, value) in values.filter(|(series, _)| series.is_counter == matches!(kind, Kind::Counter)) {
            let labels: Vec<_> = series.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            family.sample(&labels, value);
        }
    }
    let help = "Client metric values dropped at the memory limit: subscribe to fewer metrics or clients.";
    text.counter("ottla_client_values_dropped_total", help, telemetry.dropped_values());
}
