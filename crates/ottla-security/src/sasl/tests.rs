//! Whole conversations over the simulated network, in paused time.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine as _};
use bytes::Bytes;
use ottla_base::testing::{HandClock, InlineWorkers};
use ottla_base::{Offset, Principal, SeededEntropy, Timestamp};
use ottla_metadata::{DelegationToken, Image, Record, ScramMechanism};
use ottla_metadata::{RemoveDelegationTokenRecord, UserScramCredentialRecord};
use ottla_net::transport::{SimNetwork, SimOptions, Stream, Transport};
use ottla_net::{Acceptor, Client, ConnectionInfo, Frame, RequestMemory, Service, ServiceOutcome, TaskScope, timer};
use ottla_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest};
use ottla_protocol::{ApiKey, ErrorCode};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{Error, Event, Login, Seams, Server};
use crate::audit::Audit;
use crate::credentials::{SaltedPassword, TokenKey, fingerprint, random_salt, token_credentials};

const SCRAM: &str = "SCRAM-SHA-256";
const MINUTE: Duration = Duration::from_secs(60);
const OAUTH: [&str; 3] = [
    "sasl.enabled.mechanisms=OAUTHBEARER",
    "sasl.oauthbearer.allow.unverified.issuer=true",
    "sasl.oauthbearer.allow.unverified.audience=true",
];
const LIST: &str = "listener.name.sasl_plaintext.plain.sasl.jaas.config=M required user_a=1 user_b=2;";

/// Answers any request with the client's name.
struct WhoAmI;

impl Service for WhoAmI {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let name = connection.session.principal().name();
        ServiceOutcome::Done(Bytes::from([&frame.bytes[4..8], name.as_bytes()].concat()).into())
    }
}

/// A listener with PLAIN and SCRAM, and metadata with the user alice.
struct World {
    server: Server,
    address: SocketAddr,
    seams: Seams,
    clock: Arc<HandClock>,
    images: watch::Sender<Arc<Image>>,
    scope: TaskScope,
}

impl World {
    fn new(settings: &[&str]) -> Result<World, Error> {
        let own = ["listeners=SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256"];
        let settings: Vec<_> = own.iter().chain(settings).map(ToString::to_string).collect();
        let loaded = ottla_settings::load(None, &settings).unwrap();
        let (entropy, clock) = (Arc::new(SeededEntropy::new(1)), Arc::new(HandClock::default()));
        let address = SocketAddr::from(([10, 0, 0, 1], 9092));
        let transport = SimNetwork::new(SimOptions::default(), entropy.clone()).host("node", address.ip());
        let (listener, scope) =
            (transport.bind(address).unwrap(), TaskScope::new("node", Handle::current(), entropy.clone()));
        let seams =
            Seams { clock: clock.clone(), entropy, workers: Arc::new(InlineWorkers), transport: Arc::new(transport) };
        let server = Server::new(&loaded.broker, &loaded.layers, seams.clone(), Audit::default());
        server.check("SASL_PLAINTEXT")?;
        let images = watch::Sender::new(Arc::new(Image::empty()));
        let pre_auth = Some(ottla_net::PreAuthLimits::BEFORE_AUTHENTICATION);
        let (service, limits) =
            (server.guard(Arc::new(WhoAmI), images.subscribe()), ottla_net::Limits { pre_auth, ..Default::default() });
        let acceptor = Acceptor::new(service, limits, RequestMemory::new(1 << 20), Arc::new([Handle::current()]));
        acceptor.serve("SASL_PLAINTEXT", listener, &scope);
        let world = World { server, address, seams, clock, images, scope };
        world.set_alice(Some("right"));
        Ok(world)
    }

    fn apply(&self, record: Record) {
        self.images.send_modify(|image| *image = Arc::new(image.apply(&[record], Offset(image.metadata_offset.0 + 1))));
    }

    fn set_alice(&self, password: Option<&str>) {
        let (mechanism, salt) = (ScramMechanism::Sha256, random_salt(&*self.seams.entropy));
        let credential = password.map(|password| SaltedPassword::new(mechanism, password, salt, 5000).credential());
        self.apply(Record::UserScramCredential(UserScramCredentialRecord {
            name: "alice".into(),
            mechanism,
            credential,
        }));
    }

