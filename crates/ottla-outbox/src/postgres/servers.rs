//! [`Servers`]: the servers that a connection string names, and the choice among them.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

use ottla_net::transport::Endpoint;

use super::parameters::{Parameters, label};

const DEFAULT_PORT: u16 = 5432;

/// The directory of the socket in the usual builds of libpq.
pub(super) const DEFAULT_DIRECTORY: &str = "/var/run/postgresql";

#[derive(Clone)]
pub(super) struct Servers {
    /// At least one.
    pub(super) listed: Vec<Server>,
    /// The default socket, if a URL has no host. Drivers take such a URL for localhost, and psql for the socket.
    pub(super) fallback: Option<Server>,
    pub(super) is_shuffled: bool,
    pub(super) target: Target,
}

#[derive(Clone)]
pub(super) struct Server {
    /// A name, an IP address or the directory of a socket. Certificates and the password file are matched against it.
    pub(super) host: String,
    /// The address to connect to, instead of those of `host`.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

/// The values of `target_session_attrs` with which the relay can mark rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Any,
    Primary,
    ReadWrite,
}

impl Servers {
    pub(super) fn take(parameters: &mut Parameters) -> Result<Servers, String> {
        let lists = ["host", "hostaddr", "port"].map(|name| parameters.take(name));
        let [hosts, addresses, ports] =
            lists.each_ref().map(|it| Vec::from_iter(it.iter().flat_map(|it| it.split(','))));
        let count = hosts.len().max(addresses.len()).max(1);
        if [&hosts, &addresses].iter().any(|it| ![0, count].contains(&it.len()))
            || ![0, 1, count].contains(&ports.len())
        {
            return Err("its lists of host, hostaddr and port differ in length".to_owned());
        }
        let server =
            |n: usize| Server::parse([&hosts, &addresses, &ports].map(|it| *it.get(n).or(it.first()).unwrap_or(&"")));
        let mut listed = (0..count).map(server).collect::<Result<Vec<_>, _>>()?;
        let fallback = (parameters.is_url && hosts.is_empty() && addresses.is_empty()).then(|| listed[0].clone());
        if fallback.is_some() {
            listed[0].host = "localhost".to_owned();
        }
        let mut targets = vec![("any", Target::Any), ("primary", Target::Primary), ("read-write", Target::ReadWrite)];
        targets.extend((count == 1).then_some(("prefer-standby", Target::Any)));
        let default = if count == 1 { Target::Any } else { Target::ReadWrite };
        Ok(Servers {
            listed,
            fallback,
            is_shuffled: parameters.choose("load_balance_hosts", &[("disable", false), ("random", true)])?
                == Some(true),
            target: parameters.choose("target_session_attrs", &targets)?.unwrap_or(default),
        })
    }
}

impl Server {
    /// Each part may be empty.
    fn parse([host, address, port]: [&str; 3]) -> Result<Server, String> {
        let host = [host, address].into_iter().find(|it| !it.is_empty()).unwrap_or(DEFAULT_DIRECTORY);
        let address = (!address.is_empty()).then(|| address.parse()).transpose();
        let port = if port.is_empty() { Ok(DEFAULT_PORT) } else { port.trim().parse() };
        Ok(Server {
            host: host.to_owned(),
            address: address.map_err(|_| format!("its {} is not an IP address", label("hostaddr")))?,
            port: port.map_err(|_| "its port is not a number up to 65535")?,
        })
    }

    /// The path of its Unix socket; `None` for TCP. An `@` stands for Linux's abstract namespace.
    pub(super) fn socket(&self) -> Option<PathBuf> {
        let directory = self.host.strip_prefix('@').map_or(self.host.clone(), |name| format!("\0{name}"));
        let is_socket = self.address.is_none() && self.host.starts_with(['/', '@']);
        is_socket.then(|| PathBuf::from(directory).join(format!(".s.PGSQL.{}", self.port)))
    }

    pub(super) fn endpoint(&self) -> Endpoint {
        Endpoint::new(self.address.map_or(self.host.clone(), |address| address.to_string()), self.port)
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.socket() {
            Some(path) => f.write_str(&path.to_string_lossy().replace('\0', "@")),
            None => write!(f, "{}", self.endpoint()),
        }
    }
}
