//! The REST listener of the schema registry.

use super::settings;
use crate::spec::Setting;
use crate::typed::HttpEndpoint;

settings! {
    /// The REST interface of the schema registry, which brokers serve to serializers.
    pub struct Registry {
        /// Addresses that serve the schema registry's REST interface, as http://host:port; the usual port is 8081. With
        /// a login over TLS, the same addresses serve HTTPS. If empty, this node has no such listener.
        listeners: Vec<HttpEndpoint> = Setting::list("registry.listeners").default("").ours();

        /// Who can use `registry.listeners`. `login`: the users of `registry.listener.name`. `open`: anyone who can
        /// reach the port, as `User:ANONYMOUS`. `auto` is `open` if all client listeners are PLAINTEXT and there is no
        /// authorizer, and otherwise `login`.
        access: String = Setting::string("registry.access").default("auto").one_of(&["auto", "login", "open"]).ours();

        /// Client listener whose certificate and users the registry's login uses. It must be SASL_SSL, SSL with client
        /// certificates, or SASL_PLAINTEXT, where passwords travel unencrypted. If unset, the first SASL_SSL listener
        /// is used.
        listener_name: Option<String> = Setting::string("registry.listener.name").non_empty().ours();

        /// Host names under which an open registry is reached, such as that of a service. `localhost`, IP addresses
        /// and the hosts of this node's listeners are always allowed. Without a login, requests with any other `Host`
        /// header are rejected.
        hosts: Vec<String> = Setting::list("registry.hosts").default("").ours();
    }

    names {
        /// Lowest id that the registry assigns to a new schema. Each new schema, a quorum recovery and a restore raise it,
        /// so that no id is issued twice.
        _ = Setting::int("schema.registry.id.min").default("1").at_least(1).dynamic_only().ours();
    }
}
