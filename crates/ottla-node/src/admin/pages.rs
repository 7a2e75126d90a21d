//! The response for each of the node's own paths.

use axum::body::Body;
use axum::response::Response;
use hyper::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{HeaderMap, Method, StatusCode};
use ottla_settings::ConsoleAccess;

use super::health::Health;
use super::{NodeView, metrics};
use crate::listeners::advertise;
use crate::name_monitor::NameMonitor;

/// A complete response.
type Page = Response;

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// The clients that can connect to the admin listeners.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    ThisMachine,
    Network,
}

/// Returns true for the paths that the node serves whether or not it has a console.
pub(super) fn is_own(path: &str) -> bool {
    matches!(path, "/metrics" | "/healthz" | "/readyz")
}

/// The rejection of a web page that has rebound its name to this machine, to read the topics' names in the metrics. Scrapers on the
/// network come under names that the node cannot know.
pub(super) fn for_foreign_host(view: Option<&NodeView>, reach: Reach, path: &str, headers: &HeaderMap) -> Option<Page> {
    let settings = &view.filter(|_| reach == Reach::ThisMachine && path == "/metrics")?.context.settings;
    let host = headers.get(HOST)?.to_str().unwrap_or_default();

    let names = [advertise::own_hosts(settings), settings.console.hosts.clone()].concat();
    let text = "the metrics are not served under this host name: add it to console.hosts\n";
    (!ottla_http::is_own_host(host, &names)).then(|| page(StatusCode::FORBIDDEN, TEXT, text))
}

/// The response to a request for `path`. `view` is the node once it has started, else `None`.
pub(super) async fn respond(view: Option<&NodeView>, names: &NameMonitor, method: &Method, path: &str) -> Page {
    if !is_own(path) {
        return without_console(view);
    }
    if !matches!(*method, Method::GET | Method::HEAD) {
        return not_allowed();
    }
    if let Some(node) = view {
        let strays = async {
            if path == "/metrics" {
                node.server.log_dirs.inspect(None).await;
            }
        };
        tokio::join!(node.storage.disk_space.measure(), strays);
    }
    match (path, view) {
        ("/healthz", _) => health_page(view, names),
        ("/readyz", _) => readiness_page(view, names),
        (_, Some(node)) => page(StatusCode::OK, metrics::CONTENT_TYPE, metrics::render(node).await),
        (_, None) => starting(),
    }
}

fn without_console(view: Option<&NodeView>) -> Page {
    match view.map(|node| node.context.settings.console_access()) {
        Some(ConsoleAccess::Off(reason)) => {
            let text =
                format!("not found: the paths are /metrics, /healthz and /readyz\nthe console is off: {reason}\n");
            page(StatusCode::NOT_FOUND, TEXT, text)
        }
        Some(_) => page(StatusCode::SERVICE_UNAVAILABLE, TEXT, "the console has failed to start: see the node's log\n"),
        None => starting(),
    }
}

fn starting() -> Page {
    page(StatusCode::SERVICE_UNAVAILABLE, TEXT, "the node is starting\n")
}

/// Responds with 200 if the node can serve clients, else with 503.
fn health_page(view: Option<&NodeView>, names: &NameMonitor) -> Page {
    page_of(&Health::of(view, names))
}

/// Responds as the health page does, but with 503 until the node has caught up.
fn readiness_page(view: Option<&NodeView>, names: &NameMonitor) -> Page {
    let health = Health::of(view, names);
    let serving = view.filter(|_| health.is_healthy());
    match serving.and_then(|node| node.readiness.obstacle(&node.image(), node.context.node_id)) {
        Some(reason) => page_of(&Health::Unhealthy { reason }),
        None => page_of(&health),
    }
}

fn page_of(health: &Health) -> Page {
    let status = if health.is_healthy() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let json = serde_json::to_string(health).expect("a struct of texts and numbers is JSON");
    page(status, HeaderValue::from_static("application/json"), json + "\n")
}

fn not_allowed() -> Page {
    let mut page = page(StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET and HEAD are allowed\n");
    page.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
    page
}

fn page(status: StatusCode, content_type: HeaderValue, body: impl Into<Body>) -> Page {
    let mut page = Response::new(body.into());
    *page.status_mut() = status;
    page.headers_mut().insert(CONTENT_TYPE, content_type);
    page.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    page
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_net::transport::TcpTransport;

    use super::*;

    #[tokio::test]
    async fn a_starting_node_responds_503() {
        let names = NameMonitor::new(Arc::new(TcpTransport), Vec::new());
        for (method, path) in
            [(Method::GET, "/healthz"), (Method::HEAD, "/readyz"), (Method::GET, "/metrics"), (Method::GET, "/")]
        {
            assert_eq!(respond(None, &names, &method, path).await.status(), 503, "{method} {path}");
        }
        assert_eq!(respond(None, &names, &Method::POST, "/healthz").await.status(), 405);
    }
}
