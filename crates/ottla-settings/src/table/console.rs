//! The web console and the HTTP API.

use super::settings;
use crate::spec::Setting;

settings! {
    /// The web console and the HTTP API, which brokers serve on `admin.listeners`.
    pub struct Console {
        /// Who can use the console and the HTTP API. `login`: the users of `console.listener.name`, over HTTPS. `open`: anyone who can
        /// reach the port, as `User:ANONYMOUS`. `off`: nobody. `auto` is `off` if `admin.listeners` is set. Otherwise it is `open` if all
        /// client listeners are PLAINTEXT and there is no authorizer, and `login` if a client listener is SASL_SSL.
        access: String = Setting::string("console.access").default("auto").one_of(&["auto", "login", "open", "off"]).ours();

        /// Client listener whose certificate and users the console's login uses. It must be SASL_SSL, or SSL with client certificates. If
        /// unset, the first SASL_SSL listener is used.
        listener_name: Option<String> = Setting::string("console.listener.name").non_empty().ours();

        /// Host names under which the console is reached, such as that of a proxy. `localhost`, IP addresses and the hosts of this node's
        /// listeners are always allowed. Requests with any other `Host` header are rejected.
        hosts: Vec<String> = Setting::list("console.hosts").default("").ours();

        /// Rejects every change through the console and the HTTP API, producing included.
        read_only: bool = Setting::boolean("console.read.only").default("false").ours();

        /// Path under which the console and the HTTP API are served, such as `/ottla`. It does not apply to `/metrics`, `/healthz` and
        /// `/readyz`.
        path_prefix: String = Setting::string("console.path.prefix").default("").ours();
    }
}
