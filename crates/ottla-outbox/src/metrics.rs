//! [`Metrics`]: the state of a relay, served in Prometheus' text format.

use std::sync::Arc;
use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use ottla_http::monitoring::{self, Exposition, Pages};
use ottla_net::TaskScope;
use ottla_net::timer::{self, Instant};
use ottla_net::transport::Listener;
use parking_lot::Mutex;

/// The metrics of one relay. Their names are an interface.
#[derive(Debug, Default)]
pub struct Metrics(Mutex<State>);

#[derive(Debug, Default, Clone, Copy)]
struct State {
    is_active: bool,
    is_database_up: bool,
    /// The age of the oldest unpublished row at the last look, and the time of that look.
    oldest: Option<(Duration, Instant)>,
    published: u64,
    set_aside: u64,
    deleted: u64,
    failures: u64,
}

impl Metrics {
    /// Responds to requests for `/metrics` on `listener`, in tasks of `scope`.
    pub fn serve(self: &Arc<Self>, listener: Box<dyn Listener>, scope: &TaskScope) {
        monitoring::serve(vec![listener], self.clone(), scope);
    }

    pub(crate) fn set_active(&self, is_active: bool) {
        self.0.lock().is_active = is_active;
    }

    pub(crate) fn on_oldest_row(&self, age: Option<Duration>) {
        let mut state = self.0.lock();
        (state.is_database_up, state.oldest) = (true, age.map(|age| (age, timer::now())));
    }

    pub(crate) fn on_database_down(&self) {
        self.0.lock().is_database_up = false;
    }

    pub(crate) fn published(&self) -> u64 {
        self.0.lock().published
    }

    pub(crate) fn on_published(&self, rows: usize) {
        self.0.lock().published += rows as u64;
    }

    pub(crate) fn on_set_aside(&self, rows: usize) {
        self.0.lock().set_aside += rows as u64;
    }

    pub(crate) fn on_deleted(&self, rows: u64) {
        self.0.lock().deleted += rows;
    }

    pub(crate) fn on_failure(&self) {
        self.0.lock().failures += 1;
    }

    fn text(&self) -> String {
        let State { is_active, is_database_up, oldest, published, set_aside, deleted, failures } = *self.0.lock();
        // The age keeps rising while the database does not respond.
        let age = oldest.map_or(0.0, |(age, at)| age.saturating_add(timer::now() - at).as_secs_f64());
        let is_active = u8::from(is_active);
        let is_database_up = u8::from(is_database_up);
        let mut text = Exposition::default();
        text.gauge("ottla_outbox_oldest_unpublished_age_seconds", "Age of the oldest unpublished row, or 0.", age);
        text.gauge("ottla_outbox_active", "1 while this relay publishes, 0 while it stands by or waits.", is_active);
        text.gauge("ottla_outbox_database_up", "1 if the last look at the table succeeded.", is_database_up);
        text.counter("ottla_outbox_published_rows_total", "Rows that were published and marked.", published);
        text.counter("ottla_outbox_set_aside_rows_total", "Rows that were set aside.", set_aside);
        text.counter("ottla_outbox_deleted_rows_total", "Marked rows that were deleted for their age.", deleted);
        text.counter("ottla_outbox_interruptions_total", "Failures after which the relay started over.", failures);
        text.finish()
    }
}

impl Pages for Metrics {
    async fn respond(&self, _method: &Method, path: &str, _headers: &HeaderMap) -> Response {
        let headers = [(CONTENT_TYPE, "text/plain; version=0.0.4")];
        match path {
            "/metrics" => (headers, self.text()).into_response(),
            _ => (StatusCode::NOT_FOUND, headers, "see /metrics\n").into_response(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_metric_is_documented() {
        let (page, text) = (include_str!("../../../docs/using/outbox.md"), Metrics::default().text());
        for name in text.lines().filter_map(|line| line.strip_suffix(" 0")) {
            assert!(page.contains(&format!("| `{name}` |")), "{name}");
        }
        assert_eq!(page.matches("| `ottla_outbox_").count(), text.lines().count() / 3);
    }
}
