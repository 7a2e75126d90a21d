//! [`DatabaseUrl`]: libpq's connection URI, with the defaults of its environment variables.
//!
//! No error quotes the URL: a password with an unescaped character can end up in any part of it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use ottla_net::transport::Endpoint;
use percent_encoding::percent_decode_str;

use super::tls::{SslMode, TlsSettings};
use crate::{Error, Result};

const DEFAULT_PORT: u16 = 5432;

/// The parameters that are understood, each with the variable that gives its default.
const PARAMETERS: [(&str, &str); 13] = [
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("options", "PGOPTIONS"),
    ("application_name", "PGAPPNAME"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("gssencmode", "PGGSSENCMODE"),
];

/// Parameters of libpq and Prisma that an application's URL often has. The relay has one host, one timeout for everything and no pool.
const WITHOUT_EFFECT: [&str; 14] = [
    "client_encoding",
    "connect_timeout",
    "connection_limit",
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "load_balance_hosts",
    "pgbouncer",
    "pool_timeout",
    "sslcompression",
    "target_session_attrs",
    "tcp_user_timeout",
];

/// The way to a database. It is shown as its address and name only.
#[derive(Clone)]
pub struct DatabaseUrl {
    pub(super) address: Address,
    pub(super) database: Option<String>,
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    pub(super) options: Option<String>,
    pub(super) application_name: String,
    pub(super) tls: TlsSettings,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Address {
    Tcp(Endpoint),
    Unix(PathBuf),
}

type Parameters = BTreeMap<&'static str, String>;

impl DatabaseUrl {
    /// Reads `postgres://[USER[:PASSWORD]@][HOST][:PORT][/DATABASE][?NAME=VALUE&…]`. `variable` looks up an environment variable.
    pub fn parse(url: &str, variable: impl Fn(&str) -> Option<String>) -> Result<DatabaseUrl> {
        let mut parameters = parameters_of(url).map_err(invalid)?;
        let mut take = |name: &str| {
            let default =
                || PARAMETERS.iter().find(|(known, _)| *known == name).and_then(|(_, default)| variable(default));
            parameters.remove(name).filter(|value| !value.is_empty()).or_else(default).filter(|value| !value.is_empty())
        };
        if take("channel_binding").is_some_and(|value| value == "require") {
            return Err(invalid(
                "channel_binding=require is not supported: authenticate the server with sslmode=verify-full",
            ));
        }
        if take("gssencmode").is_some_and(|value| value == "require") {
            return Err(invalid("gssencmode=require is not supported: encrypt with sslmode=verify-full"));
        }
        let tls = TlsSettings::new(
            take("sslmode").map(|mode| SslMode::parse(&mode)).transpose().map_err(invalid)?,
            take("sslrootcert"),
            [take("sslcert"), take("sslkey")],
            variable("HOME").map(|home| PathBuf::from(home).join(".postgresql")),
        );
        Ok(DatabaseUrl {
            address: address(take("host"), take("port")).map_err(invalid)?,
            database: take("dbname"),
            user: take("user"),
            password: take("password"),
            options: take("options"),
            application_name: take("application_name").unwrap_or_else(|| "ottla outbox".to_owned()),
            tls: tls.map_err(invalid)?,
        })
    }
}

fn invalid(defect: impl fmt::Display) -> Error {
    Error::Settings(format!("invalid database URL: {defect}"))
}

fn parameters_of(url: &str) -> Result<Parameters, String> {
    let rest = ["postgres://", "postgresql://"].iter().find_map(|scheme| url.strip_prefix(scheme));
    let rest = rest.ok_or("expected postgres://USER@HOST:PORT/DATABASE")?;
    let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    if rest.contains('@') {
        return Err("write / and ? in a password as %2F and %3F, and an @ after the host as %40".to_owned());
    }
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (login, server) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (host, port) = server.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).unwrap_or((server, ""));
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let database = path.strip_prefix('/').unwrap_or(path);
    let mut parts = vec![("user", user), ("password", password), ("host", host), ("port", port), ("dbname", database)];
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        match parameter.split_once('=') {
            Some((name, _)) if WITHOUT_EFFECT.contains(&name) => continue,
            // Prisma's. To ignore another schema could publish the wrong table.
            Some(("schema", "public")) => continue,
            Some(("schema", _)) => return Err("leave out its schema, and pass --table SCHEMA.TABLE".to_owned()),
            _ => {}
        }
        let known = parameter.split_once('=').and_then(|(name, value)| {
            PARAMETERS.iter().find(|(known, _)| *known == name).map(|(known, _)| (*known, value))
        });
        let names = || PARAMETERS.map(|(name, _)| name).join(", ");
        parts.push(known.ok_or_else(|| format!("it has an unknown parameter; the known ones are {}", names()))?);
    }
    let decode = |(name, value): (&'static str, &str)| match percent_decode_str(value).decode_utf8() {
        Ok(value) => Ok((name, value.into_owned())),
        Err(_) => Err(format!("its {name} is not UTF-8")),
    };
    parts.into_iter().map(decode).collect()
}

