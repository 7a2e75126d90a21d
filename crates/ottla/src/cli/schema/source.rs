//! [`Source`]: another registry, read through Confluent's REST interface with GET requests only.
//!
//! No error quotes the URL's text or a response's body, since either may hold a secret.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use ottla_admin::schemas::{Archive, ArchivedSubject, ArchivedVersion};
use ottla_client::Retry;
use ottla_net::transport::TcpTransport;
use ottla_protocol::registry::{Config, Mode};
use ottla_security::tls::Connector;
use ottla_security::web::{Request, Response, Web};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// The number of subjects that are read at once.
const CONCURRENT_SUBJECTS: usize = 8;

/// The longest response, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The time for which a request is retried.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// The characters that are escaped in a segment of a path (RFC 3986, 2.3).
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Another registry.
pub(super) struct Source {
    web: Web,
    authorization: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigBody {
    compatibility_level: Option<String>,
    normalize: Option<bool>,
}

#[derive(Deserialize)]
struct ModeBody {
    mode: Option<String>,
}

impl Source {
    /// The registry at `url`, which gets `authorization` with each request.
    pub(super) fn new(url: &str, ca_file: Option<&str>, authorization: Option<String>) -> anyhow::Result<Source> {
        let tls = Connector::of_client(&ca_file.map(|path| ("ssl.ca.location", path)).into_iter().collect());
        let web = Web::new(url, tls).filter(|_| !url.contains(['?', '#'])).context(
            "the URL must begin with https:// or http://, and have no user or query: log in with --user or --token-stdin",
        )?;
        if let Some(error) = web.tls_error() {
            bail!("check --ca-file: {error}");
        }
        Ok(Source { web, authorization })
    }

    /// Reads all subjects and settings.
    pub(super) async fn read(&self) -> anyhow::Result<Archive> {
        self.read_archive().await.with_context(|| format!("nothing was imported from {}", self.web))
    }

    async fn read_archive(&self) -> anyhow::Result<Archive> {
        let names = self.subject_names().await?;
        let config = self.config("/config").await?;
        let mode = self.mode("/mode").await?.unwrap_or_default();
        let subjects = stream::iter(names).map(|name| self.subject(name, mode)).buffered(CONCURRENT_SUBJECTS);
        Ok(Archive { config, mode, subjects: subjects.try_collect().await? })
    }

    /// Some registries shorten a long list without saying so, and others ignore `offset`. So this asks for the rest
    /// until a response has no new name.
    async fn subject_names(&self) -> anyhow::Result<BTreeSet<String>> {
        // The first request is not retried, so that a wrong address is reported at once.
        let path = "/subjects?deleted=true";
        let names: Option<BTreeSet<String>> = parse(path, self.send(path).await.map_err(|cause| anyhow!(cause))?)?;
        let mut names = names.context("it has no /subjects: check that the URL is that of a schema registry")?;
        loop {
            let offset = names.len();
            names.extend(self.require::<Vec<String>>(&format!("{path}&offset={offset}")).await?);
            if names.len() == offset {
                return Ok(names);
            }
        }
    }

    async fn subject(&self, subject: String, registry_mode: Mode) -> anyhow::Result<ArchivedSubject> {
        let name = utf8_percent_encode(&subject, RESERVED).to_string();
        let path = format!("/subjects/{name}/versions");
        let all: Vec<i32> = self.require(&format!("{path}?deleted=true")).await?;
        // A soft-deleted subject is not found. Older registries do not mark soft-deleted versions in any other way.
        let live: Vec<i32> = self.get(&path).await?.unwrap_or_default();
        let mut versions = Vec::new();
        for number in all {
            let version: ArchivedVersion = self.require(&format!("{path}/{number}?deleted=true")).await?;
            versions.push(ArchivedVersion { deleted: !live.contains(&number), ..version });
        }
        let config = self.config(&format!("/config/{name}?defaultToGlobal=false")).await?;
        // Some registries respond with the inherited mode, which is READONLY while users move away.
        let mode = self.mode(&format!("/mode/{name}?defaultToGlobal=false")).await?;
        Ok(ArchivedSubject { subject, config, mode: mode.filter(|mode| *mode != registry_mode), versions })
    }

    async fn config(&self, path: &str) -> anyhow::Result<Config> {
        let Some(ConfigBody { compatibility_level, normalize }) = self.get(path).await? else {
            return Ok(Config::default());
        };
        let level = compatibility_level.map(|name| name.parse()).transpose();
        Ok(Config { level: level.ok().with_context(|| format!("GET {path}: unknown compatibility level"))?, normalize })
    }

    /// `None` also if the registry has no modes, or one that Ottla lacks.
    async fn mode(&self, path: &str) -> anyhow::Result<Option<Mode>> {
        Ok(self.get::<ModeBody>(path).await?.and_then(|body| body.mode?.parse().ok()))
    }

    async fn require<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        let found = self.get(path).await?;
        found.with_context(|| format!("GET {path}: not found; if it was just deleted, run the command again"))
    }

    /// `None` if there is no such page.
    async fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<Option<T>> {
        let mut retry = Retry::within(RETRY_MAX);
        loop {
            match self.send(path).await {
                Ok(response) => return parse(path, response),
                Err(cause) => ensure!(retry.pause().await, "GET {path}: {cause}"),
            }
        }
    }

    async fn send(&self, path: &str) -> Result<Response, String> {
        let request = Request {
            path,
            authorization: self.authorization.as_deref(),
            // Without it, a registry leaves out GUIDs.
            headers: &[("Confluent-Accept-Unknown-Properties", "true")],
            form: None,
            expected_errors: &[400, 401, 403, 404, 405, 422],
            response_bytes_max: RESPONSE_BYTES_MAX,
        };
        self.web.send(&TcpTransport, &request).await
    }
}

fn parse<T: DeserializeOwned>(path: &str, Response { status, body }: Response) -> anyhow::Result<Option<T>> {
    match status {
        200..300 => serde_json::from_str(&body).map(Some).map_err(|error| {
            anyhow!("GET {path}: the response is not that of a schema registry (at column {})", error.column())
        }),
        404 | 405 => Ok(None),
        401 => bail!("the login is missing or wrong (401): use --user with --password-stdin, or --token-stdin"),
        403 => bail!("GET {path}: access is denied (403): check the user's rights, and the host name in the URL"),
        _ => bail!("GET {path}: the status is {status}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_with_a_secret_is_rejected_and_not_quoted() {
        for url in ["https://user:s3cret@registry", "http://registry/?token=s3cret", "ftp://s3cret"] {
            let error = format!("{:#}", Source::new(url, None, None).err().unwrap());
            assert!(error.contains("--user") && !error.contains("s3cret"), "{error}");
        }
    }

    #[test]
    fn a_version_needs_only_the_fields_of_the_oldest_registries() {
        let body =
            r#"{"subject":"s","version":2,"id":7,"schema":"\"int\"","schemaType":null,"references":null,"ts":1}"#;
        let version: ArchivedVersion = parse("/", Response { status: 200, body: body.to_owned() }).unwrap().unwrap();
        assert_eq!((version.schema_type.name(), version.guid, version.references), ("AVRO", None, vec![]));
    }
}
