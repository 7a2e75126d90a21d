//! Redirects and proxies, over the simulated network and in paused time.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ottla_base::testing::InlineWorkers;
use ottla_base::{SeededEntropy, SystemClock};
use ottla_net::transport::{self, SimNetwork, SimOptions, Stream, Transport};
use ottla_net::{ConnectionId, ConnectionInfo, Handshake, TaskScope};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;

use crate::sasl::oauth::location::{Credentials, Location};
use crate::sasl::{Mechanism, Seams, Settings};
use crate::tls::{ListenerTls, Usage};
use crate::web::proxy::Proxies;

const PROXY: &str = "-Dhttp.proxyHost=idp -Dhttp.proxyPort=3128 -Dhttps.proxyHost=idp -Dhttps.proxyPort=3128";

/// The host `idp`, with HTTP at port 80, HTTPS at 443, and at 3128 a proxy that answers in the provider's place.
struct World {
    seams: Seams,
    certificate: String,
    /// The port and the first line of each request.
    requests: Arc<Mutex<Vec<String>>>,
    _scope: TaskScope,
}

impl World {
    fn new() -> World {
        let entropy = Arc::new(SeededEntropy::new(1));
        let host = SimNetwork::new(SimOptions::default(), entropy.clone()).host("idp", [10, 0, 0, 1].into());
        let (clock, workers) = (Arc::new(SystemClock::new()), Arc::new(InlineWorkers));
        let own = rcgen::generate_simple_self_signed(["idp".to_owned()]).unwrap();
        let store = format!("ssl.keystore.key={}{}", own.signing_key.serialize_pem(), own.cert.pem());
        let loaded = ottla_settings::load(None, &[store, "listeners=SSL://:0".to_owned()]).unwrap();
        let usage = Usage::all(&loaded.broker).remove(0);
        let tls = ListenerTls::new(usage, &loaded.layers, clock.clone(), workers.clone(), Default::default());
        let (tls, requests) = (Arc::new(tls.unwrap()), Arc::new(Mutex::default()));
        let scope = TaskScope::new("idp", Handle::current(), entropy.clone());
        for port in [80, 443, 3128] {
            let mut listener = host.bind(SocketAddr::from(([10, 0, 0, 1], port))).unwrap();
            let (tls, requests) = (tls.clone(), requests.clone());
            scope.spawn(async move {
                while let Ok(stream) = transport::accept(&mut *listener).await {
                    let _ = serve(stream, &tls, &requests).await;
                }
            });
        }
        let seams = Seams { clock, entropy, workers, transport: Arc::new(host) };
        World { seams, certificate: own.cert.pem(), requests, _scope: scope }
    }

    /// Reads `url` with the `options` of a JVM. Returns the content or the error, and the requests.
    async fn read(&self, url: &str, options: &str, form: Option<&Credentials>) -> (String, Vec<String>) {
        let settings =
            Settings { properties: &[("url", url)].into_iter().collect(), mechanism: Mechanism::OAuthBearer };
        let trust = [("ssl.truststore.certificates".to_owned(), self.certificate.clone())].into();
        let mut location = Location::new(settings, "url", &trust).unwrap().unwrap();
        let Location::Web(web) = &mut location else { panic!("{url} is a file") };
        web.proxies = Proxies::of_jvm(&format!("-Dhttps.proxyHost=idp {options}")).unwrap();
        let read = location.read(&self.seams, form).await.unwrap_or_else(|error| error);
        (read, std::mem::take(&mut *self.requests.lock()))
    }
}

/// Answers one request: with a redirect to whatever follows `?to=`, or with the keys.
async fn serve(mut stream: Box<dyn Stream>, tls: &Arc<ListenerTls>, requests: &Mutex<Vec<String>>) -> io::Result<()> {
    let (port, peer_address, local_address) =
        (stream.local_address().port(), stream.peer_address(), stream.local_address());
    let (id, client, session) = (ConnectionId(0), Default::default(), Default::default());
    let connection = ConnectionInfo { id, listener: "SSL".into(), peer_address, local_address, client, session };
    let mut has_tls = port == 443;
    loop {
        if has_tls {
            stream = tls.clone().accept(stream, connection.clone()).await?;
        }
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await?.into());
        }
        let line = head.split(" HTTP/").next().unwrap();
        requests.lock().push(format!("{port} {line}"));
        let response = match line.split_once("?to=") {
            _ if line == "CONNECT idp:443" => "200 OK\r\n\r\n".to_owned(),
            _ if line.starts_with("CONNECT") => "403 Forbidden\r\n\r\n".to_owned(),
            _ if line.ends_with("/loop") => "301 Moved\r\nLocation: loop\r\n\r\n".to_owned(),
            Some((_, target)) => format!("307 Moved\r\nLocation: {target}\r\n\r\n"),
            None => "200 OK\r\nContent-Length: 4\r\n\r\nkeys".to_owned(),
        };
        stream.write_all(format!("HTTP/1.1 {response}").as_bytes()).await?;
        stream.flush().await?;
        has_tls = true;
        if line != "CONNECT idp:443" {
            return stream.read_to_end(&mut Vec::new()).await.map(drop);
        }
    }
}

