//! The web console and the HTTP API.

use std::time::Duration;

use super::settings;
use crate::spec::Setting;
use crate::typed::Password;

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
        /// listeners are always allowed. Requests with any other `Host` header are rejected, on localhost also those for `/metrics`.
        hosts: Vec<String> = Setting::list("console.hosts").default("").ours();

        /// Rejects every change through the console and the HTTP API, producing included.
        read_only: bool = Setting::boolean("console.read.only").default("false").ours();

        /// Path under which the console and the HTTP API are served, such as `/ottla`. It does not apply to `/metrics`, `/healthz` and
        /// `/readyz`.
        path_prefix: String = Setting::string("console.path.prefix").default("").ours();

        /// Meaning of a string such as "17" for an Avro decimal, in the REST proxy's produce call. `bytes`: its bytes, as in Avro's
        /// own JSON. `reject`: an error, while a string that is no numeral counts as bytes.
        decimal_strings: String = Setting::string("console.rest.proxy.decimal.strings").default("reject")
            .one_of(&["reject", "bytes"]).ours();

        /// Time after which a login to the console expires.
        session_max: Duration = Setting::long("console.session.ms").default("43200000").between(1000, 43_200_000).ours();

        /// Issuer of an OpenID Connect provider, such as `https://login.example.com/realms/main`. If set, the console offers its login.
        oidc_issuer: Option<String> = Setting::string("console.oidc.issuer.url").non_empty().ours();

        /// Client id of the console at the OpenID Connect provider.
        oidc_client_id: Option<String> = Setting::string("console.oidc.client.id").non_empty().ours();

        /// Secret of `console.oidc.client.id`. A public client has none.
        oidc_client_secret: Password = Setting::password("console.oidc.client.secret").ours();

        /// Address to which the provider sends the browser back. If unset, it is `/login/callback` at the host that the browser has
        /// requested. Set it behind a proxy that rewrites the `Host` header.
        oidc_redirect_url: Option<String> = Setting::string("console.oidc.redirect.url").non_empty().ours();

        /// Scopes that the console requests besides `openid`, such as `email`.
        oidc_scopes: Vec<String> = Setting::list("console.oidc.scopes").default("").ours();

        /// Claim that has the name of the Kafka user. If unset, it is `sasl.oauthbearer.sub.claim.name` of the console's listener.
        /// An `email` must be verified, and is converted to lower case.
        oidc_user_claim: Option<String> = Setting::string("console.oidc.user.claim").non_empty().ours();

        /// Counts an email address as verified unless the provider says that it is not. Set it only if people cannot choose their
        /// address at the provider.
        oidc_assumes_email_verified: bool = Setting::boolean("console.oidc.assume.email.verified").default("false").ours();

        /// Users who may log in at the provider although no ACL names them. They have the rights of `User:*`.
        oidc_allowed_users: Vec<String> = Setting::list("console.oidc.allowed.users").default("").ours();

        /// Domains, such as `example.com`, whose verified email addresses may log in although no ACL names them.
        oidc_allowed_domains: Vec<String> = Setting::list("console.oidc.allowed.domains").default("").ours();

        /// Groups at the provider whose members may log in although no ACL names them.
        oidc_allowed_groups: Vec<String> = Setting::list("console.oidc.allowed.groups").default("").ours();

        /// Claim that lists the groups of an account, for `console.oidc.allowed.groups`.
        oidc_groups_claim: String = Setting::string("console.oidc.groups.claim").default("groups").non_empty().ours();

        /// Super users, nodes and users with a password as whom the provider's account of the same name may log in. All others of
        /// these names are rejected.
        oidc_linked_users: Vec<String> = Setting::list("console.oidc.linked.users").default("").ours();

        /// PEM file of the authority that has signed the provider's certificate. If unset, the system's authorities are trusted.
        oidc_ca_location: Option<String> = Setting::string("console.oidc.ssl.ca.location").non_empty().ours();
    }

    names {
        /// Users whose sessions in the console have been ended, each with the time of that. The console maintains it.
        _ = Setting::list("console.logouts").default("").dynamic_only().ours();
    }
}