fn address(host: Option<String>, port: Option<String>) -> Result<Address, &'static str> {
    let host = host.unwrap_or_else(|| "localhost".to_owned());
    if host.contains(',') {
        return Err("several hosts are not supported: name the primary server, or run a relay for each");
    }
    let port =
        port.map_or(Ok(DEFAULT_PORT), |port| port.parse()).map_err(|_| "its port is not a number up to 65535")?;
    Ok(match host.starts_with('/') {
        true => Address::Unix(PathBuf::from(host).join(format!(".s.PGSQL.{port}"))),
        false => Address::Tcp(Endpoint::new(host, port)),
    })
}

impl fmt::Display for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.address {
            Address::Tcp(endpoint) => write!(f, "{endpoint}")?,
            Address::Unix(path) => write!(f, "{}", path.display())?,
        }
        self.database.iter().try_for_each(|database| write!(f, "/{database}"))
    }
}

impl fmt::Debug for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(url: &str) -> Result<DatabaseUrl> {
        DatabaseUrl::parse(url, |_| None)
    }

    #[test]
    fn a_url_has_libpqs_parts_and_is_shown_without_its_login() {
        let url = parse("postgresql://a%20b:p@ss:%2F@db.example:6432/shop?options=-c%20search_path%3Dapp").unwrap();
        assert_eq!((url.user.as_deref(), url.password.as_deref()), (Some("a b"), Some("p@ss:/")));
        assert_eq!(url.options.as_deref(), Some("-c search_path=app"));
        assert_eq!(format!("{url} {url:?}"), "db.example:6432/shop db.example:6432/shop");
        for (url, shown) in [
            ("postgres://", "localhost:5432"),
            ("postgres://[::1]/shop", "[::1]:5432/shop"),
            ("postgres://me@[::1]:5", "[::1]:5"),
            (
                "postgres://db/shop?schema=public&target_session_attrs=read-write&keepalives=1&gssencmode=disable",
                "db:5432/shop",
            ),
            ("postgres:///shop?host=/run/postgresql", "/run/postgresql/.s.PGSQL.5432/shop"),
        ] {
            assert_eq!(parse(url).unwrap().to_string(), shown);
        }
    }

    #[test]
    fn variables_fill_in_what_the_url_lacks() {
        let variables = [("PGPASSWORD", "secret"), ("PGHOST", "other"), ("PGPORT", "7"), ("PGSSLMODE", "require")];
        let variable =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.to_string());
        let url = DatabaseUrl::parse("postgres://me@db/shop", variable).unwrap();
        assert_eq!((url.to_string().as_str(), url.password.as_deref()), ("db:7/shop", Some("secret")));
        assert_eq!(url.tls.mode, SslMode::Require);
    }

    #[test]
    fn no_error_shows_a_part_of_the_url() {
        for (url, defect) in [
            ("mysql://me:secret@db", "expected postgres://"),
            ("host=db password=secret", "expected postgres://"),
            ("postgres://me:secret/secret@db/shop", "%2F"),
            ("postgres://me:12?secret@db/shop", "%3F"),
            ("postgres://me:secret", "port"),
            ("postgres://db?password=a&secret=b", "unknown parameter"),
            ("postgres://db?sslmode=secret", "verify-full"),
            ("postgres://me:secret%ff@db", "password is not UTF-8"),
            ("postgres://me:secret@one,two/shop", "several hosts"),
            ("postgres://me:secret@db?channel_binding=require", "not supported"),
            ("postgres://me:secret@db?gssencmode=require", "not supported"),
            ("postgres://db?schema=secret", "--table SCHEMA.TABLE"),
            ("postgres://me:secret@db?sslmode=require&sslrootcert=system", "needs sslmode=verify-full"),
        ] {
            let error = parse(url).unwrap_err().to_string();
            assert!(error.contains(defect) && !error.contains("secret"), "{url}: {error}");
        }
    }
}
