//! [`StandIn`]: an identity provider on the simulated network, with HTTPS and a private CA.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use ottla_base::SeededEntropy;
use ottla_base::testing::{HandClock, InlineWorkers};
use ottla_net::transport::{self, SimNetwork, SimOptions, Stream, Transport};
use ottla_net::{ConnectionId, ConnectionInfo, Handshake, TaskScope};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;

use crate::sasl::Seams;
use crate::tls::{ListenerTls, Usage};

const ADDRESS: ([u8; 4], u16) = ([10, 0, 0, 1], 443);

/// The status and the body for the head of a request.
type Respond = dyn Fn(&str) -> (u16, Value) + Send + Sync;

pub(in crate::sasl::oauth) struct StandIn {
    /// The seams of a node that reaches it.
    pub(in crate::sasl::oauth) seams: Seams,
    pub(in crate::sasl::oauth) ca: NamedTempFile,
    pub(super) scope: TaskScope,
}

impl StandIn {
    pub(in crate::sasl::oauth) fn start(
        name: &str,
        respond: impl Fn(&str) -> (u16, Value) + Send + Sync + 'static,
    ) -> StandIn {
        let (entropy, address) = (Arc::new(SeededEntropy::new(1)), SocketAddr::from(ADDRESS));
        let host = SimNetwork::new(SimOptions::default(), entropy.clone()).host(name, address.ip());
        let (clock, workers) = (Arc::new(HandClock::default()), Arc::new(InlineWorkers));

        let own = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        let mut ca = NamedTempFile::new().unwrap();
        ca.write_all(own.cert.pem().as_bytes()).unwrap();
        let store = format!("ssl.keystore.key={}{}", own.signing_key.serialize_pem(), own.cert.pem());
        let loaded = ottla_settings::load(None, &[store, "listeners=SSL://:0".to_owned()]).unwrap();
        let (usage, of_system) = (Usage::all(&loaded.broker).remove(0), Arc::new(ottla_base::SystemClock::new()));
        let tls =
            Arc::new(ListenerTls::new(usage, &loaded.layers, of_system, workers.clone(), Default::default()).unwrap());

        let mut listener = host.bind(address).unwrap();
        let scope = TaskScope::new("provider", Handle::current(), entropy.clone());
        scope.spawn(async move {
            while let Ok(stream) = transport::accept(&mut *listener).await {
                let _ = serve(stream, tls.clone(), &respond).await;
            }
        });
        StandIn { seams: Seams { clock, entropy, workers, transport: Arc::new(host) }, ca, scope }
    }
}

async fn serve(stream: Box<dyn Stream>, tls: Arc<ListenerTls>, respond: &Respond) -> io::Result<()> {
    let mut stream = tls.accept(stream, connection()).await?;
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await?.into());
    }

    let (status, body) = respond(&head);
    let body = body.to_string();
    stream
        .write_all(format!("HTTP/1.1 {status} Any\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())
        .await?;
    stream.flush().await?;
    stream.read_to_end(&mut Vec::new()).await.map(drop)
}

pub(super) fn connection() -> ConnectionInfo {
    let (id, address, client, session) = (ConnectionId(0), ADDRESS.into(), Default::default(), Default::default());
    ConnectionInfo { id, listener: "SSL".into(), peer_address: address, local_address: address, client, session }
}

fn key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[1; 32]).unwrap()
}

/// The provider's JWKS.
pub(super) fn keys() -> Value {
    json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": BASE64_URL_SAFE_NO_PAD.encode(key().public_key())}]})
}

/// A token that the provider has signed.
pub(super) fn token(claims: &Value) -> String {
    let signed =
        [&json!({"alg": "EdDSA"}), claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(key().sign(signed.as_bytes())))
}
