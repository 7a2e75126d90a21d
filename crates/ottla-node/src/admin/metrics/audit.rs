//! Metrics of the audit log.

use super::exposition::{Exposition, Kind};
use crate::admin::Observed;

pub(super) fn write(text: &mut Exposition, node: &Observed) {
    let help = "Audit log entries dropped because the log could not be written.";
    text.family("ottla_audit_lines_lost_total", Kind::Counter, help)
        .sample(&[], node.broker.authorization.audit().lines_lost());
}
