//! Whole logins to the console, at stand-ins that send their claims as Okta, Entra ID and Google do.

use std::sync::Arc;

use ottla_base::{Offset, Principal};
use ottla_metadata::{Acl, AclOperation, AclPermission, AclResourceType, Image, PatternType, Record};
use ottla_metadata::{ScramMechanism, UserScramCredentialRecord};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::stand_in::{self, StandIn};
use crate::audit::Audit;
use crate::credentials::SaltedPassword;
use crate::sasl::{HttpLogin, Server, Ticket};

const OKTA: &str = "example.okta.test";
const ENTRA: &str = "login.entra.test";
const GOOGLE: &str = "accounts.google.com";

const ACLS: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const BY_EMAIL: &str = "console.oidc.user.claim=email";
const DOMAIN: &str = "console.oidc.allowed.domains=example.com";
const GROUP: &str = "console.oidc.allowed.groups=ops";
const ASSUMED: &str = "console.oidc.assume.email.verified=true";

const ANN: &str = "ann@example.com";
const UNVERIFIED: &str = "has not verified the email address";
const NO_VERDICT: &str = "set console.oidc.assume.email.verified=true";
const NO_ACCESS: &str = "has no access to this console";

/// A provider, and the metadata of a cluster.
struct World {
    provider: StandIn,
    issuer: String,
    /// The responses of the provider's token endpoint and of its user info.
    responses: Arc<Mutex<[Value; 2]>>,
    images: watch::Sender<Arc<Image>>,
}

impl World {
    fn new(host: &str) -> World {
        let (issuer, responses) = (format!("https://{host}"), Arc::new(Mutex::new([Value::Null, Value::Null])));
        let discovery = json!({
            "issuer": issuer,
            "authorization_endpoint": format!("{issuer}/authorize"),
            "token_endpoint": format!("{issuer}/token"),
            "userinfo_endpoint": format!("{issuer}/userinfo"),
            "jwks_uri": format!("{issuer}/keys"),
        });

        let current = responses.clone();
        let provider = StandIn::start(host, move |head| match head.split(' ').nth(1) {
            Some("/token") => (200, current.lock()[0].clone()),
            Some("/userinfo") => (200, current.lock()[1].clone()),
            Some("/keys") => (200, stand_in::keys()),
            _ => (200, discovery.clone()),
        });

        World { provider, issuer, responses, images: watch::Sender::new(Arc::new(Image::empty())) }
    }

    /// The console of a node with `settings`. All nodes sign their tickets with the same secret.
    fn console(&self, settings: &[&str]) -> HttpLogin {
        let own = [
            "listeners=SASL_SSL://:9092,SASL_PLAINTEXT://:9094",
            "sasl.enabled.mechanisms=PLAIN",
            "console.oidc.client.id=ottla",
            &format!("console.oidc.issuer.url={}", self.issuer),
            &format!("console.oidc.ssl.ca.location={}", self.provider.ca.path().display()),
        ];
        let loaded =
            ottla_settings::load(None, &Vec::from_iter(own.iter().chain(settings).map(ToString::to_string))).unwrap();

        let mut seams = self.provider.seams.clone();
        seams.entropy = Arc::new(ottla_base::SeededEntropy::new(2));
        let server = Server::new(&loaded.broker, &loaded.layers, seams, Audit::default());
        let login = server.http_login("SASL_SSL", self.images.subscribe());
        login.for_console(&server, &loaded.broker, &loaded.layers.of_listener("SASL_SSL"))
    }

    fn apply(&self, record: Record) {
        self.images.send_modify(|image| *image = Arc::new(image.apply(&[record], Offset(image.metadata_offset.0 + 1))));
    }

    fn add_password(&self, name: &str) {
        let mechanism = ScramMechanism::Sha256;
        let credential = Some(SaltedPassword::new(mechanism, "secret", b"salt".into(), 4096).credential());
        self.apply(Record::UserScramCredential(UserScramCredentialRecord { name: name.into(), mechanism, credential }));
    }

    /// Logs in with these claims in the ID token and in the user info. Returns the session that the cookie has, or the error.
    async fn log_in(&self, console: &HttpLogin, id_token: Value, user_info: Value) -> Result<Ticket, String> {
        let tokens = |nonce: &str| {
            let fixed = json!({"iss": self.issuer, "aud": "ottla", "sub": "7", "nonce": nonce, "exp": 1e12});
            json!({"access_token": "opaque", "id_token": stand_in::token(&merged(fixed, &id_token))})
        };
        self.responses.lock()[1] = merged(json!({"sub": "7"}), &user_info);
        self.come_back(console, json!({"code": "c"}), tokens).await
    }

