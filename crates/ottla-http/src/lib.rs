//! The web console, the JSON API, and producing and consuming over HTTP.
//!
//! ```text
//!   connection/ ──► gate/ ───────────────────────► routes.rs ──► pages/ (HTML) ──┬──► actions/, records/ ──► ottla-admin ──► the brokers
//!   TLS, deadlines   Host, Origin, login, limits    the table      api/ (JSON) ───┘    produce/                as the user
//! ```
//!
//! - [`monitoring`]: accepts connections, and serves metrics and health checks without the console.
//! - `console.rs`: [`Console`], with its [`Options`] and [`Seams`]. `sessions.rs`: the Kafka clients that act for each user.
//! - `call.rs`: a request that has passed the gate. `error.rs`: failures, and their status codes. `stream.rs`: bodies without an end.
//! - `input.rs`: reads queries, forms and JSON bodies, and rejects misspelt fields.
//! - `registry/`: [`Registry`], the schema registry's REST interface. It has its own listener, and uses `connection/` and `gate/` too.
//! - `workers/`: takes and acknowledges the jobs of queues. `waits.rs`: the limit on the requests that wait for them.
//! - `html/`: the layout, and hostile text as markup. `assets.rs`: the style sheet and the script. `json.rs`: JSON as text.
//!
//! **Architecture invariant:** this crate decides on no right. It reaches the cluster only through a transport that carries the user's
//! principal and address, so the brokers apply ACLs, quotas and the audit log as to any Kafka client. Only a logout is noted by the node
//! itself. No request names a file or an address for the node to open.

mod actions;
mod api;
mod assets;
mod call;
mod connection;
mod console;
mod error;
mod gate;
mod html;
mod input;
mod json;
pub mod monitoring;
mod pages;
mod produce;
mod records;
mod registry;
mod routes;
mod sessions;
mod stream;
mod waits;
mod workers;

pub use console::{Cluster, Console, Login, Options, Seams};
pub use gate::is_own_host;
pub use ottla_schema::DecimalStrings;
pub use registry::{Registry, RegistryOptions};
pub use routes::{Access, Route, routes};