    /// Gives bob a delegation token, and returns its id and HMAC as options of JAAS.
    fn set_token(&self, expires_at: i64) -> String {
        let hmac = TokenKey::new("key").unwrap().hmac("t");
        self.apply(Record::DelegationToken(Arc::new(DelegationToken {
            token_id: "t".to_owned(),
            owner: Principal::user("bob"),
            requester: Principal::user("alice"),
            renewers: Vec::new(),
            issued_at: Timestamp(0),
            expires_at: Timestamp(expires_at),
            expires_at_max: Timestamp(i64::MAX),
            fingerprint: fingerprint(&hmac),
            credentials: token_credentials(&hmac, &*self.seams.entropy),
        })));
        format!("username=t password={:?}", BASE64_STANDARD.encode(hmac))
    }

    async fn stream(&self) -> Box<dyn Stream> {
        self.seams.transport.connect(&self.address.into()).await.unwrap()
    }

    async fn stranger(&self) -> Client {
        Client::over(self.stream().await, Default::default(), &self.scope)
    }

    async fn log_in(&self, mechanism: &str, options: &str) -> io::Result<Client> {
        let properties = [("sasl.mechanism", mechanism), ("sasl.jaas.config", &format!("M required {options};"))];
        let login = Login::of_client(&properties.into_iter().collect(), self.seams.clone()).unwrap();
        Ok(Client::over(login.authenticate(self.stream().await).await?, Default::default(), &self.scope))
    }

    async fn admits(&self, mechanism: &str, user: &str, password: &str) -> bool {
        self.log_in(mechanism, &format!("username={user} password={password}")).await.is_ok()
    }

    fn count(&self, event: Event) -> u64 {
        self.server.metrics().filter(|figure| figure.event == event).map(|figure| figure.count).sum()
    }
}

/// The name under which `client` is served; `None` if it is not.
async fn name(client: &Client) -> Option<Bytes> {
    client.call_raw(ApiKey::Metadata.code(), 0, &[], MINUTE).await.ok()
}

async fn handshake(client: &Client, mechanism: &'static str) -> i16 {
    client.call(1, &SaslHandshakeRequest::default().with_mechanism(mechanism.into()), MINUTE).await.unwrap().error_code
}

