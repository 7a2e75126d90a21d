//! Wrong passwords and tokens, and what clients and operators are told of them.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use ottla_protocol::messages::{
    ApiVersionsRequest, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use serde_json::{Value, json};
use testkit::{Client, Launcher, OttlaCli, ProcessUsage, TlsClient, free_port, wait};

use super::support::{PASSWORD, Site, Way, local, metric};

fn begin(address: SocketAddr, mechanism: &'static str) -> Result<Client> {
    let mut client = Client::connect(address)?;
    assert_eq!(client.call(1, &SaslHandshakeRequest::default().with_mechanism(mechanism.into()))?.error_code, 0);
    Ok(client)
}

fn send(client: &mut Client, message: String) -> Result<SaslAuthenticateResponse> {
    client.call(2, &SaslAuthenticateRequest::default().with_auth_bytes(message.into()))
}

fn show(site: &Site, token: &str) -> Result<(Client, SaslAuthenticateResponse)> {
    let mut client = begin(site.bare, "OAUTHBEARER")?;
    let response = send(&mut client, format!("n,,\x01auth=Bearer {token}\x01\x01"))?;
    Ok((client, response))
}

#[test]
fn new_keys_of_each_algorithm_are_fetched_when_a_token_names_them() -> Result<()> {
    let site = Site::start()?;
    assert_eq!(show(&site, &site.provider.token(&json!({}))?)?.1.error_code, 0);
    let of_rsa = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"].map(|alg| (alg, "second"));
    let all = of_rsa.into_iter().chain(["ES256", "ES384", "EdDSA"].map(|alg| (alg, alg)));
    let tokens = all.map(|(alg, kid)| site.provider.token(&json!({"header": {"alg": alg, "kid": kid}})));
    for token in tokens.collect::<Result<Vec<_>>>()? {
        assert_eq!(show(&site, &token)?.1.error_code, 0, "{token}");
    }
    Ok(())
}

#[test]
fn a_token_that_is_wrong_is_refused_with_the_reason() -> Result<()> {
    let site = Site::start()?;
    let token = |changes: Value| site.provider.token(&changes);
    let unsigned = |token: String| token.trim_end_matches(|c| c != '.').to_owned();
    let valid = token(json!({}))?;
    let signature = valid.rsplit('.').next().unwrap();
    for (token, reason) in [
        (unsigned(token(json!({"header": {"alg": "none"}}))?), "not a signed JWT"),
        (token(json!({"header": {"crit": ["x"]}}))?, "not a signed JWT"),
        (token(json!({"header": {"alg": "HS256"}}))?, "has not signed"),
        (unsigned(token(json!({"claims": {"sub": "admin"}}))?) + signature, "has not signed"),
        (token(json!({"claims": {"exp": 1}}))?, "has expired"),
        (token(json!({"claims": {"iss": "other"}}))?, "expected.issuer"),
        (token(json!({"claims": {"aud": "other"}}))?, "expected.audience"),
        (token(json!({"claims": {"scope": "other"}}))?, "expected.scope"),
    ] {
        let (mut client, response) = show(&site, &token)?;
        assert!(response.error_message.as_ref().is_some_and(|it| it.contains(reason)), "{reason}: {response:?}");
        assert!(client.api_versions().is_err() && !site.broker.stderr().contains(&token));
    }
    Ok(())
}

#[test]
fn a_long_token_fits_into_the_64_kib_of_a_stranger() -> Result<()> {
    const STRANGERS: u64 = 200;
    for (has_tls, frame_bytes) in [(true, 24 * 1024 - 4), (false, 48 * 1024 - 4)] {
        let site = Site::start()?;
        let tls = TlsClient::new(&site.provider.authority, None);
        let connect = || if has_tls { Client::over_tls(site.tls, &tls) } else { Client::connect(site.bare) };
        let log_in = |token_bytes: usize| {
            let token = site.provider.token(&json!({"claims": {"groups": "g".repeat(token_bytes / 4 * 3)}}))?;
            let mut client = connect()?;
            client.call(1, &SaslHandshakeRequest::default().with_mechanism("OAUTHBEARER".into()))?;
            send(&mut client, format!("n,,\x01auth=Bearer {token}\x01\x01")).map(|response| response.error_code)
        };
        assert_eq!([log_in(frame_bytes - 1024).ok(), log_in(frame_bytes).ok()], [Some(0), None]);

        let memory = || ProcessUsage::of(site.broker.pid()).expect("the node runs").anonymous_bytes;
        let received = || metric(&site.broker, "ottla_network_received_bytes_total");
        let all_but_a_byte = [&(frame_bytes as u32).to_be_bytes()[..], &[0, 36], &vec![0; frame_bytes - 3]].concat();
        let (expected, before) = (received() + STRANGERS * all_but_a_byte.len() as u64, memory());
        let stall = |_| connect().and_then(|mut stranger| stranger.send_bytes(&all_but_a_byte).map(|()| stranger));
        let _strangers = (0..STRANGERS).map(stall).collect::<Result<Vec<_>>>()?;
        wait::until("the node to read", || (received() >= expected).then_some(()));
        let each = memory().saturating_sub(before) / STRANGERS;
        println!("{each} bytes for a stranger with a frame of {frame_bytes}");
        assert!(each <= 64 << 10);
    }
    Ok(())
}

