//! Handshakes and traffic between [`ListenerTls`] and [`Connector`]. Other implementations of TLS meet them in `tests/e2e`.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ottla_base::{SystemClock, ThreadWorkers};
use ottla_net::transport::{self, Stream, TcpTransport, Transport};
use ottla_net::{ConnectionId, ConnectionInfo, Handshake};
use ottla_settings::{Layers, Properties};
use proptest::prelude::*;
use rcgen::KeyUsagePurpose::{self, DigitalSignature, KeyCertSign, KeyEncipherment};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType};
use rcgen::{ExtendedKeyUsagePurpose, IsCa, KeyPair};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::store::{Passwords, Store};
use super::*;

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Authority(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn trust_settings(&self) -> Vec<String> {
        vec![format!("ssl.truststore.certificates={}", self.0.pem())]
    }

    /// The settings of a key and of its certificate.
    fn issue(&self, name: &str, hosts: &[&str], until_year: i32) -> [String; 2] {
        let mut params = CertificateParams::new(Vec::from_iter(hosts.iter().map(ToString::to_string))).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_after = rcgen::date_time_ymd(until_year, 1, 1);
        self.sign(&params)
    }

    fn sign(&self, params: &CertificateParams) -> [String; 2] {
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap().pem();
        [format!("ssl.keystore.key={}", key.serialize_pem()), format!("ssl.keystore.certificate.chain={certificate}")]
    }
}

fn listener(settings: &[String]) -> Result<Arc<ListenerTls>, Error> {
    let loaded = ottla_settings::load(None, &[settings, &["listeners=SSL://:0".to_owned()]].concat()).unwrap();
    let (usage, workers) = (Usage::all(&loaded.broker).remove(0), Arc::new(ThreadWorkers::new(1)));
    ListenerTls::new(usage, &loaded.layers, Arc::new(SystemClock::new()), workers, Default::default()).map(Arc::new)
}

/// Returns the client's and the server's end.
async fn connect(server: &[String], client: &[String], host: &str) -> io::Result<[Box<dyn Stream>; 2]> {
    let mut socket = TcpTransport.bind(SocketAddr::from(([127, 0, 0, 1], 0)))?;
    let near = TcpTransport.connect(&socket.local_address().into()).await?;
    let far = transport::accept(&mut *socket).await?;
    let connection = ConnectionInfo {
        id: ConnectionId(0),
        listener: "SSL".into(),
        peer_address: far.peer_address(),
        local_address: far.local_address(),
        client: Default::default(),
        session: Default::default(),
    };
    let properties: Properties = client.iter().map(|line| line.split_once('=').unwrap()).collect();
    let connector = Connector::of_client(&properties).unwrap();
    let (near, far) = tokio::join!(connector.connect(near, host), listener(server).unwrap().accept(far, connection));
    Ok([near?, far?])
}

#[tokio::test]
async fn bytes_arrive_whatever_the_sizes_of_writes_and_reads_are() {
    let authority = Authority::new();
    let sent: Vec<u8> = (0..1_500_000_u32).map(|at| (at % 251) as u8).collect();
    for (write_bytes, read_bytes) in [(100, 200_000), (1 << 20, 7), (16_385, 4096), (333, 100), (1 << 20, 1 << 20)] {
        let [mut client, mut server] =
            connect(&authority.issue("localhost", &[], 3000), &authority.trust_settings(), "localhost").await.unwrap();
        let write = async {
            for part in sent.chunks(write_bytes) {
                server.write_all(part).await.unwrap();
            }
            server.shutdown().await.unwrap();
        };
        let (mut received, mut buffer) = (Vec::new(), vec![0; read_bytes]);
        let read = async {
            while let len @ 1.. = client.read(&mut buffer).await.unwrap() {
                received.extend_from_slice(&buffer[..len]);
            }
        };
        tokio::join!(write, read);
        assert!(received == sent, "writes of {write_bytes} and reads of {read_bytes} bytes");
    }
}

