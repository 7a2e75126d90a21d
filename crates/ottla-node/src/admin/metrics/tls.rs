//! Metrics of the listeners with TLS.

use ottla_http::monitoring::{Exposition, Kind};

use crate::security::Security;

pub(super) fn write(text: &mut Exposition, security: &Security) {
    let listeners = security.figures();

    let help = "Days until the first certificate of a store expires; negative once it has.";
    let mut family = text.family("ottla_tls_certificate_expiry_days", Kind::Gauge, help);
    for (listener, figures) in &listeners {
        for expiry in &figures.expiries {
            family.sample(
                &[("listener", listener), ("store", expiry.store)],
                format_args!("{:.3}", security.days_left(expiry)),
            );
        }
    }

    let help = "1 if the last reload of the certificates failed and the previous ones are still in use, else 0.";
    let mut family = text.family("ottla_tls_reload_failed", Kind::Gauge, help);
    for (listener, figures) in &listeners {
        family.sample(&[("listener", listener)], u8::from(figures.reload_error.is_some()));
    }

    let mut family = text.family("ottla_tls_handshakes_total", Kind::Counter, "TLS handshakes, by outcome.");
    for (listener, figures) in &listeners {
        family.sample(&[("listener", listener), ("outcome", "accepted")], figures.accepted);
        family.sample(&[("listener", listener), ("outcome", "refused")], figures.refused);
    }
}