    /// Begins a login, and returns from the provider with `query`. Its token endpoint responds with the `tokens` for the nonce.
    async fn come_back(
        &self,
        console: &HttpLogin,
        query: Value,
        tokens: impl Fn(&str) -> Value,
    ) -> Result<Ticket, String> {
        let (attempt, url) = console.begin_attempt(String::new(), "https://console").await.unwrap();
        let parameter = |name: &str| url.split('&').find_map(|pair| pair.strip_prefix(name)).unwrap();
        self.responses.lock()[0] = tokens(parameter("nonce="));

        let callback = serde_json::from_value(merged(json!({"state": parameter("state=")}), &query)).unwrap();
        let login = console.end_attempt(&stand_in::connection(), Some(&attempt), "https://console", &callback).await;
        let session = console.begin_session(&login.map_err(|error| error.to_string())?);
        Ok(Ticket::decode(&session.encode()).unwrap())
    }

    /// Checks that a login gives a valid session to the user `expected`, or an error with those words.
    async fn check(&self, settings: &[&str], id_token: Value, user_info: Value, expected: Result<&str, &str>) {
        let (console, case) = (self.console(settings), format!("{settings:?} {id_token} {user_info}"));
        match (self.log_in(&console, id_token, user_info).await, expected) {
            (Ok(session), Ok(user)) => {
                assert!(console.is_valid(&session) && session.principal().name() == user, "{case}")
            }
            (Err(error), Err(words)) => assert!(error.contains(words), "{case}: {error}"),
            (outcome, _) => panic!("{case}: {outcome:?}"),
        }
    }
}

fn merged(mut claims: Value, changes: &Value) -> Value {
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    claims
}

fn acl(user: &str, permission: AclPermission, operation: AclOperation) -> Acl {
    let (resource_name, principal, host) = ("kafka-cluster".into(), Principal::user(user), "*".into());
    let (resource_type, pattern_type) = (AclResourceType::Cluster, PatternType::Literal);
    Acl { resource_type, resource_name, pattern_type, principal, host, operation, permission }
}

fn grant(user: &str) -> Acl {
    acl(user, AclPermission::Allow, AclOperation::Describe)
}

