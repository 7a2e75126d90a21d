//! [`Login`]: the user, the password, and the demands on the server's side of the authentication.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use ottla_security::files;
use ottla_settings::{check_encoding, decode_text};
use tokio::net::UnixStream;
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslMode, SslNegotiation};

use super::channel::{Methods, rejection};
use super::parameters::{Parameters, label};
use super::servers::{DEFAULT_DIRECTORY, Server};
use crate::{Error, Result};

const BINDINGS: [(&str, ChannelBinding); 3] =
    [("disable", ChannelBinding::Disable), ("prefer", ChannelBinding::Prefer), ("require", ChannelBinding::Require)];

#[derive(Clone)]
pub(super) struct Login {
    pub(super) database: Option<String>,
    pub(super) methods: Methods,
    user: String,
    password: Option<String>,
    /// A file in the format of `~/.pgpass`.
    passfile: Option<PathBuf>,
    channel_binding: ChannelBinding,
    /// The system's user that has to serve a Unix socket.
    peer: Option<String>,
    options: Option<String>,
    application_name: String,
}

impl Login {
    pub(super) fn take(parameters: &mut Parameters, home: Option<&Path>) -> Result<Login, String> {
        let user = parameters.take("user").or_else(|| whoami::username().ok());
        let name = parameters.take("application_name").or(parameters.take("fallback_application_name"));
        Ok(Login {
            database: parameters.take("dbname"),
            methods: Methods::parse(parameters.take("require_auth").as_deref())?,
            user: user.ok_or("it names no user, and the user of this process has no name")?,
            password: parameters.take("password"),
            passfile: parameters.take("passfile").map(PathBuf::from).or_else(|| Some(home?.join(".pgpass"))),
            // libpq's default, `prefer`, fails behind a proxy that re-encrypts, and an attacker can decline it.
            channel_binding: parameters.choose("channel_binding", &BINDINGS)?.unwrap_or(ChannelBinding::Disable),
            peer: parameters.take("requirepeer"),
            options: parameters.take("options"),
            application_name: name.unwrap_or_else(|| "ottla outbox".to_owned()),
        })
    }

    pub(super) fn binds_channel(&self) -> bool {
        self.channel_binding != ChannelBinding::Disable
    }

    /// The driver's settings for `server`. Reads the files, whose passwords may have been rotated.
    pub(super) fn config(&self, server: &Server, password_file: Option<&Path>) -> Result<Config> {
        let mut config = Config::new();
        // With these the driver sends no SSLRequest of its own, and asks the channel for its binding.
        config.ssl_mode(SslMode::Require).ssl_negotiation(SslNegotiation::Direct);
        config.user(&self.user).application_name(&self.application_name).channel_binding(self.channel_binding);
        if let Some(database) = &self.database {
            config.dbname(database);
        }
        if let Some(options) = &self.options {
            config.options(options);
        }
        if let Some(path) = password_file {
            // Without the path, which may be the password by mistake.
            let content =
                files::read(path).map_err(|error| Error::Settings(format!("read the password file: {error}")))?;
            // Without a byte order mark the bytes are the password, whatever their encoding.
            let has_mark = matches!(content[..], [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
            let content = decode_text(&content).filter(|_| has_mark).map_or(content, String::into_bytes);
            config.password(content.split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default());
        } else if let Some(password) = self.password.clone().or_else(|| self.stored_password(server)) {
            check_encoding(&password).map_err(|defect| Error::Settings(format!("the password file: {defect}")))?;
            config.password(password);
        }
        Ok(config)
    }

    /// Enforces `requirepeer`.
    pub(super) fn check_peer(&self, socket: &UnixStream) -> io::Result<()> {
        let Some(name) = &self.peer else { return Ok(()) };
        let uid = socket.peer_cred()?.uid().to_string();
        let users = files::read(Path::new("/etc/passwd")).unwrap_or_default();
        let is_peer = |line: &str| matches!(&fields(line)[..], [user, _, id, ..] if user == name && *id == uid);
        if String::from_utf8_lossy(&users).lines().any(is_peer) {
            return Ok(());
        }
        Err(rejection(format!(
            "it runs as uid {uid}, which in /etc/passwd is not the user of {}",
            label("requirepeer")
        )))
    }

    /// Like libpq, this skips a file that other users have access to.
    fn stored_password(&self, server: &Server) -> Option<String> {
        let path =
            self.passfile.as_ref().filter(|it| it.metadata().is_ok_and(|it| it.permissions().mode() & 0o077 == 0))?;
        let host = if server.host == DEFAULT_DIRECTORY { "localhost" } else { &server.host };
        let database = self.database.as_ref().unwrap_or(&self.user);
        let content = files::read(path).ok()?;
        find_password(&decode_text(&content)?, [host, &server.port.to_string(), database, &self.user])
    }
}

/// The password in the first line of `file` that matches the `wanted` host, port, database and user.
fn find_password(file: &str, wanted: [&str; 4]) -> Option<String> {
    let matches = |line: &Vec<String>| line.iter().zip(wanted).all(|(field, wanted)| field == "*" || field == wanted);
    file.lines().map(fields).filter(matches).find_map(|line| line.into_iter().nth(wanted.len()))
}

/// Splits `line` at the colons that no backslash escapes.
fn fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            ':' => fields.push(std::mem::take(&mut field)),
            '\\' => field.push(characters.next().unwrap_or('\\')),
            other => field.push(other),
        }
    }
    fields.push(field);
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_matching_line_has_the_password() {
        let file = "#db:*:*:*:old\ndb:1\ndb:1:shop:me:a\\:b\\\\\r\n\\:\\:1:*:*:*:six\n*:*:*:me:any";
        assert_eq!(find_password(file, ["db", "1", "shop", "me"]).unwrap(), "a:b\\");
        assert_eq!(find_password(file, ["::1", "1", "shop", "me"]).unwrap(), "six");
        assert_eq!(find_password(file, ["db", "2", "shop", "me"]).unwrap(), "any");
        assert_eq!(find_password(file, ["db", "1", "shop", "you"]), None);
    }
}