#[tokio::test]
async fn a_client_checks_the_servers_issuer_dates_and_name() {
    let (authority, other) = (Authority::new(), Authority::new());
    let trust = authority.trust_settings();
    let any_name = [trust.clone(), vec!["ssl.endpoint.identification.algorithm=".to_owned()]].concat();
    for (own, client, refusal) in [
        (authority.issue("a", &["kafka.test"], 3000), &trust, ""),
        (authority.issue("*.test", &[], 3000), &trust, ""),
        (authority.issue("b", &[], 3000), &any_name, ""),
        (authority.issue("c", &[], 3000), &trust, "for other hosts"),
        (authority.issue("kafka.test", &["other.test"], 3000), &trust, "for other hosts"),
        (authority.issue("d", &["kafka.test"], 2000), &trust, "has expired"),
        (other.issue("e", &["kafka.test"], 3000), &any_name, "not signed by a trusted CA"),
        (authority.issue("f", &["kafka.test"], 3000), &Vec::new(), "not signed by a trusted CA"),
    ] {
        let error = connect(&own, client, "kafka.test").await.err().map(|error| error.to_string());
        assert!(
            error.as_ref().map_or(refusal.is_empty(), |it| !refusal.is_empty() && it.contains(refusal)),
            "{refusal:?}: {error:?}"
        );
    }
}

/// A certificate for `name`, and for `usages` of its key if there are any.
fn named(name: &str, is_ca: bool, usages: &[KeyUsagePurpose]) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::ExplicitNoCa };
    params.key_usages = usages.to_vec();
    params
}

/// The reason why a listener that trusts `trusted` refuses a client with the certificates of `own`.
async fn refusal_of_client(trusted: &Authority, own: &[String]) -> Option<String> {
    let authority = Authority::new();
    let demand = ["ssl.client.auth=required".to_owned()];
    let server = [&authority.issue("localhost", &[], 3000)[..], &trusted.trust_settings(), &demand].concat();
    let client = [own, &authority.trust_settings()].concat();
    connect(&server, &client, "localhost").await.err().map(|error| error.to_string())
}

#[tokio::test]
async fn only_an_authority_whose_key_is_for_that_signs_others() {
    let root = Authority::new();
    for (is_ca, usage, may_sign) in
        [(true, KeyCertSign, true), (true, DigitalSignature, false), (false, KeyCertSign, false)]
    {
        let signed =
            CertifiedIssuer::signed_by(named("middle", is_ca, &[usage]), KeyPair::generate().unwrap(), &root.0);
        let middle = Authority(signed.unwrap());
        let [key, certificate] = middle.issue("admin", &[], 3000);
        let own = [key, certificate + &middle.0.pem()];
        for trusted in [&root, &middle] {
            assert_eq!(refusal_of_client(trusted, &own).await.is_none(), may_sign, "{is_ca} {usage:?}");
        }
    }
}

#[tokio::test]
async fn a_certificate_for_another_usage_is_refused() {
    let (authority, mut of_server) = (Authority::new(), named("a", false, &[]));
    of_server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    assert_eq!(refusal_of_client(&authority, &authority.sign(&named("a", false, &[DigitalSignature]))).await, None);
    for (params, missing) in [(of_server, "clientAuth"), (named("a", false, &[KeyEncipherment]), "digitalSignature")] {
        let refusal = refusal_of_client(&authority, &authority.sign(&params)).await.unwrap();
        assert!(refusal.ends_with(missing), "{refusal}");
    }
}

/// The settings of a node at kafka.test with mutual TLS, whose certificate is `own`.
fn node(own: &[String], trusted: &[&Authority]) -> Vec<String> {
    let trusted: String = trusted.iter().map(|authority| authority.0.pem()).collect();
    let others = ["listeners=SSL://:0", "advertised.listeners=SSL://kafka.test:1", "ssl.client.auth=required"];
    [own, &others.map(String::from), &[format!("ssl.truststore.certificates={trusted}")]].concat()
}

fn layers(settings: &[String]) -> Layers {
    ottla_settings::load(None, settings).unwrap().layers
}

fn usage(settings: &[String]) -> Usage {
    Usage::all(&ottla_settings::load(None, settings).unwrap().broker).remove(0)
}

fn reload_error(current: &[String], next: &[String], has_others: bool) -> Option<Error> {
    let listener = listener(current).unwrap();
    listener.reload(&layers(next), has_others);
    listener.metrics().reload_error
}