#[test]
fn a_login_without_api_versions_counts_for_the_rate_of_connections() -> Result<()> {
    let [open, address, quorum] = [free_port()?, free_port()?, free_port()?].map(local);
    let broker = Launcher::default()
        .listen_at(open)
        .setting("listeners", format!("PLAINTEXT://{open},SASL_PLAINTEXT://{address},CONTROLLER://{quorum}"))
        .settings(["inter.broker.listener.name=SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN"])
        .settings(["listener.name.sasl_plaintext.max.connection.creation.rate=1", "quota.window.num=1"])
        .start()?;
    let mut storm = Vec::new();
    wait::until("a storm of clients to be refused", || {
        storm.push(Client::connect(address).expect("the node listens"));
        storm.last_mut()?.send(0, &ApiVersionsRequest::default()).ok()?;
        broker.stderr().contains("the connection rate exceeds").then_some(())
    });
    // Nodes begin in this way too, so the first are not held up by the storm.
    let begun = (0..50).take_while(|_| begin(address, "PLAIN").is_ok()).count();
    assert!((2..50).contains(&begun), "{begun}");
    Ok(())
}

#[test]
fn idle_for_ten_seconds_a_token_that_expires_in_the_middle_ends_its_connection() -> Result<()> {
    let site = Site::start()?;
    let end = SystemTime::now() + Duration::from_secs(10);
    let token = site.provider.token(&json!({"claims": {"exp": end.duration_since(UNIX_EPOCH)?.as_secs_f64()}}))?;
    let (mut client, response) = show(&site, &token)?;
    assert!((1..=10_000).contains(&response.session_lifetime_ms), "{response:?}");
    wait::until("the end of the connection", || client.api_versions().err());
    assert!(SystemTime::now() + Duration::from_millis(10) >= end, "it is served until then");
    assert_eq!(metric(&site.broker, "ottla_sasl_expired_sessions_total"), 1);
    Ok(())
}

#[test]
fn an_unknown_user_and_a_wrong_password_take_the_same_time() -> Result<()> {
    const CLOSE: Duration = Duration::from_millis(5);
    let site = Site::start()?;
    let attempt = |mechanism, user| {
        let (mut client, began) = (begin(site.bare, mechanism)?, wait::now());
        let mut message = format!("\0{user}\0wrong");
        if mechanism != "PLAIN" {
            let challenge = send(&mut client, format!("n,,n={user},r=x"))?.auth_bytes;
            message =
                format!("c=biws,{},p={}=", str::from_utf8(&challenge)?.split(',').next().unwrap(), "A".repeat(43));
        }
        anyhow::Ok((send(&mut client, message)?, began.elapsed()))
    };
    for mechanism in ["PLAIN", "SCRAM-SHA-256"] {
        // The shortest of many times is the one that other processes have not disturbed.
        let (mut known, mut unknown) = (Duration::MAX, Duration::MAX);
        let (mut attempts, began) = (0, wait::now());
        while attempts < 15 || (known.abs_diff(unknown) >= CLOSE && began.elapsed() < wait::TIMEOUT) {
            let (of_known, of_unknown) = (attempt(mechanism, "alice")?, attempt(mechanism, "alicia")?);
            assert_eq!(of_known.0, of_unknown.0);
            (known, unknown, attempts) = (known.min(of_known.1), unknown.min(of_unknown.1), attempts + 1);
        }
        println!("{mechanism}: {known:?} for a wrong password, {unknown:?} for an unknown user");
        assert!(known.min(unknown) >= Duration::from_millis(100) && known.abs_diff(unknown) < CLOSE);
    }
    Ok(())
}

#[test]
fn the_salt_of_an_unknown_user_outlasts_a_restart_like_a_real_one() -> Result<()> {
    let mut site = Site::start()?;
    let salt = || {
        let challenge = send(&mut begin(site.bare, "SCRAM-SHA-512")?, "n,,n=nobody,r=x".to_owned())?.auth_bytes;
        anyhow::Ok(str::from_utf8(&challenge)?.split_once(",s=").unwrap().1.to_owned())
    };
    let before = salt()?;
    site.broker.stop()?;
    site.broker.start()?;
    assert_eq!(salt()?, before);
    Ok(())
}

#[test]
fn ottla_says_what_is_wrong_with_a_login() -> Result<()> {
    let site = Site::start()?;
    for (address, mechanism, line, words) in [
        (site.bare, "PLAIN", "sasl.password=hunter2", "Invalid username or password"),
        (site.tls, "SCRAM-SHA-512", "sasl.password=hunter2", "invalid credentials"),
        (site.bare, "OAUTHBEARER", "sasl.oauthbearer.client.secret=hunter2", "401 Unauthorized"),
        (site.bare, "PLAIN", "sasl.password=", "set sasl.username and sasl.password"),
        (site.bare, "GSSAPI", "", "set sasl.mechanism to PLAIN, "),
        (site.broker.address(), "PLAIN", "", "the listener has no SASL"),
        (site.tls, "PLAIN", "security.protocol=SASL_PLAINTEXT", "use SASL_SSL"),
    ] {
        let properties = [site.librdkafka(Way { address, mechanism }), vec![line.to_owned()]].concat();
        let file = site.provider.write("client", &properties)?;
        let said = OttlaCli::new(address.to_string()).refusal(&["topic", "list", "--command-config", &file], b"")?;
        assert!(said.contains(words), "{said}");
        let all = said + &site.broker.stderr();
        assert!(!all.contains("hunter2") && !all.contains(PASSWORD), "{all}");
    }
    assert_eq!(metric(&site.broker, "ottla_sasl_failures_total"), 2, "a wrong password is tried once");
    Ok(())
}
