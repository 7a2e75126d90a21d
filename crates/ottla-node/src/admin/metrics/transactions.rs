//! Metrics of the transactions that this node coordinates.

use ottla_broker::TransactionMetrics;
use ottla_http::monitoring::{Exposition, Kind};

pub(super) fn write(text: &mut Exposition, TransactionMetrics { states, oldest, tally }: TransactionMetrics) {
    let help = "Transactional ids that this node coordinates, by the state of their latest transaction.";
    let mut family = text.family("ottla_transactional_ids", Kind::Gauge, help);
    for (state, count) in states {
        family.sample(&[("state", state)], count);
    }
    text.gauge("ottla_transactional_id_bytes", "Memory held by transactional ids.", tally.held_bytes());
    let help = "Age of the oldest transaction that is not complete.";
    text.gauge("ottla_transaction_oldest_seconds", help, oldest.as_secs_f64());
    text.family("ottla_transactions_total", Kind::Counter, "Transactions ended by this coordinator, by result.")
        .sample(&[("result", "commit")], tally.committed())
        .sample(&[("result", "abort")], tally.aborted())
        .sample(&[("result", "timeout")], tally.timed_out());
}
