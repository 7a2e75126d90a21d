//! [`Parameters`]: libpq's connection parameters, from a connection string, a service file and the environment.
//!
//! The driver's parser knows only some of them, and quotes its input. No error here does: a password with an unescaped
//! character can end up in any part of a connection string.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use ottla_security::files;
use ottla_settings::{check_encoding, decode_text};
use percent_encoding::percent_decode_str;

/// The parameters that are acted on, each with the variable that gives its default, if there is one.
const KNOWN: &[(&str, &str)] = &[
    ("application_name", "PGAPPNAME"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("dbname", "PGDATABASE"),
    ("fallback_application_name", ""),
    ("gssencmode", "PGGSSENCMODE"),
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("min_protocol_version", "PGMINPROTOCOLVERSION"),
    ("options", "PGOPTIONS"),
    ("passfile", "PGPASSFILE"),
    ("password", "PGPASSWORD"),
    ("port", "PGPORT"),
    ("replication", ""),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("service", "PGSERVICE"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcert", "PGSSLCERT"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslkey", "PGSSLKEY"),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslpassword", ""),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslsni", "PGSSLSNI"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("user", "PGUSER"),
];

const WITHOUT_EFFECT: &[&str] = &[
    // Records are UTF-8, the protocol is the oldest, and servers no longer compress.
    "client_encoding",
    "max_protocol_version",
    "sslcompression",
    // Every statement has a deadline.
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "tcp_user_timeout",
    // A server that asks for GSSAPI is rejected.
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    // Prisma's pool.
    "connection_limit",
    "pgbouncer",
    "pool_timeout",
];

const UNSUPPORTED: &[&str] = &[
    "oauth_client_id",
    "oauth_client_secret",
    "oauth_issuer",
    "oauth_scope",
    "scram_client_key",
    "scram_server_key",
    "sslkeylogfile",
];

/// Debian's default of `PGSYSCONFDIR`.
const SYSTEM_DIRECTORY: &str = "/etc/postgresql-common";

const EXPECTED: &str = "expected postgres://USER@HOST:PORT/DATABASE, or 'host=HOST dbname=DATABASE'";
const ESCAPE: &str = "write / and ? in a password as %2F and %3F, and an @ after the host as %40";

/// Looks up an environment variable.
type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The parameters that have not been taken yet.
#[derive(Default)]
pub(super) struct Parameters {
    values: BTreeMap<&'static str, String>,
    pub(super) is_url: bool,
}

impl Parameters {
    /// Reads a URL, `name=value` pairs or a database's name. Its service fills in the rest, and then the environment.
    pub(super) fn read(text: &str, environment: Environment<'_>) -> Result<Parameters, String> {
        let mut parameters = Parameters::default();
        match ["postgres://", "postgresql://"].iter().find_map(|scheme| text.strip_prefix(scheme)) {
            Some(rest) => parameters.read_url(rest)?,
            None if text.contains('=') || text.is_empty() => parameters.read_pairs(text)?,
            None if text.contains([':', '@', '/']) => return Err(EXPECTED.to_owned()),
            None => parameters.set("dbname", text)?,
        }
        if let Some(service) = parameters.take("service").or_else(|| environment("PGSERVICE")) {
            parameters.read_service(&service, environment)?;
        }
        for (name, variable) in KNOWN.iter().filter(|(name, variable)| *name != "service" && !variable.is_empty()) {
            environment(variable).map_or(Ok(()), |value| parameters.set_default(name, &value))?;
        }
        if environment("PGREQUIRESSL").is_some_and(|value| value.starts_with('1')) {
            parameters.set_default("sslmode", "require")?;
        }
        if environment("PGCLUSTER").is_some() && !parameters.values.contains_key("host") {
            return Err("PGCLUSTER is not supported: name the host and the port".to_owned());
        }
        Ok(parameters)
    }

    /// Removes a parameter, and returns its value unless that is empty.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.values.remove(name).filter(|value| !value.is_empty())
    }

    /// Takes a parameter that has one of a few values, and returns the meaning of that value.
    pub(super) fn choose<T: Copy>(&mut self, name: &str, choices: &[(&str, T)]) -> Result<Option<T>, String> {
        let Some(value) = self.take(name) else { return Ok(None) };
        let chosen = choices.iter().find(|(word, _)| word.eq_ignore_ascii_case(&value));
        chosen.map(|(_, meaning)| Some(*meaning)).ok_or_else(|| {
            let words = Vec::from_iter(choices.iter().map(|(word, _)| *word)).join(", ");
            format!("this value of {} is not supported; the relay takes {words}", label(name))
        })
    }

    /// Rejects a parameter that nothing has taken, so that none is ignored by oversight.
    pub(super) fn finish(self) -> Result<(), String> {
        let left = self.values.iter().find(|(_, value)| !value.is_empty());
        left.map_or(Ok(()), |(name, _)| Err(format!("{} is not supported", label(name))))
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let verifies = self.values.get("sslmode").is_some_and(|mode| mode.starts_with("verify"));
        match (name, value) {
            ("ssl", "true") | ("requiressl", "1") if !verifies => self.set("sslmode", "require"),
            ("ssl", "true") | ("requiressl", "0" | "1") | ("schema", "public") => Ok(()),
            ("ssl" | "requiressl", _) => Err(format!("replace {name} with sslmode")),
            // Prisma's. To ignore another schema could publish the wrong table.
            ("schema", _) => Err("leave out its schema, and pass --table SCHEMA.TABLE".to_owned()),
            _ if WITHOUT_EFFECT.contains(&name) => Ok(()),
            _ if UNSUPPORTED.contains(&name) => Err(format!("{name} is not supported")),
            _ => {
                let known = KNOWN.iter().find(|(known, _)| *known == name);
                let (name, _) = known.ok_or("it has an unknown parameter; the relay takes those of libpq")?;
                // As in `user= password=…`. The log, or the server's error, would show the value.
                let has_login =
                    value.to_lowercase().contains("password=") || (*name == "dbname" && value.contains("://"));
                if has_login && !["password", "sslpassword", "options"].contains(name) {
                    return Err(format!("the value of {} contains other parameters", label(name)));
                }
                self.values.insert(name, value.to_owned());
                Ok(())
            }
        }
    }

    fn set_default(&mut self, name: &str, value: &str) -> Result<(), String> {
        if self.values.contains_key(name) { Ok(()) } else { self.set(name, value) }
    }

    /// Reads `[USER[:PASSWORD]@][HOST][:PORT][,…][/DATABASE][?NAME=VALUE&…]`.
    fn read_url(&mut self, url: &str) -> Result<(), String> {
        self.is_url = true;
        let (rest, query) = url.split_once('?').unwrap_or((url, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        if database.contains('@') {
            return Err(ESCAPE.to_owned());
        }
        let (login, servers) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (hosts, ports): (Vec<&str>, Vec<&str>) = servers.split(',').map(host_and_port).unzip();
        let hosts = hosts.join(",");
        let ports = ports.join(",");
        let mut parts =
            vec![("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)];
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let part = pair.split_once('=').filter(|(name, _)| !name.contains('@'));
            parts.push(part.ok_or(if query.contains('@') { ESCAPE } else { "a parameter has no value" })?);
        }
        for (name, value) in parts {
            let value = percent_decode_str(value).decode_utf8().map_err(|_| "a part of it is not UTF-8")?;
            self.set(&percent_decode_str(name).decode_utf8_lossy(), &value)?;
        }
        self.values.retain(|_, value| !value.is_empty());
        Ok(())
    }

    fn read_pairs(&mut self, mut text: &str) -> Result<(), String> {
        while !text.trim_ascii().is_empty() {
            let (name, rest) = text.split_once('=').filter(|(name, _)| !name.contains(':')).ok_or(EXPECTED)?;
            let (value, rest) = first_value(rest.trim_ascii_start()).ok_or("a quoted value has no closing quote")?;
            self.set(name.trim_ascii(), &value)?;
            text = rest;
        }
        Ok(())
    }

    /// Reads the section `service` of the user's file, or else of the system's.
    fn read_service(&mut self, service: &str, environment: Environment<'_>) -> Result<(), String> {
        let named = environment("PGSERVICEFILE").map(PathBuf::from);
        let own = named.clone().or_else(|| Some(Path::new(&environment("HOME")?).join(".pg_service.conf")));
        let system = PathBuf::from(environment("PGSYSCONFDIR").as_deref().unwrap_or(SYSTEM_DIRECTORY));
        for path in own.into_iter().chain([system.join("pg_service.conf")]) {
            let is_found = match files::read(&path) {
                Ok(content) => self.read_section(service, &decode_text(&content).unwrap_or_default()),
                Err(error) if error.kind() == io::ErrorKind::NotFound && named.as_ref() != Some(&path) => Ok(false),
                Err(error) => Err(error.to_string()),
            };
            if is_found.map_err(|defect| format!("service file {}: {defect}", path.display()))? {
                return Ok(());
            }
        }
        Err(format!("no service file defines its {}", label("service")))
    }

    /// Returns false if `file` has no section for `service`.
    fn read_section(&mut self, service: &str, file: &str) -> Result<bool, String> {
        let heading = format!("[{service}]");
        let mut lines = (1..).zip(file.lines().map(str::trim_ascii));
        let is_found = lines.any(|(_, line)| line.starts_with(&heading));
        for (number, line) in lines.take_while(|(_, line)| !line.starts_with('[')) {
            let outcome = match line.split_once('=') {
                _ if line.is_empty() || line.starts_with('#') => Ok(()),
                _ if let Err(defect) = check_encoding(line) => Err(defect.to_owned()),
                Some(("service", _)) => Err("a service cannot name another".to_owned()),
                Some((name, value)) => self.set_default(name, value),
                None => Err("expected NAME=VALUE".to_owned()),
            };
            outcome.map_err(|defect| format!("line {number}: {defect}"))?;
        }
        Ok(is_found)
    }
}

/// A parameter's name for errors, with its variable, which the user may not know to be set.
pub(super) fn label(name: &str) -> String {
    let known = KNOWN.iter().find(|(known, variable)| *known == name && !variable.is_empty());
    known.map_or(name.to_owned(), |(_, variable)| format!("{name} ({variable})"))
}

fn host_and_port(server: &str) -> (&str, &str) {
    let (host, port) = server.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).unwrap_or((server, ""));
    (host.trim_start_matches('[').trim_end_matches(']'), port)
}

/// The value that `text` begins with, and the text after it; `None` if its quote is not closed.
fn first_value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let mut characters = quoted.unwrap_or(text).chars();
    let mut value = String::new();
    loop {
        match characters.next() {
            None if quoted.is_some() => return None,
            None => break,
            Some('\'') if quoted.is_some() => break,
            Some(space) if quoted.is_none() && space.is_ascii_whitespace() => break,
            Some('\\') => value.extend(characters.next()),
            Some(other) => value.push(other),
        }
    }
    Some((value, characters.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(parameters: &Parameters) -> String {
        Vec::from_iter(parameters.values.iter().map(|(name, value)| format!("{name}={value}"))).join("|")
    }

    #[test]
    fn every_form_of_libpq_is_read() {
        for (text, expected) in [
            ("", ""),
            ("shop", "dbname=shop"),
            (r" host = db password='a \'b\\' user=c\ d port=''", r"host=db|password=a 'b\|port=|user=c d"),
            ("postgresql://a%20b:p@ss:%2F@db:6/shop", "dbname=shop|host=db|password=p@ss:/|port=6|user=a b"),
            ("postgres://a:1,[::1],%2Frun:3?user=me@corp", "host=a,::1,/run|port=1,,3|user=me@corp"),
            ("postgres://?ssl=true&schema=public&keepalives=1", "sslmode=require"),
            ("postgres://?sslmode=verify-full&ssl=true", "sslmode=verify-full"),
        ] {
            assert_eq!(shown(&Parameters::read(text, &|_| None).unwrap()), expected);
        }
    }

    #[test]
    fn a_service_fills_in_from_its_own_section() {
        let file = "[other]\nuser=x\n[shop]\r\n# a=b\n\n host=db\nport=1\n[bad]\nsecret";
        let mut parameters = Parameters::read("port=2", &|_| None).unwrap();
        assert_eq!(parameters.read_section("sho", file), Ok(false));
        assert_eq!(parameters.read_section("shop", file), Ok(true));
        assert_eq!(shown(&parameters), "host=db|port=2");
        assert_eq!(parameters.read_section("bad", file).unwrap_err(), "line 9: expected NAME=VALUE");
    }
}
