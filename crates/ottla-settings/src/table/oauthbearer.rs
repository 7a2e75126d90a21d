//! Authentication by OAuth tokens, SASL's mechanism OAUTHBEARER.

use super::reasons::NO_JVM;
use super::settings;
use crate::spec::Setting;

const NO_ASSERTIONS: &str = "a node requests tokens with a client secret, or reads them from a file";
const RETRIED: &str = "fetching the keys is retried every three seconds";

settings! {
    names {
        /// URL at which the identity provider issues this node's tokens, or a `file:` URL of a token.
        _ = Setting::string("sasl.oauthbearer.token.endpoint.url");

        /// URL of the identity provider's signing keys: `https://`, `http://` or `file:`.
        _ = Setting::string("sasl.oauthbearer.jwks.endpoint.url");

        /// File of a bearer token that the node sends with its request for the keys, as Kubernetes' API server demands. It is read
        /// for each request.
        _ = Setting::string("sasl.oauthbearer.jwks.endpoint.token.location").ours();

        /// Interval at which the identity provider's keys are refreshed.
        _ = Setting::long("sasl.oauthbearer.jwks.endpoint.refresh.ms").default("3600000");

        /// Backoff after the first failure to fetch the keys.
        _ = Setting::long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms").default("100")
            .without_effect(RETRIED);

        /// Maximum backoff after failures to fetch the keys.
        _ = Setting::long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms").default("10000")
            .without_effect(RETRIED);

        /// A Java class that gets tokens.
        _ = Setting::class("sasl.oauthbearer.jwt.retriever.class")
            .default("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever").without_effect(NO_JVM);

        /// Java class that validates tokens. Kafka's own classes are built in; any other class prevents a SASL listener from starting.
        _ = Setting::class("sasl.oauthbearer.jwt.validator.class")
            .default("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator");

        /// Maximum difference between the identity provider's clock and the broker's.
        _ = Setting::int("sasl.oauthbearer.clock.skew.seconds").default("30");

        /// Accepted audiences; a token must list one of them. A listener with OAUTHBEARER does not start without it.
        _ = Setting::list("sasl.oauthbearer.expected.audience").default("");

        /// Issuer that a token must have. A listener with OAUTHBEARER does not start without it.
        _ = Setting::string("sasl.oauthbearer.expected.issuer");

        /// Accepts any audience if `sasl.oauthbearer.expected.audience` is unset, and so the tokens of other services.
        _ = Setting::boolean("sasl.oauthbearer.allow.unverified.audience").default("false");

        /// Accepts any issuer if `sasl.oauthbearer.expected.issuer` is unset, and so the tokens of the provider's other tenants.
        _ = Setting::boolean("sasl.oauthbearer.allow.unverified.issuer").default("false");

        /// Required scopes; a token must have all of them.
        _ = Setting::list("sasl.oauthbearer.expected.scope").default("").ours();

        /// Scope of the tokens that the node requests.
        _ = Setting::string("sasl.oauthbearer.scope");

        /// Claim of a token that holds its scope.
        _ = Setting::string("sasl.oauthbearer.scope.claim.name").default("scope");

        /// Claim of a token that holds its subject.
        _ = Setting::string("sasl.oauthbearer.sub.claim.name").default("sub");

        /// OAuth client id with which the node requests tokens.
        _ = Setting::string("sasl.oauthbearer.client.credentials.client.id");

        /// Secret of `sasl.oauthbearer.client.credentials.client.id`.
        _ = Setting::password("sasl.oauthbearer.client.credentials.client.secret");

        /// Algorithm that signs an assertion, with which the node requests tokens.
        _ = Setting::string("sasl.oauthbearer.assertion.algorithm").default("RS256")
            .one_of_any_case(&["ES256", "RS256"]).without_effect(NO_ASSERTIONS);

        /// File of the private key that signs assertions, in PEM.
        _ = Setting::string("sasl.oauthbearer.assertion.private.key.file").without_effect(NO_ASSERTIONS);

        /// Password of that private key.
        _ = Setting::password("sasl.oauthbearer.assertion.private.key.passphrase").without_effect(NO_ASSERTIONS);

        /// File of an assertion that is signed already.
        _ = Setting::string("sasl.oauthbearer.assertion.file").without_effect(NO_ASSERTIONS);

        /// File of headers and claims that an assertion is made with.
        _ = Setting::string("sasl.oauthbearer.assertion.template.file").without_effect(NO_ASSERTIONS);

        /// Issuer that the assertion names.
        _ = Setting::string("sasl.oauthbearer.assertion.claim.iss").without_effect(NO_ASSERTIONS);

        /// Subject that the assertion names.
        _ = Setting::string("sasl.oauthbearer.assertion.claim.sub").without_effect(NO_ASSERTIONS);

        /// Audience that the assertion names.
        _ = Setting::string("sasl.oauthbearer.assertion.claim.aud").without_effect(NO_ASSERTIONS);

        /// Time after which an assertion expires.
        _ = Setting::int("sasl.oauthbearer.assertion.claim.exp.seconds").default("300").between(0, 86_400)
            .without_effect(NO_ASSERTIONS);

        /// Time by which an assertion is valid before it is made.
        _ = Setting::int("sasl.oauthbearer.assertion.claim.nbf.seconds").default("60").between(0, 3600)
            .without_effect(NO_ASSERTIONS);

        /// Gives each assertion an id of its own.
        _ = Setting::boolean("sasl.oauthbearer.assertion.claim.jti.include").default("false")
            .without_effect(NO_ASSERTIONS);
    }
}
