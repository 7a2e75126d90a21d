//! [`Route`]: one method and path, with its handler and all that the gate and the documents need to know of it.

use axum::response::{IntoResponse, Response};
use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;

use crate::call::Call;
use crate::error::Result;
use crate::json;

/// The largest body of a request without records.
const BODY_BYTES_MAX: usize = 256 << 10;

/// The largest body of a request with records.
const RECORDS_BYTES_MAX: usize = 8 << 20;

/// The largest body of a client that has not logged in. An OAuth token fits.
const PUBLIC_BYTES_MAX: usize = 16 << 10;

pub(crate) const JSON: &str = "application/json";
const HTML: &str = "text/html";

/// The check that the gate makes for a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// None. The route does not reach the cluster.
    Public,
    /// The user must be logged in, unless the console is open.
    Read,
    /// The same, and the console must not be read-only.
    Change,
}

/// The share of the node that a route takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    /// It builds a result that grows with the cluster, and waits for its turn.
    View,
    /// It has limits of its own, and may wait long.
    Own,
}

pub(crate) type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// A body: its media type, and its schema if it is JSON.
pub(crate) type Content = (&'static str, Option<SchemaFn>);

/// One method and path.
pub struct Route {
    /// The method. A GET route serves HEAD too.
    pub method: Method,
    /// The path without the console's prefix, with parameters in braces.
    pub path: &'static str,
    /// The purpose, in a sentence.
    pub summary: &'static str,
    /// The check of the gate.
    pub access: Access,
    /// The ACLs that the brokers require, such as `READ on topic`. Empty for a list, which shows what the user may describe.
    pub needs: &'static [&'static str],
    pub(crate) load: Load,
    pub(crate) body_bytes_max: usize,
    pub(crate) query: Option<SchemaFn>,
    pub(crate) request: Vec<Content>,
    pub(crate) response: Content,
    handler: Box<dyn Fn(Call) -> BoxFuture<'static, Result<Response>> + Send + Sync>,
}

impl Route {
    /// A route whose handler makes the response, which has the media type `response`. All but GET are changes.
    pub(super) fn raw<F>(
        method: Method,
        path: &'static str,
        response: &'static str,
        handler: impl Fn(Call) -> F + Send + Sync + 'static,
    ) -> Route
    where
        F: Future<Output = Result<Response>> + Send + 'static,
    {
        Route {
            access: if method == Method::GET { Access::Read } else { Access::Change },
            body_bytes_max: BODY_BYTES_MAX,
            handler: Box::new(move |call| Box::pin(handler(call))),
            load: Load::View,
            needs: &[],
            query: None,
            request: Vec::new(),
            response: (response, None),
            summary: "",
            method,
            path,
        }
    }

    /// A route of the console.
    pub(super) fn page<F>(method: Method, path: &'static str, handler: fn(Call) -> F) -> Route
    where
        F: Future<Output = Result<Response>> + Send + 'static,
    {
        Route::raw(method, path, HTML, handler)
    }

    /// A route that responds with JSON.
    pub(super) fn json<T, F>(method: Method, path: &'static str, handler: fn(Call) -> F) -> Route
    where
        T: Serialize + JsonSchema + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let respond = move |call| {
            handler(call)
                .map_ok(|it| ([(CONTENT_TYPE, HeaderValue::from_static(JSON))], json::to_line(&it)).into_response())
        };
        Route::raw(method, path, JSON, respond).returns::<T>()
    }

    pub(super) fn about(self, summary: &'static str, needs: &'static [&'static str]) -> Route {
        Route { summary, needs, ..self }
    }

    pub(super) fn public(self) -> Route {
        Route { access: Access::Public, body_bytes_max: PUBLIC_BYTES_MAX, ..self }.with_own_limits()
    }

    /// Marks a GET that leads to a change, so that a read-only console does not offer it.
    pub(super) fn of_change(self) -> Route {
        Route { access: Access::Change, ..self }
    }

    pub(super) fn with_own_limits(self) -> Route {
        Route { load: Load::Own, ..self }
    }

    pub(super) fn with_records(self) -> Route {
        Route { body_bytes_max: RECORDS_BYTES_MAX, ..self }.with_own_limits()
    }

    pub(super) fn query<T: JsonSchema>(self) -> Route {
        Route { query: Some(T::json_schema), ..self }
    }

    pub(super) fn takes<T: JsonSchema>(mut self, media_type: &'static str) -> Route {
        self.request.push((media_type, Some(SchemaGenerator::subschema_for::<T>)));
        self
    }

    pub(super) fn takes_bytes(mut self) -> Route {
        self.request.push(("*/*", None));
        self
    }

    pub(super) fn returns<T: JsonSchema>(self) -> Route {
        Route { response: (self.response.0, Some(SchemaGenerator::subschema_for::<T>)), ..self }
    }

    /// Returns true for a route of the console, which is for browsers and no stable interface.
    pub fn is_page(&self) -> bool {
        self.response.0 == HTML
    }

    pub(crate) fn handle(&self, call: Call) -> BoxFuture<'static, Result<Response>> {
        (self.handler)(call)
    }
}
