//! [`DatabaseUrl`]: the meaning of a connection string. A parameter about security or the choice of the server is
//! honoured or rejected, never ignored.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use super::login::Login;
use super::parameters::Parameters;
use super::servers::Servers;
use super::tls::TlsSettings;
use crate::{Error, Result};

/// The way to a database. It is shown as its addresses and name only.
#[derive(Clone, derive_more::Debug)]
#[debug("{self}")]
pub struct DatabaseUrl {
    pub(super) servers: Servers,
    pub(super) login: Login,
    pub(super) tls: TlsSettings,
    /// The timeout for each address.
    pub(super) connect_timeout: Option<Duration>,
}

impl DatabaseUrl {
    /// Reads what psql takes: a URL, `name=value` pairs or a database's name. `variable` looks up an environment
    /// variable. Waits for the disk if a service is named.
    pub fn parse(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<DatabaseUrl> {
        let variable = |name: &str| variable(name).filter(|value| !value.is_empty());
        Parameters::read(text, &variable)
            .and_then(|parameters| DatabaseUrl::new(parameters, variable("HOME").map(PathBuf::from)))
            .map_err(|defect| Error::Settings(format!("invalid database URL: {defect}")))
    }

    fn new(mut parameters: Parameters, home: Option<PathBuf>) -> Result<DatabaseUrl, String> {
        parameters.choose("gssencmode", &[("disable", ()), ("prefer", ())])?;
        parameters.choose("min_protocol_version", &[("3.0", ())])?;
        parameters.choose("replication", &["false", "off", "no", "0"].map(|word| (word, ())))?;
        let seconds = parameters.take("connect_timeout").and_then(|text| text.parse::<u64>().ok());
        let url = DatabaseUrl {
            servers: Servers::take(&mut parameters)?,
            login: Login::take(&mut parameters, home.as_deref())?,
            tls: TlsSettings::take(&mut parameters, home.as_deref())?,
            // As in libpq, 0 sets no limit, and 1 means 2.
            connect_timeout: seconds.filter(|it| *it > 0).map(|it| Duration::from_secs(it.max(2))),
        };
        parameters.finish()?;
        Ok(url)
    }
}

impl fmt::Display for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.servers.listed.iter().map(ToString::to_string)).join(","))?;
        self.login.database.iter().try_for_each(|database| write!(f, "/{database}"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::servers::DEFAULT_DIRECTORY;
    use super::super::tls::SslMode;
    use super::*;

    fn parse(text: &str, variables: &[(&str, &str)]) -> Result<DatabaseUrl> {
        let variables = [variables, &[("PGUSER", "me")]].concat();
        DatabaseUrl::parse(text, |name| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned()))
    }

    #[test]
    fn a_database_is_shown_as_its_servers_without_its_login() {
        for (text, shown) in [
            ("postgres://", "localhost:5432"),
            ("postgres://me:secret@[::1]/shop", "[::1]:5432/shop"),
            ("postgres://a:1,b/shop?target_session_attrs=read-write&gssencmode=disable", "a:1,b:5432/shop"),
            ("postgres:///shop?host=/run/postgresql", "/run/postgresql/.s.PGSQL.5432/shop"),
            ("host=a,@b hostaddr=::1, port=7", "[::1]:7,@b/.s.PGSQL.7"),
            ("shop", &format!("{DEFAULT_DIRECTORY}/.s.PGSQL.5432/shop")),
        ] {
            assert_eq!(format!("{:?}", parse(text, &[]).unwrap()), shown);
        }
    }

    #[test]
    fn variables_fill_in_what_the_url_lacks() {
        let url = parse("postgres://db/shop", &[("PGHOST", "other"), ("PGPORT", "7"), ("PGREQUIRESSL", "1")]).unwrap();
        assert_eq!(url.to_string(), "db:7/shop");
        assert_eq!(url.tls.mode, SslMode::Require);
    }

    #[test]
    fn a_variable_that_cannot_be_honoured_is_rejected_by_its_name() {
        for (name, value) in [
            ("PGCHANNELBINDING", "required"),
            ("PGCLUSTER", "15/main"),
            ("PGGSSENCMODE", "require"),
            ("PGHOSTADDR", "db"),
            ("PGLOADBALANCEHOSTS", "yes"),
            ("PGMINPROTOCOLVERSION", "3.2"),
            ("PGREQUIREAUTH", "md5,!password"),
            ("PGREQUIREAUTH", "scram"),
            ("PGSERVICE", "not-defined"),
            ("PGSSLCERTMODE", "require"),
            ("PGSSLCRL", "ca.crl"),
            ("PGSSLCRLDIR", "lists"),
            ("PGSSLMAXPROTOCOLVERSION", "TLSv1.1"),
            ("PGSSLNEGOTIATION", "direct"),
            ("PGTARGETSESSIONATTRS", "standby"),
        ] {
            let error = parse("postgres://", &[(name, value)]).unwrap_err().to_string();
            assert!(error.contains(name), "{name}: {error}");
        }
    }

    #[test]
    fn no_error_shows_a_part_of_the_url() {
        for (url, defect) in [
            ("mysql://me:secret@db", "expected postgres://"),
            ("jdbc:postgresql://db?password=secret", "expected postgres://"),
            ("password=a secret", "expected postgres://"),
            ("password='secret", "closing quote"),
            ("user= password=secret", "contains other parameters"),
            ("host=db;Password=secret", "contains other parameters"),
            ("dbname=postgres://me:secret@db", "contains other parameters"),
            ("host=a,b port=1,2,secret", "differ in length"),
            ("scram_client_key=secret", "is not supported"),
            ("postgres://me:secret/secret@db/shop", "%2F"),
            ("postgres://me:12?secret@db/shop", "%3F"),
            ("postgres://me:secret", "port"),
            ("postgres://db?password=a&secret=b", "unknown parameter"),
            ("postgres://db?sslmode=secret", "verify-full"),
            ("postgres://me:secret%ff@db", "not UTF-8"),
            ("postgres://db?schema=secret", "--table SCHEMA.TABLE"),
            ("postgres://me:secret@db?sslmode=require&sslrootcert=system", "needs sslmode=verify-full"),
        ] {
            let error = parse(url, &[]).unwrap_err().to_string();
            assert!(error.contains(defect) && !error.contains("secret"), "{url}: {error}");
        }
    }
}