async fn begin(client: &Client, mechanism: &'static str, message: &str) -> SaslAuthenticateResponse {
    assert_eq!(handshake(client, mechanism).await, 0);
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.to_owned().into());
    client.call(2, &request, MINUTE).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn nothing_but_api_versions_is_served_before_the_last_step() {
    let world = World::new(&[]).unwrap();
    for key in (-20..100).chain([i16::MAX]) {
        let (silent, halfway) = (world.stranger().await, world.stranger().await);
        begin(&halfway, SCRAM, "n,,n=alice,r=x").await;
        for client in [silent, halfway] {
            assert_eq!(client.call_raw(key, 0, &[], MINUTE).await.is_ok(), key == ApiKey::ApiVersions.code(), "{key}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_handshake_ends_the_connection() {
    let world = World::new(&[]).unwrap();
    let (one, other) = (world.stranger().await, world.stranger().await);
    assert_eq!(handshake(&one, "GSSAPI").await, ErrorCode::UnsupportedSaslMechanism.code());
    assert_eq!(
        [handshake(&other, SCRAM).await, handshake(&other, SCRAM).await],
        [0, ErrorCode::IllegalSaslState.code()]
    );
    timer::sleep(Duration::from_secs(1)).await;
    assert!(one.is_closed() && other.is_closed());
}

#[tokio::test(start_paused = true)]
async fn requests_that_are_sent_behind_a_bare_message_share_its_fate() {
    let world = World::new(&[LIST]).unwrap();
    for (message, is_right) in [(b"\0a\x001", true), (b"\0a\x002", false)] {
        let handshake = b"\0\x11\0\0\0\0\0\0\xff\xff\0\x05PLAIN";
        let frames = [&handshake[..], message, b"\0\x03\0\0name"].map(|it| [&[0, 0, 0, it.len() as u8], it].concat());
        let (mut stream, mut received) = (world.stream().await, Vec::new());
        stream.write_all(&frames.concat()).await.unwrap();
        let _ = stream.read_to_end(&mut received).await;
        let last = if is_right { b"\0\0\0\0\0\0\0\x05namea" } else { SCRAM.as_bytes() };
        assert!(received.ends_with(last), "{received:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_user_of_the_metadata_is_admitted_until_it_is_deleted() {
    for mechanism in ["PLAIN", SCRAM] {
        let world = World::new(&[]).unwrap();
        let client = world.log_in(mechanism, "username=alice password=right").await.unwrap();
        assert_eq!(name(&client).await.unwrap(), "alice");
        assert!(!world.admits(mechanism, "alice", "wrong").await && !world.admits(mechanism, "bob", "right").await);
        world.set_alice(Some("new"));
        assert_eq!(name(&client).await.unwrap(), "alice", "a new password ends no connection");
        world.set_alice(None);
        assert!(!world.admits(mechanism, "alice", "new").await);
        assert_eq!((name(&client).await, world.count(Event::Expired)), (None, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_listed_user_outlasts_its_namesake_in_the_metadata() {
    let line = "sasl.jaas.config=PlainLoginModule required user_alice=own; ScramLoginModule required user_alice=own;";
    for mechanism in ["PLAIN", SCRAM] {
        let world = World::new(&[line]).unwrap();
        let client = world.log_in(mechanism, "username=alice password=own").await.unwrap();
        world.set_alice(None);
        assert_eq!(name(&client).await.unwrap(), "alice");
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_wins_over_a_line_without_a_mechanism_and_not_over_one_with_it() {
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(b"KafkaServer { PlainLoginModule required user_a=file; };").unwrap();
    let path = format!("java.security.auth.login.config={}", file.path().display());
    let shared = "sasl.jaas.config=PlainLoginModule required user_a=line; ScramLoginModule required user_a=line;";
    let world = World::new(&[&path, shared]).unwrap();
    assert!(world.admits("PLAIN", "a", "file").await && world.admits(SCRAM, "a", "line").await);
    assert!(World::new(&[&path, LIST]).unwrap().admits("PLAIN", "a", "1").await);
}

#[tokio::test(start_paused = true)]
async fn a_list_holds_for_its_mechanism_and_closes_plain_to_others() {
    let world = World::new(&[LIST, "sasl.jaas.config=ScramLoginModule required user_alice=own;"]).unwrap();
    assert!(world.admits("PLAIN", "a", "1").await && world.admits(SCRAM, "alice", "own").await);
    for (mechanism, user, password) in
        [("PLAIN", "a", "2"), (SCRAM, "a", "1"), ("PLAIN", "alice", "right"), (SCRAM, "alice", "right")]
    {
        assert!(!world.admits(mechanism, user, password).await, "{mechanism} {user}");
    }
    assert_ne!(begin(&world.stranger().await, "PLAIN", "b\0a\x001").await.error_code, 0, "nobody acts for another");
}

#[tokio::test(start_paused = true)]
async fn a_nodes_own_login_counts_only_where_nodes_use_it() {
    let jaas = "sasl.jaas.config=ScramLoginModule required username=node password=own;";
    let used = "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256";
    let elsewhere = "listeners=SASL_PLAINTEXT://:9092,PLAINTEXT://:9094";
    for (settings, counts) in [(&[jaas, used][..], true), (&[jaas], false), (&[jaas, used, elsewhere], false)] {
        assert_eq!(World::new(settings).unwrap().admits(SCRAM, "node", "own").await, counts);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_user_has_a_salt_of_its_own_that_looks_real_and_stays() {
    let world = World::new(&[]).unwrap();
    let salt = async |message: &str| {
        let challenge = begin(&world.stranger().await, SCRAM, message).await.auth_bytes;
        str::from_utf8(&challenge).unwrap().split_once(',').unwrap().1.to_owned()
    };
    let unknown = salt("n,,n=bob,r=x").await;
    assert_eq!(unknown, salt("n,,n=bob,r=y").await);
    assert_ne!(unknown, salt("n,,n=eve,r=x").await);
    assert!(unknown.ends_with(",i=5000") && unknown.len() == salt("n,,n=alice,r=x").await.len());
}

#[tokio::test(start_paused = true)]
async fn a_session_ends_unless_the_same_user_authenticates_again() {
    let world = World::new(&[LIST, "listener.name.sasl_plaintext.plain.connections.max.reauth.ms=60000"]).unwrap();
    for (again, is_served) in
        [(Some("\0a\x001"), true), (Some("\0a\x002"), false), (Some("\0b\x002"), false), (None, false)]
    {
        let client = world.stranger().await;
        assert_eq!(begin(&client, "PLAIN", "\0a\x001").await.session_lifetime_ms, 60_000);
        timer::sleep(MINUTE).await;
        if let Some(message) = again {
            begin(&client, "PLAIN", message).await;
        }
        assert_eq!(name(&client).await.is_some(), is_served);
    }
    assert_eq!([Event::Reauthenticated, Event::Failed, Event::Expired].map(|event| world.count(event)), [1, 2, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_login_renews_its_session_whether_it_is_busy_or_silent() {
    let world = World::new(&["connections.max.reauth.ms=10000"]).unwrap();
    let client = world.log_in(SCRAM, "username=alice password=right").await.unwrap();
    let ask = async |pause, times| {
        for _ in 0..times {
            timer::sleep(pause).await;
            assert_eq!(name(&client).await.unwrap(), "alice");
        }
    };
    tokio::join!(ask(Duration::from_millis(10), 3000), ask(Duration::from_millis(7), 3000), ask(MINUTE, 5));
    world.set_alice(None);
    timer::sleep(MINUTE).await;
    assert_eq!((name(&client).await, world.count(Event::Expired)), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn a_delegation_token_stands_for_its_owner_until_it_expires() {
    let world = World::new(&["delegation.token.secret.key=key"]).unwrap();
    let token = world.set_token(59_000);
    assert!(world.log_in(SCRAM, &token).await.is_err());
    assert!(world.log_in(SCRAM, "username=alice password=right tokenauth=true").await.is_err());
    let client = world.log_in(SCRAM, &format!("{token} tokenauth=true")).await.unwrap();
    assert_eq!(name(&client).await.unwrap(), "bob");
    world.clock.advance(MINUTE);
    timer::sleep(MINUTE).await;
    assert_eq!(name(&client).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_delegation_token_that_is_ended_early_ends_its_connections() {
    let world = World::new(&["delegation.token.secret.key=key"]).unwrap();
    let token = format!("{} tokenauth=true", world.set_token(60_000));
    let client = world.log_in(SCRAM, &token).await.unwrap();
    world.set_token(90_000);
    assert_eq!(name(&client).await.unwrap(), "bob", "it is renewed");
    world.set_token(30_000);
    assert_eq!(name(&client).await, None);
    let client = world.log_in(SCRAM, &token).await.unwrap();
    world.apply(Record::RemoveDelegationToken(RemoveDelegationTokenRecord { token_id: "t".to_owned() }));
    assert_eq!(name(&client).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_new_key_with_the_old_id_is_fetched_after_a_refusal() {
    let encode = |bytes: &[u8]| BASE64_URL_SAFE_NO_PAD.encode(bytes);
    let [old, new] = [1, 2].map(|seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap());
    let file = NamedTempFile::new().unwrap();
    let publish = |key: &Ed25519KeyPair| {
        let key = json!({"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": encode(key.public_key().as_ref())});
        write!(file.reopen().unwrap(), "{}", json!({"keys": [key]})).unwrap();
    };
    publish(&old);
    let url = format!("sasl.oauthbearer.jwks.endpoint.url=file:{}", file.path().display());
    let world = World::new(&[&OAUTH[..], &[url.as_str()]].concat()).unwrap();
    world.server.follow_keys(&world.scope);
    timer::sleep(MINUTE).await;
    publish(&new);
    let signed = [encode(br#"{"alg":"EdDSA","kid":"k"}"#), encode(br#"{"sub":"a","exp":1e12}"#)].join(".");
    let message = format!("n,,\x01auth=Bearer {signed}.{}\x01\x01", encode(new.sign(signed.as_bytes()).as_ref()));
    for expected in [ErrorCode::SaslAuthenticationFailed, ErrorCode::None] {
        assert_eq!(begin(&world.stranger().await, "OAUTHBEARER", &message).await.error_code, expected.code());
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_is_left_to_try_again_while_the_providers_keys_are_missing() {
    let world = World::new(&[&OAUTH[..], &["sasl.oauthbearer.jwks.endpoint.url=http://node/keys"]].concat()).unwrap();
    world.server.follow_keys(&world.scope);
    let client = world.stranger().await;
    handshake(&client, "OAUTHBEARER").await;
    let message = format!("n,,\x01auth=Bearer {}.e30.AAAA\x01\x01", BASE64_STANDARD.encode(r#"{"alg":"RS256"}"#));
    let response = client.call(2, &SaslAuthenticateRequest::default().with_auth_bytes(message.into()), MINUTE).await;
    assert!(matches!(response, Err(ottla_net::CallError::Closed)), "{response:?}");
}

#[tokio::test(start_paused = true)]
async fn wrong_passwords_are_limited_at_a_controllers_listener_and_right_ones_are_not() {
    let of_controllers = [
        "listeners=PLAINTEXT://:9094,SASL_PLAINTEXT://:9092",
        "controller.listener.names=SASL_PLAINTEXT",
        "sasl.jaas.config=PlainLoginModule required user_a=1; ScramLoginModule required user_a=1;",
        "connection.failed.authentication.delay.ms=0",
    ];
    let world = World::new(&of_controllers).unwrap();
    let login = |mechanism: &str, password: &str| {
        let properties = [("sasl.mechanism", mechanism), ("sasl.username", "a"), ("sasl.password", password)];
        Login::of_client(&properties.into_iter().collect(), world.seams.clone()).unwrap()
    };
    // The numbers of admitted and of refused logins among 200 at once.
    let outcomes = async |login: Login| {
        let mut logins = JoinSet::new();
        for _ in 0..200 {
            let (login, connecting) = (login.clone(), world.seams.transport.connect(&world.address.into()));
            logins.spawn(async move { login.authenticate(connecting.await?).await.map(drop) });
        }
        let all = logins.join_all().await;
        let refused =
            all.iter().filter(|it| it.as_ref().is_err_and(|it| it.to_string().contains("Authentication failed")));
        (all.iter().flatten().count(), refused.count())
    };
    for mechanism in ["PLAIN", SCRAM] {
        assert_eq!(outcomes(login(mechanism, "1")).await, (200, 0), "{mechanism}");
        let (admitted, refused) = outcomes(login(mechanism, "2")).await;
        assert!(admitted == 0 && (100..120).contains(&refused), "{mechanism}: {refused}");
        timer::sleep(MINUTE).await;
    }
}

#[tokio::test]
async fn a_listener_admits_nobody_if_none_of_its_mechanisms_has_a_user() {
    let empty_password = "sasl.jaas.config=PlainLoginModule required user_a=\"\";";
    for (settings, has_alice, expected) in [
        (&[][..], false, true),
        (&[], true, false),
        (&[LIST], false, false),
        (&["sasl.enabled.mechanisms=PLAIN"], true, false),
        (&["sasl.enabled.mechanisms=PLAIN", empty_password], true, true),
        (&["sasl.enabled.mechanisms=SCRAM-SHA-512"], true, true),
    ] {
        let world = World::new(settings).unwrap();
        world.set_alice(has_alice.then_some("right"));
        assert_eq!(world.server.admits_nobody("SASL_PLAINTEXT", &world.images.borrow()), expected, "{settings:?}");
    }
}

#[tokio::test]
async fn settings_that_cannot_be_honoured_stop_the_start() {
    for (setting, words) in [
        ("sasl.enabled.mechanisms=PLAIN,GSSAPI", "GSSAPI is not supported"),
        ("sasl.enabled.mechanisms=OAUTHBEARER", "tokens must be signed"),
        ("sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512", "add it to sasl.enabled.mechanisms"),
        ("sasl.server.callback.handler.class=com.example.Ldap", "no JVM to load com.example.Ldap"),
        ("sasl.jaas.config=M required", "sasl.jaas.config: line 1, column 11"),
        ("sasl.jaas.config=PlainLoginModule required user_a=\"${A}\";", "unresolved placeholder"),
        ("java.security.auth.login.config=/no/such/file", "/no/such/file: No such file"),
    ] {
        let error = World::new(&[setting]).err().unwrap().to_string();
        assert!(error.starts_with("SASL of listener SASL_PLAINTEXT: ") && error.contains(words), "{error}");
        assert!(World::new(&[setting, "listeners=PLAINTEXT://:9092"]).is_ok(), "no listener uses it");
    }
}
