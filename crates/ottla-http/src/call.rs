//! [`Call`]: a request that has passed the gate, with its user and its body.

use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use hyper::header::AsHeaderName;
use hyper::http::request::Parts;
use ottla_admin::Admin;
use ottla_admin::records::TopicReader;
use ottla_base::{Lane, Principal};
use ottla_schema::Allowance;
use serde::de::DeserializeOwned;
use tokio::sync::OwnedSemaphorePermit;

use crate::connection::Peer;
use crate::error::{Error, Result};
use crate::gate::User;
use crate::sessions::Session;
use crate::{Console, input};

/// A request.
pub(crate) struct Call {
    pub(crate) console: Arc<Console>,
    pub(crate) peer: Arc<Peer>,
    /// `None` only on a public route.
    pub(crate) user: Option<(User, Arc<Session>)>,
    pub(crate) head: Parts,
    /// The parameters in the route's path, decoded.
    pub(crate) params: Vec<(String, String)>,
    /// The ACLs that the route may need, for the message of a denial.
    pub(crate) needs: &'static [&'static str],
    pub(crate) body: Bytes,
    /// The body's share of the memory for all bodies. Whatever keeps the body beyond the request keeps this too.
    pub(crate) body_memory: Option<Arc<OwnedSemaphorePermit>>,
}

impl Call {
    pub(crate) fn session(&self) -> &Arc<Session> {
        &self.user.as_ref().expect("a public route does not reach the cluster").1
    }

    pub(crate) fn principal(&self) -> &Principal {
        &self.user.as_ref().expect("a public route has no user").0.principal
    }

    /// The client for requests that change nothing.
    pub(crate) fn views(&self) -> &Admin {
        &self.session().views
    }

    /// The client for changes.
    pub(crate) fn changes(&self) -> &Admin {
        &self.session().changes
    }

    /// The client for the schemas that pages show and records use.
    pub(crate) fn schemas(&self) -> &Admin {
        &self.session().schemas
    }

    /// Runs `work` on the thread that decodes records, because it may take too long for the console's own.
    pub(crate) async fn offload<R: Send + 'static>(&self, work: impl FnOnce() -> R + Send + 'static) -> R {
        // The work stays in the queue if the client hangs up.
        let memory = self.body_memory.clone();
        ottla_net::offload(&*self.console.seams.workers, Lane::Search, move || (work(), memory).0).await
    }

    /// Runs `encode` where records are checked. Its allowance ends when the client hangs up.
    pub(crate) async fn encode<R: Send + 'static>(&self, encode: impl FnOnce(&Allowance) -> R + Send + 'static) -> R {
        let memory = self.body_memory.clone();
        let work = move |is_abandoned| (encode(&Allowance::until(is_abandoned)), memory).0;
        ottla_net::offload_abandonable(&*self.console.seams.workers, Lane::Validation, work).await
    }

    /// A [`Call::reader`] that also decodes records that have a schema if `decodes` is true.
    pub(crate) fn reader_with(&self, decodes: bool) -> TopicReader<'_> {
        if decodes { self.reader().decoding(self.schemas()) } else { self.reader() }
    }

    /// The reader of the topic in the path.
    pub(crate) fn reader(&self) -> TopicReader<'_> {
        self.session().records.reader(self.param("topic"), &self.console.read_limits)
    }

    /// Errors: the user's session has ended since the request began.
    pub(crate) fn check_session(&self) -> Result<()> {
        self.user.as_ref().map_or(Ok(()), |(user, _)| user.check(&self.console))
    }

    /// The parameter `name` of the route's path, which has it.
    pub(crate) fn param(&self, name: &str) -> &str {
        self.optional_param(name).expect("the route has the parameter")
    }

    pub(crate) fn optional_param(&self, name: &str) -> Option<&str> {
        self.params.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<T> {
        self.param(name)
            .parse()
            .map_err(|_| Error::invalid(format_args!("{name}: {:?} is not a number", self.param(name))))
    }

    pub(crate) fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.head.headers.get(name)?.to_str().ok()
    }

    pub(crate) fn query_string(&self) -> &str {
        self.head.uri.query().unwrap_or_default()
    }

    /// The parameters of the query. An empty one counts as absent, because that is how forms send a field that is not filled in.
    pub(crate) fn query<T: DeserializeOwned>(&self) -> Result<T> {
        input::from_pairs(self.query_string().as_bytes())
    }

    /// The fields of a form in the body, read like [`Call::query`].
    pub(crate) fn form<T: DeserializeOwned>(&self) -> Result<T> {
        input::from_pairs(&self.body)
    }

    /// The body as JSON. An empty one is an empty object.
    pub(crate) fn json<'a, T: serde::Deserialize<'a>>(&'a self) -> Result<T> {
        input::from_json(&self.body)
    }

    /// Errors: the body has any field, such as a parameter in the wrong place.
    pub(crate) fn check_no_body(&self) -> Result<()> {
        #[derive(serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct NoBody {}
        self.json::<NoBody>().map(drop)
    }
}