const DIRECT: &str = "-Dhttp.nonProxyHosts=*.example.com|idp";

#[tokio::test(start_paused = true)]
async fn redirects_are_followed() {
    let world = World::new();
    for (url, last) in [
        ("http://idp/a/b?to=/keys", "80 GET /keys"),
        ("http://idp/a/b?to=keys", "80 GET /a/keys"),
        ("http://idp/a/b?to=?v=2", "80 GET /a/b?v=2"),
        ("http://idp/a?to=https://idp/keys", "443 GET /keys"),
        ("https://idp/a?to=//idp/keys", "443 GET /keys"),
    ] {
        let (read, requests) = world.read(url, DIRECT, None).await;
        assert_eq!((read.as_str(), &requests[1..]), ("keys", &[last.to_owned()][..]), "{url}");
    }
}

#[tokio::test(start_paused = true)]
async fn redirects_lead_neither_to_less_security_nor_on_for_ever() {
    let (world, form) = (World::new(), Credentials { authorization: "secret".to_owned(), form: Some(String::new()) });
    for (url, form, error, count) in [
        ("https://idp/a?to=http://idp/keys", None, "from HTTPS to HTTP", 1),
        ("http://idp/a?to=https://idp/b?to=http://idp/keys", None, "from HTTPS to HTTP", 2),
        ("http://idp/a?to=file:/keys", None, "not an HTTPS or HTTP URL", 1),
        ("http://idp/loop", None, "more than 5 redirects", 6),
        ("http://idp/a?to=/token", Some(&form), "307", 1),
    ] {
        let (read, requests) = world.read(url, DIRECT, form).await;
        assert!(read.contains(error) && requests.len() == count, "{url}: {read} after {requests:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_proxy_gets_the_url_of_http_and_a_tunnel_for_https_but_never_a_secret() {
    let (world, form) = (World::new(), Credentials { authorization: "secret".to_owned(), form: Some(String::new()) });
    for (url, form, expected) in [
        ("http://idp/keys", None, &["3128 GET http://idp/keys"][..]),
        ("https://idp/keys", None, &["3128 CONNECT idp:443", "3128 GET /keys"]),
        ("https://idp/token", Some(&form), &["3128 CONNECT idp:443", "3128 POST /token"]),
        ("http://idp/token", Some(&form), &["80 POST /token"]),
    ] {
        let (read, requests) = world.read(url, PROXY, form).await;
        assert!(read == "keys" && requests == expected, "{url}: {read} after {requests:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_failure_of_a_proxy_names_the_way_around_it() {
    let world = World::new();
    let (error, requests) = world.read("https://idp/keys", "-Dhttps.proxyPort=1", None).await;
    assert!(error.starts_with("through the proxy idp:1 ") && requests.is_empty(), "{error} after {requests:?}");

    let (error, _) = world.read("https://idp:1/keys", PROXY, None).await;
    let route = "through the proxy idp:3128 (the host is not in http.nonProxyHosts)";
    assert_eq!(error, format!("{route}: the response to CONNECT is 403"));
}

#[test]
fn this_machine_and_exempt_domains_have_no_proxy() {
    let proxies = Proxies::of_jvm(&format!("{PROXY} {DIRECT}")).unwrap();
    let has_proxy = |host| proxies.find(&format!("https://{host}/").parse().unwrap(), host).is_some();
    assert_eq!(["localhost", "127.0.0.1", "a.example.com", "example.org"].map(has_proxy), [false, false, false, true]);
    assert!(Proxies::of_jvm("-Xmx1G").is_none());
}
