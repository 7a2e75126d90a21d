//! Metrics of authentications by SASL.

use ottla_http::monitoring::{Exposition, Kind};
use ottla_security::sasl::{Event, Server};

pub(super) fn write(text: &mut Exposition, sasl: &Server) {
    for (event, name, help) in [
        (Event::Authenticated, "ottla_sasl_authentications_total", "Successful authentications."),
        (Event::Reauthenticated, "ottla_sasl_reauthentications_total", "Successful re-authentications."),
        (Event::Failed, "ottla_sasl_failures_total", "Failed authentications."),
        (Event::Expired, "ottla_sasl_expired_sessions_total", "Connections closed because their session expired."),
    ] {
        let mut family = text.family(name, Kind::Counter, help);
        for figure in sasl.metrics().filter(|figure| figure.event == event) {
            family.sample(&[("listener", figure.listener), ("mechanism", figure.mechanism)], figure.count);
        }
    }
}