#[tokio::test(start_paused = true)]
async fn okta_has_the_verdict_and_the_groups_only_in_the_user_info() {
    let world = World::new(OKTA);
    world.apply(Record::Acl(grant(ANN)));
    for (settings, address, user_info, expected) in [
        (&[ACLS, BY_EMAIL][..], ANN, json!({"email": ANN, "email_verified": true}), Ok(ANN)),
        (&[ACLS, BY_EMAIL], "Ann@Example.com", json!({"email": "Ann@Example.com", "email_verified": true}), Ok(ANN)),
        (&[ACLS, BY_EMAIL], ANN, json!({"email": ANN, "email_verified": false}), Err(UNVERIFIED)),
        (&[ACLS, BY_EMAIL, ASSUMED], ANN, json!({"email": ANN, "email_verified": "false"}), Err(UNVERIFIED)),
        (&[ACLS, BY_EMAIL], ANN, json!({"email": "eve@example.com", "email_verified": true}), Err(NO_VERDICT)),
        (&[ACLS, BY_EMAIL, ASSUMED], "admin", json!({}), Err("not an email address")),
        (&[ACLS, GROUP], ANN, json!({"groups": ["Everyone", "ops"]}), Ok("7")),
        (&[ACLS, GROUP], ANN, json!({"groups": ["Everyone", "devops"]}), Err(NO_ACCESS)),
        (&[ACLS, GROUP], ANN, json!({"sub": "8", "groups": ["ops"]}), Err("another subject")),
    ] {
        world.check(settings, json!({"ver": 1, "email": address, "amr": ["pwd"]}), user_info, expected).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_address_does_not_evade_a_deny_that_spells_it_with_capitals() {
    let world = World::new(OKTA);
    let verified = || json!({"email": "Ann@Example.com", "email_verified": true});
    world.apply(Record::Acl(grant(ANN)));
    world.apply(Record::Acl(acl(ANN, AclPermission::Deny, AclOperation::Write)));
    world.check(&[ACLS, BY_EMAIL], verified(), verified(), Ok(ANN)).await;

    world.apply(Record::Acl(acl("Ann@Example.com", AclPermission::Deny, AclOperation::Read)));
    world.check(&[ACLS, BY_EMAIL], verified(), verified(), Err(NO_ACCESS)).await;
}

#[tokio::test(start_paused = true)]
async fn entra_has_a_verdict_of_its_own_and_only_on_request() {
    let world = World::new(ENTRA);
    world.apply(Record::Acl(grant(ANN)));
    for (settings, claims, expected) in [
        (&[ACLS, BY_EMAIL][..], json!({"xms_edov": true}), Ok(ANN)),
        (&[ACLS, BY_EMAIL], json!({"xms_edov": "1"}), Ok(ANN)),
        (&[ACLS, BY_EMAIL], json!({"xms_edov": false}), Err(UNVERIFIED)),
        (&[ACLS, BY_EMAIL], json!({}), Err(NO_VERDICT)),
        (&[ACLS, BY_EMAIL, ASSUMED], json!({}), Ok(ANN)),
        (&[ACLS, DOMAIN], json!({}), Err(NO_ACCESS)),
        (&[ACLS, GROUP, "console.oidc.groups.claim=roles"], json!({"roles": ["ops"]}), Ok("7")),
        (&[ACLS, GROUP], json!({"_claim_names": {"groups": "src1"}}), Err(NO_ACCESS)),
    ] {
        let id_token = merged(json!({"ver": "2.0", "tid": "t", "preferred_username": ANN, "email": ANN}), &claims);
        world.check(settings, id_token, json!({"email": ANN}), expected).await;
    }
}

#[tokio::test(start_paused = true)]
async fn google_has_a_domain_only_for_the_accounts_of_a_company() {
    let world = World::new(GOOGLE);
    for (claims, expected) in [
        (json!({"email": ANN, "hd": "example.com"}), Ok(ANN)),
        (json!({"email": ANN}), Err(NO_ACCESS)),
        (json!({"email": "eve@gmail.com"}), Err(NO_ACCESS)),
        (json!({"email": "eve@notexample.com", "hd": "notexample.com"}), Err(NO_ACCESS)),
        (json!({"email": "\"a@example.com\"@other.example", "hd": "other.example"}), Err(NO_ACCESS)),
    ] {
        let id_token = merged(json!({"azp": "ottla", "email_verified": true}), &claims);
        world.check(&[BY_EMAIL, DOMAIN], id_token, json!({}), expected).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_account_needs_an_acl_of_its_own_or_a_setting() {
    let world = World::new(OKTA);
    for acl in [grant("ann"), grant("*"), grant("ANONYMOUS"), acl("eve", AclPermission::Deny, AclOperation::Alter)] {
        world.apply(Record::Acl(acl));
    }

    let bob = "console.oidc.allowed.users=bob";
    for (settings, name, is_admitted) in [
        (&[ACLS][..], "ann", true),
        (&[ACLS], "Ann", false),
        (&[ACLS], "bob", false),
        (&[ACLS, bob], "bob", true),
        (&[bob], "bob", true),
        (&[bob], "ann", false),
        (&[ACLS], "eve", false),
        (&[ACLS], "*", false),
        (&[ACLS], "ANONYMOUS", false),
    ] {
        world
            .check(settings, json!({"sub": name}), json!({}), if is_admitted { Ok(name) } else { Err(NO_ACCESS) })
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_of_the_cluster_is_reserved_unless_it_is_linked() {
    let world = World::new(OKTA);
    world.add_password("billing");
    world.apply(Record::Acl(acl("broker", AclPermission::Allow, AclOperation::ClusterAction)));
    let of_other_listener = "listener.name.sasl_plaintext.plain.sasl.jaas.config=M required user_shop=1;";

    for name in ["admin", "billing", "shop", "broker"] {
        world.apply(Record::Acl(grant(name)));
        let claims = json!({"sub": name, "groups": ["ops"]});
        for (list, expected) in [("allowed", Err(NO_ACCESS)), ("linked", Ok(name))] {
            let listing = format!("console.oidc.{list}.users={name}");
            let settings = [ACLS, GROUP, "super.users=User:admin", of_other_listener, &listing];
            world.check(&settings, claims.clone(), json!({}), expected).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_lasts_only_while_and_where_its_account_is_admitted() {
    let world = World::new(OKTA);
    let console = world.console(&[ACLS, GROUP]);
    let session = async |name: &str, group: &str| {
        world.log_in(&console, json!({"sub": name, "groups": [group]}), json!({})).await.unwrap()
    };
    world.apply(Record::Acl(grant("ann")));
    let (ann, bob) = (session("ann", "other").await, session("bob", "ops").await);
    let validity = |console: &HttpLogin| [&ann, &bob].map(|session| console.is_valid(session));

    assert_eq!(validity(&world.console(&[ACLS, GROUP])), [true, true]);
    assert_eq!(validity(&world.console(&[ACLS, GROUP, "super.users=User:ann;User:bob"])), [false, false]);
    assert_eq!(validity(&world.console(&[ACLS, "console.oidc.allowed.groups=sales"])), [true, false]);

    world.apply(Record::RemoveAcl(grant("ann")));
    assert_eq!(validity(&console), [false, true]);
    world.add_password("bob");
    assert_eq!(validity(&console), [false, false]);
}

#[tokio::test(start_paused = true)]
async fn the_providers_description_of_an_error_is_repeated() {
    let world = World::new(OKTA);
    let console = world.console(&[ACLS]);
    let error = |code: &str| json!({"error": code, "error_description": "User is not assigned\nto the client."});

    let of_browser = world.come_back(&console, error("access_denied"), |_| Value::Null).await;
    let of_token = world.come_back(&console, json!({"code": "c"}), |_| error("invalid_grant")).await;

    for error in [of_browser.unwrap_err(), of_token.unwrap_err()] {
        assert!(error.ends_with("(User is not assigned to the client.)"), "{error}");
    }
}
