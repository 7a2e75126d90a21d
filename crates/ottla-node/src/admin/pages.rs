//! The response for each path of the admin listener.

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::{Method, Response, StatusCode};

use super::health::Health;
use super::{NodeView, metrics};

/// A complete response.
pub(super) type Page = Response<Full<Bytes>>;

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// The response to a request for `path`. `view` is the node once it has started, else `None`.
pub(super) fn respond(view: Option<&NodeView>, method: &Method, path: &str) -> Page {
    let page = match path {
        "/metrics" => metrics_page,
        "/healthz" => health_page,
        "/readyz" => readiness_page,
        _ => return page(StatusCode::NOT_FOUND, TEXT, "not found: the paths are /metrics, /healthz and /readyz\n"),
    };
    match *method {
        Method::GET | Method::HEAD => page(view),
        _ => not_allowed(),
    }
}

/// Responds with the metrics, or with 503 while the node starts and has nothing to count.
fn metrics_page(view: Option<&NodeView>) -> Page {
    match view {
        Some(node) => page(StatusCode::OK, metrics::CONTENT_TYPE, metrics::render(node)),
        None => page(StatusCode::SERVICE_UNAVAILABLE, TEXT, "the node is starting\n"),
    }
}

/// Responds with 200 if the node can serve clients, else with 503.
fn health_page(view: Option<&NodeView>) -> Page {
    page_of(&Health::of(view))
}

/// Responds as the health page does, but with 503 until the node has caught up.
fn readiness_page(view: Option<&NodeView>) -> Page {
    let health = Health::of(view);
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

fn page(status: StatusCode, content_type: HeaderValue, body: impl Into<Bytes>) -> Page {
    let mut page = Response::new(Full::new(body.into()));
    *page.status_mut() = status;
    page.headers_mut().insert(CONTENT_TYPE, content_type);
    page.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_starting_node_responds_503_and_other_paths_404() {
        let check = |method: Method, path: &str, status: u16| {
            assert_eq!(respond(None, &method, path).status(), status, "{method} {path}");
        };
        check(Method::GET, "/healthz", 503);
        check(Method::HEAD, "/healthz", 503);
        check(Method::GET, "/readyz", 503);
        check(Method::GET, "/metrics", 503);
        check(Method::GET, "/", 404);
        check(Method::GET, "/metrics/", 404);
        check(Method::POST, "/healthz", 405);
    }
}
