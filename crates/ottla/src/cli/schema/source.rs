//! [`Source`]: another registry, read through Confluent's REST interface with GET requests only.
//!
//! No error quotes the URL's text or a response's body, since either may hold a secret.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use ottla_admin::schemas::{Archive, ArchivedSubject, ArchivedVersion};
use ottla_client::Retry;
use ottla_net::transport::Dialer;
use ottla_protocol::registry::{Config, Level, Mode};
use ottla_security::tls::Connector;
use ottla_security::web::{Request, Response, Web};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

/// The number of subjects that are read at once.
const CONCURRENT_SUBJECTS: usize = 8;

/// The longest response, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The time for which a request is retried.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// The characters that are escaped in a segment of a path (RFC 3986, 2.3).
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The settings that clients may rely on, and that Ottla does not have.
const UNSUPPORTED_SETTINGS: [&str; 8] = [
    "alias",
    "aliasForDeks",
    "compatibilityGroup",
    "compatibilityPolicy",
    "defaultMetadata",
    "defaultRuleSet",
    "overrideMetadata",
    "overrideRuleSet",
];

/// The settings of the source that are not copied, each with the places that have it.
pub(super) type Dropped = BTreeMap<&'static str, Vec<String>>;

/// Another registry.
pub(super) struct Source {
    web: Web,
    dialer: Dialer,
    authorization: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigBody {
    compatibility_level: Option<String>,
    normalize: Option<bool>,
    #[serde(flatten)]
    others: BTreeMap<String, Option<IgnoredAny>>,
}

#[derive(Deserialize)]
struct ModeBody {
    mode: Option<String>,
}

impl ConfigBody {
    fn unsupported(&self) -> Vec<&'static str> {
        let is_set = |name: &&str| self.others.get(*name).is_some_and(Option::is_some);
        UNSUPPORTED_SETTINGS.into_iter().filter(is_set).collect()
    }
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
        Ok(Source { web, dialer: Dialer::of_system(), authorization })
    }

    /// Reads all subjects and settings.
    pub(super) async fn read(&self) -> anyhow::Result<(Archive, Dropped)> {
        self.read_archive().await.with_context(|| format!("nothing was imported from {}", self.web))
    }

    async fn read_archive(&self) -> anyhow::Result<(Archive, Dropped)> {
        let names = self.subject_names().await?;
        let (config, unsupported) = self.config("/config").await?;
        let mode = self.mode("/mode").await?.unwrap_or_default();
        let mut subjects = stream::iter(names).map(|name| self.subject(name, mode)).buffered(CONCURRENT_SUBJECTS);
        let mut archive = Archive { config, mode, ..Archive::default() };
        let mut dropped = Dropped::new();
        for setting in unsupported {
            dropped.entry(setting).or_default().push("the registry's settings".to_owned());
        }
        while let Some((subject, unsupported)) = subjects.try_next().await? {
            for setting in unsupported {
                dropped.entry(setting).or_default().push(subject.subject.clone());
            }
            archive.subjects.push(subject);
        }
        Ok((archive, dropped))
    }

    async fn subject_names(&self) -> anyhow::Result<BTreeSet<String>> {
        // The first request is not retried, so that a wrong address is reported at once.
        let path = "/subjects?deleted=true";
        let names: Option<BTreeSet<String>> = parse(path, self.send(path).await.map_err(|cause| anyhow!(cause))?)?;
        let names = names.context("it has no /subjects: check that the URL is that of a schema registry")?;
        complete(names, async |offset: usize| self.require::<Vec<String>>(&format!("{path}&offset={offset}")).await)
            .await
    }

    /// A subject, and its unsupported settings.
    async fn subject(
        &self,
        subject: String,
        registry_mode: Mode,
    ) -> anyhow::Result<(ArchivedSubject, Vec<&'static str>)> {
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
        let (config, unsupported) = self.config(&format!("/config/{name}?defaultToGlobal=false")).await?;
        // Some registries respond with the inherited mode, which is READONLY while users move away.
        let mode = self.mode(&format!("/mode/{name}?defaultToGlobal=false")).await?;
        Ok((
            ArchivedSubject { subject, config, mode: mode.filter(|mode| *mode != registry_mode), versions },
            unsupported,
        ))
    }

    /// The settings that Ottla has, and the names of the unsupported ones.
    async fn config(&self, path: &str) -> anyhow::Result<(Config, Vec<&'static str>)> {
        let body = self.get::<ConfigBody>(path).await?.unwrap_or_default();
        let level = body.compatibility_level.as_deref().map(str::parse::<Level>).transpose();
        let level = level.ok().with_context(|| format!("GET {path}: unknown compatibility level"))?;
        Ok((Config { level, normalize: body.normalize }, body.unsupported()))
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
        self.web.send(&self.dialer, &request).await
    }
}

/// Adds the rest of a list to its first `names`. Some registries shorten a long list without saying so, and others
/// ignore the offset. So this asks until a response has no new name.
async fn complete(
    mut names: BTreeSet<String>,
    names_from: impl AsyncFn(usize) -> anyhow::Result<Vec<String>>,
) -> anyhow::Result<BTreeSet<String>> {
    loop {
        let offset = names.len();
        names.extend(names_from(offset).await?);
        if names.len() == offset {
            return Ok(names);
        }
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

    #[tokio::test]
    async fn a_capped_list_is_completed_and_an_ignored_offset_ends_it() {
        let all = ["a", "b", "c", "d", "e"].map(str::to_owned);
        let capped = async |offset: usize| anyhow::Ok(Vec::from_iter(all.iter().skip(offset).take(2).cloned()));
        let first = BTreeSet::from_iter(all[..2].iter().cloned());
        let whole = BTreeSet::from(all.clone());
        assert_eq!(complete(first, capped).await.unwrap(), whole);
        assert_eq!(complete(whole.clone(), async |_: usize| anyhow::Ok(all.to_vec())).await.unwrap(), whole);
    }

    #[test]
    fn unsupported_settings_are_noticed_unless_they_are_null() {
        let body = r#"{"normalize":true,"alias":"a","defaultRuleSet":{"domainRules":[]},"defaultMetadata":null,"x":1}"#;
        let config: ConfigBody = parse("/", Response { status: 200, body: body.to_owned() }).unwrap().unwrap();
        assert_eq!((config.normalize, config.unsupported()), (Some(true), vec!["alias", "defaultRuleSet"]));
    }

    #[test]
    fn a_version_needs_only_the_fields_of_the_oldest_registries() {
        let body =
            r#"{"subject":"s","version":2,"id":7,"schema":"\"int\"","schemaType":null,"references":null,"ts":1}"#;
        let version: ArchivedVersion = parse("/", Response { status: 200, body: body.to_owned() }).unwrap().unwrap();
        assert_eq!((version.schema_type.name(), version.guid, version.references), ("AVRO", None, vec![]));
    }
}
