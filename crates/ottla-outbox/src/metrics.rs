//! [`Metrics`]: the state of a relay, served in Prometheus' text format.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use ottla_net::timer::{self, Instant};
use ottla_net::transport::{Listener, Stream, accept};
use parking_lot::Mutex;
use tokio::task::JoinSet;

/// The most connections at a time. Further ones wait to be accepted.
const CONNECTIONS_MAX: usize = 16;

/// Time that a connection has for its one request.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(5);

/// The largest size of that request's head.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// Time for which no connection is accepted after an error, such as a lack of descriptors.
const PAUSE: Duration = Duration::from_millis(100);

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
    /// Responds to requests for `/metrics` on `listener`, for ever.
    pub async fn serve(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        let mut connections = JoinSet::new();
        loop {
            if connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            match accept(&mut *listener).await {
                Ok(stream) => drop(connections.spawn(timer::timeout(REQUEST_TIME_MAX, self.clone().serve_one(stream)))),
                Err(_) => timer::sleep(PAUSE).await,
            }
        }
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

    async fn serve_one(self: Arc<Self>, stream: Box<dyn Stream>) {
        let respond = move |request: Request<Incoming>| {
            std::future::ready(Ok::<_, Infallible>(self.respond(request.uri().path())))
        };
        let mut connection = http1::Builder::new();
        connection.keep_alive(false).half_close(true).max_buf_size(HEAD_BYTES_MAX);
        // A scraper that goes away is not the relay's problem.
        let _ = connection.serve_connection(TokioIo::new(stream), service_fn(respond)).await;
    }

    fn respond(&self, path: &str) -> Response<Full<Bytes>> {
        let (status, text) = match path {
            "/metrics" => (StatusCode::OK, self.text()),
            _ => (StatusCode::NOT_FOUND, "see /metrics\n".to_owned()),
        };
        let mut response = Response::new(Full::from(text));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"));
        response
    }

    fn text(&self) -> String {
        let state = *self.0.lock();
        // The age keeps rising while the database does not respond.
        let age = state.oldest.map_or(0.0, |(age, at)| age.saturating_add(timer::now() - at).as_secs_f64());
        let all = [
            ("oldest_unpublished_age_seconds", "Age of the oldest unpublished row, or 0.", age),
            ("active", "1 while this relay publishes, 0 while it stands by or waits.", state.is_active.into()),
            ("database_up", "1 if the last look at the table succeeded.", state.is_database_up.into()),
            ("published_rows_total", "Rows that were published and marked.", state.published as f64),
            ("set_aside_rows_total", "Rows that were set aside.", state.set_aside as f64),
            ("deleted_rows_total", "Marked rows that were deleted for their age.", state.deleted as f64),
            ("interruptions_total", "Failures after which the relay started over.", state.failures as f64),
        ];
        let lines = all.map(|(name, help, value)| {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let name = format!("ottla_outbox_{name}");
            format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n")
        });
        lines.concat()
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
