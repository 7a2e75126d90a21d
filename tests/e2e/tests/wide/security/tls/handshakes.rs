//! The clients that a listener with TLS takes, those that it refuses, and its words in the log.

use std::process::{Command, Stdio};

use testkit::certificates::{Authority, Issued};
use testkit::{Client, Launcher, TlsClient, requests};

use super::{Node, free_address, kcat};

#[test]
fn missing_expired_unknown_and_borrowed_certificates_are_refused() {
    let node = Node::start(&["MUST", "MAY"], "ssl.client.auth=required\nlistener.name.may.ssl.client.auth=requested");
    let (authority, other) = (&node.authority, Authority::new());
    let (good, expired, unknown) = (authority.issue("ann"), authority.issue_for("old", &[], -1), other.issue("ann"));
    let borrowed = Issued { key: unknown.key.clone(), ..good.clone() };
    for tls in [TlsClient::new, TlsClient::of_tls_1_2] {
        let served = |own| ["MUST", "MAY"].map(|listener| node.connect(listener, &tls(authority, own)).is_ok());
        assert_eq!(served(Some(&good)), [true, true]);
        assert_eq!(served(None), [false, true]);
        for own in [&expired, &unknown, &borrowed] {
            assert_eq!(served(Some(own)), [false, false], "{own:?}");
        }
    }
    for reason in
        ["it presented no certificate", "its certificate has expired", "its certificate is not signed by a trusted CA"]
    {
        node.broker.wait_for_log(reason);
    }
    assert_eq!(node.metric(r#"ottla_tls_handshakes_total{listener="MUST",outcome="accepted"}"#), 2.0);
}

#[test]
fn only_enabled_versions_and_suites_are_spoken() {
    let settings = "ssl.enabled.protocols=TLSv1.3,TLSv1.2,TLSv1.1
        listener.name.new.ssl.enabled.protocols=TLSv1.3
        listener.name.new.ssl.cipher.suites=TLS_RSA_WITH_RC4_128_SHA,TLS_AES_128_GCM_SHA256";
    let node = Node::start(&["ANY", "NEW"], settings);
    let connects = |listener: &str, options: &str| {
        let mut openssl = Command::new("openssl");
        openssl.args(["s_client", "-connect", &node.addresses[listener].to_string()]).args(options.split(' '));
        openssl.stdin(Stdio::null()).output().expect("openssl runs").status.success()
    };
    assert!(!connects("ANY", "-tls1_1 -cipher DEFAULT@SECLEVEL=0"));
    node.broker.wait_for_log("at listener ANY, it supports no TLS version that is enabled here");
    assert!(connects("ANY", "-tls1_2") && connects("ANY", "-tls1_3") && connects("NEW", "-tls1_3"));
    assert!(!connects("NEW", "-tls1_2") && !connects("NEW", "-ciphersuites TLS_AES_256_GCM_SHA384"));
    node.broker.wait_for_log("at listener NEW, it has no cipher suite");
}

#[test]
fn a_client_that_offers_p384_gets_a_cheaper_key_exchange() {
    let node = Node::start(&["SSL"], "");
    let mut openssl = Command::new("openssl");
    openssl.args(["s_client", "-connect", &node.addresses["SSL"].to_string(), "-groups", "P-384:X25519"]);
    let output = openssl.stdin(Stdio::null()).output().expect("openssl runs");
    let words = String::from_utf8_lossy(&output.stdout);
    assert!(words.contains("X25519, 253 bits"), "{words}");
}

#[test]
fn the_log_names_a_client_at_the_wrong_port() {
    let node = Node::start(&["SSL"], "");
    assert!(Client::connect(node.addresses["SSL"]).unwrap().api_versions().is_err());
    node.broker.wait_for_log("at listener SSL, it does not use TLS");
    assert!(Client::over_tls(node.broker.address(), &TlsClient::new(&node.authority, None)).is_err());
    node.broker.wait_for_log("TLS handshake on a listener without TLS");
}

#[test]
fn the_mapped_name_has_the_rights() {
    let settings = "ssl.client.auth=requested
        ssl.principal.mapping.rules=RULE:^CN=team-(.*)$/$1/L
        authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
        super.users=User:ann";
    let node = Node::start(&["SSL"], settings);
    let may_create = |name: Option<&str>| {
        let own = name.map(|name| node.authority.issue(name));
        let mut client = node.connect("SSL", &TlsClient::new(&node.authority, own.as_ref())).ok()?;
        let response = client.call(requests::CREATE_TOPICS_VERSION, &requests::create_topic("t", 1, &[]));
        Some(response.unwrap().topics[0].error_code == 0)
    };
    let outcomes = [None, Some("team-Bob"), Some("ann"), Some("team-Ann")].map(may_create);
    assert_eq!(outcomes, [Some(false), Some(false), None, Some(true)]);
    node.broker.wait_for_log("none of ssl.principal.mapping.rules fits its certificate, CN=ann");
}

#[test]
fn a_client_is_sent_to_the_name_that_it_has_asked_for() {
    let node = Node::start(&["SSL"], "");
    let address = format!("localhost:{}", node.addresses["SSL"].port());
    let listing = kcat(&address, &node.authority.path()).run_text(&["-L"], b"").unwrap();
    assert!(listing.contains(&format!("broker 1 at {address}")), "{listing}");
}

#[test]
fn only_a_listener_that_is_needed_stops_a_start_for_its_key() {
    let start = |second: &str| {
        let plain = free_address();
        Launcher::default()
            .listen_at(plain)
            .setting("listeners", format!("PLAINTEXT://{plain},{second}://{}", free_address()))
            .settings(["listener.security.protocol.map=CONTROLLER:SSL", "ssl.keystore.location=gone.jks"])
            .start()
    };
    let fault = "ssl.keystore.location=gone.jks: No such file";
    let refused = start("SSL").unwrap_err().to_string();
    assert!(refused.contains(&format!("TLS of listener SSL: {fault}")), "{refused}");
    start("CONTROLLER").unwrap().wait_for_log(fault);
}
