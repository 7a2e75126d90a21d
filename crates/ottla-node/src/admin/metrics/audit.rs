//! Metrics of the audit log.

use ottla_http::monitoring::{Exposition, Kind};

use crate::admin::NodeView;

pub(super) fn write(text: &mut Exposition, node: &NodeView) {
    let help = "Audit log entries dropped because the log could not be written.";
    text.family("ottla_audit_lines_lost_total", Kind::Counter, help)
        .sample(&[], node.server.authorization.audit().lines_lost());
}