#[test]
fn a_change_that_would_cut_a_node_off_from_the_others_is_rejected() {
    let (old, new) = (Authority::new(), Authority::new());
    let own = |authority: &Authority| authority.issue("node", &["kafka.test"], 3000);
    let only_for = |usage| {
        let mut params = CertificateParams::new(["kafka.test".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, "node");
        params.extended_key_usages = vec![usage];
        node(&old.sign(&params), &[&old])
    };
    let [before, trusting, moved] = [(&old, &[&old][..]), (&old, &[&old, &new]), (&new, &[&old, &new])]
        .map(|(issuer, trusted)| node(&own(issuer), trusted));
    let after = node(&own(&new), &[&new]);
    let rejected = "other nodes would reject this one, because its certificate";
    for (current, next, expected) in [
        (&before, &node(&own(&old), &[&old]), None),
        (&before, &trusting, None),
        (&trusting, &moved, None),
        (&moved, &after, None),
        (&before, &moved, Some(format!("{rejected} is not signed by a trusted CA"))),
        (&trusting, &node(&own(&old), &[&new]), Some("this node would reject another".to_owned())),
        (
            &before,
            &node(&old.issue("node", &["other.test"], 3000), &[&old]),
            Some(format!("{rejected} is for other hosts")),
        ),
        (
            &before,
            &only_for(ExtendedKeyUsagePurpose::ServerAuth),
            Some(format!("{rejected} lacks the extended key usage clientAuth")),
        ),
        (
            &before,
            &only_for(ExtendedKeyUsagePurpose::ClientAuth),
            Some(format!("{rejected} lacks the extended key usage serverAuth")),
        ),
    ] {
        for version in ["TLSv1.2", "TLSv1.3"] {
            let [current, next] =
                [current, next].map(|it| [&it[..], &[format!("ssl.enabled.protocols={version}")]].concat());
            let of_request = usage(&current).check_change(&layers(&current), &layers(&next)).err();
            assert_eq!(of_request, reload_error(&current, &next, true));
            let beginning = of_request
                .map(|error| error.to_string().chars().take(expected.as_ref().map_or(999, String::len)).collect());
            assert_eq!(beginning, expected);
            assert_eq!(reload_error(&current, &next, false), None, "a single node talks to nobody");
        }
    }
}

#[test]
fn a_new_ca_that_comes_with_its_certificate_takes_two_reloads() {
    let (old, new) = (Authority::new(), Authority::new());
    let listener = listener(&node(&old.issue("node", &["kafka.test"], 3000), &[&old])).unwrap();
    let next = layers(&node(&new.issue("node", &["kafka.test"], 3000), &[&old, &new]));
    let has_failed = [(); 2].map(|()| {
        listener.reload(&next, true);
        assert_eq!(listener.problem(), None, "a renewal is no health problem");
        listener.metrics().reload_error.is_some()
    });
    assert_eq!(has_failed, [true, false]);
}

#[test]
fn files_that_stay_rejected_are_a_health_problem() {
    let [current, of_new_ca] = [(); 2].map(|()| {
        let authority = Authority::new();
        node(&authority.issue("node", &["kafka.test"], 3000), &[&authority])
    });
    let listener = listener(&current).unwrap();
    let is_problem = [&of_new_ca, &of_new_ca, &current].map(|settings| {
        listener.reload(&layers(settings), true);
        listener.problem().is_some_and(|problem| problem.contains("listener SSL were rejected"))
    });
    assert_eq!(is_problem, [false, true, false]);
}

#[test]
fn a_node_that_does_not_trust_its_own_certificate_can_renew_it() {
    let (own, of_others) = (Authority::new(), Authority::new());
    let [current, next] = [(); 2].map(|()| node(&own.issue("node", &["kafka.test"], 3000), &[&of_others]));
    assert_eq!(reload_error(&current, &next, true), None);
}

#[test]
fn a_file_that_was_overwritten_before_the_request_is_tried_against_itself() {
    let (authority, mut params) = (Authority::new(), named("kafka.test", false, &[]));
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let settings = node(&authority.sign(&params), &[&authority]);
    let error = usage(&settings).check_change(&layers(&settings), &layers(&settings)).unwrap_err();
    assert!(error.to_string().ends_with("clientAuth"), "{error}");
    assert_eq!(usage(&settings).check_between_nodes(&layers(&settings)), Err(error));
}

#[test]
fn a_key_store_as_trust_store_trusts_its_own_certificate_and_not_the_ca_of_its_chain() {
    use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
    let (authority, key) = (Authority::new(), KeyPair::generate().unwrap());
    let own = named("own", false, &[]).signed_by(&key, &authority.0).unwrap();
    let chain = [own.der(), authority.0.der()].map(|der| Certificate::from_der(der).unwrap());
    let entry = PrivateKeyChain::new("id", PrivateKey::from_der(&key.serialize_der()).unwrap(), chain.clone());
    let trusted = |store: &KeyStore| {
        let bytes = store.writer("secret").encryption_iterations(1).mac_iterations(1).write().unwrap();
        Store::parse(&bytes, Passwords { store: Some("secret"), key: None }).unwrap().certificates
    };
    let mut store = KeyStore::new();
    store.add_entry("own", KeyStoreEntry::PrivateKeyChain(entry));
    assert_eq!(trusted(&store), [own.der().clone()]);
    store.add_entry("ca", KeyStoreEntry::Certificate(chain[1].clone()));
    assert_eq!(trusted(&store), [authority.0.der().clone(), own.der().clone()]);
}

#[test]
fn pem_in_a_setting_may_have_its_lines_joined_in_any_way() {
    let own = Authority::new().issue("own", &[], 3000);
    for joint in [" ", "", "\\n", " \\\n"] {
        assert!(listener(&own.clone().map(|line| line.replace('\n', joint))).is_ok(), "{joint:?}");
    }
}

#[test]
fn unusable_settings_are_named() {
    let authority = Authority::new();
    let (own, other) = (authority.issue("own", &[], 3000), authority.issue("other", &[], 3000));
    for (setting, expected) in [
        (other[0].as_str(), "ssl.keystore.key: the certificate is for another key"),
        ("ssl.keystore.key=", "it has no private key"),
        ("ssl.keystore.certificate.chain=", "the key has no certificate"),
        ("ssl.ca.location=/", "ssl.ca.location=/: it is not a regular file"),
        ("ssl.ca.location=-----BEGIN secret", "ssl.ca.location: it takes the path of a file"),
        ("ssl.key.credentials=secret", "ssl.key.credentials: No such file"),
        ("ssl.keystore.key=secret", "ssl.keystore.key: it is not PEM"),
        ("ssl.client.auth=requested", "the CA of the client certificates"),
        ("ssl.enabled.protocols=TLSv1.1", "it must have TLSv1.2 or TLSv1.3"),
        ("ssl.cipher.suites=TLS_RSA_WITH_RC4_128_SHA", "it must have one of TLS_AES_"),
    ] {
        let error = listener(&[&own[..], &[setting.to_owned()]].concat()).err().expect(setting).to_string();
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn a_subject_is_spelt_as_java_does() {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::StateOrProvinceName, "Zürich");
    params.distinguished_name.push(DnType::OrganizationName, r#" a,b=c+d#e;"<>\ f "#);
    params.distinguished_name.push(DnType::CommonName, "ann");
    params.distinguished_name.push(DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]), "a@b");
    let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
    let expected = r#"1.2.840.113549.1.9.1=#0c03614062,CN=ann,O=\ a\,b\=c\+d\#e\;\"\<\>\\ f\ ,ST=Zürich"#;
    assert_eq!(name::spell(der::certificate(certificate.der()).unwrap().subject()), expected);
}

proptest! {
    #[test]
    fn noise_after_the_beginning_of_a_store_gives_no_key(format in 0..3_usize, noise: Vec<u8>) {
        let beginnings: [&[u8]; 3] = [b"\xfe\xed\xfe\xed\0\0\0\x02\xff\0\0\0\0\0\0\x01\0\0", b"\x30\x81", b"-----BEGIN PRIVATE KEY-----"];
        let store = Store::parse(&[beginnings[format], &noise].concat(), Passwords { store: None, key: Some("") });
        prop_assert!(store.is_err());
    }
}
