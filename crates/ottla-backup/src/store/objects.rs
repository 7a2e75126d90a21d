//! [`Objects`]: the [`Store`] of a real bucket or directory.

use std::error::Error as StdError;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt as _;
use std::sync::{Arc, OnceLock};
use std::{fmt, fs, io, iter};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectStoreExt as _, PutMode};
use ottla_net::transport::Transport;
use ottla_settings::{Bucket, BucketUrl};

use super::clouds::{self, Client};
use super::http::Connector;
use super::{Store, StoreError, Visit};

/// The most characters of a store's own error message that are shown.
const MESSAGE_CHARS_MAX: usize = 200;

/// The objects under a [`BucketUrl`].
pub struct Objects {
    url: BucketUrl,
    settings: Bucket,
    transport: Arc<dyn Transport>,
    client: OnceLock<Client>,
}

impl Objects {
    /// The store that `settings` name, if any. Nothing is read or sent before its first call.
    pub fn new(settings: &Bucket, transport: Arc<dyn Transport>) -> Option<Objects> {
        Some(Objects {
            url: settings.url.parse().ok()?,
            settings: settings.clone(),
            transport,
            client: OnceLock::new(),
        })
    }

    fn client(&self) -> Result<&Client, StoreError> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }
        let client = match &self.url {
            BucketUrl::Directory(_) => {
                Client { store: Box::new(LocalFileSystem::new().with_fsync(true)), secrets: Vec::new() }
            }
            BucketUrl::Remote { cloud, name, .. } => {
                let http = Connector::new(self.transport.clone(), self.settings.ca_location.as_deref());
                clouds::client(*cloud, name, &self.settings, http).map_err(StoreError::Denied)?
            }
        };
        Ok(self.client.get_or_init(|| client))
    }

    fn path(&self, key: &str) -> Result<Path, StoreError> {
        let path = match &self.url {
            BucketUrl::Directory(directory) => format!("{}/{key}", directory.display()),
            BucketUrl::Remote { prefix, .. } => format!("{prefix}/{key}"),
        };
        Path::parse(path).map_err(|error| StoreError::Denied(error.to_string()))
    }

    /// Checks that the parent of a directory exists, which it does not if a disk is not mounted. With `creates`, creates the directory
    /// for its owner alone.
    #[expect(clippy::disallowed_methods, reason = "this is the seam, and a mount that hangs must not hold the workers")]
    async fn prepare_directory(&self, creates: bool) -> Result<(), StoreError> {
        let BucketUrl::Directory(path) = self.url.clone() else { return Ok(()) };
        let prepare = move || {
            let parent = path.parent().unwrap_or(&path);
            if !parent.try_exists()? {
                return Err(io::Error::other(format!("the directory {} does not exist", parent.display())));
            }
            if creates && !path.try_exists()? {
                fs::DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
                fs::File::open(parent)?.sync_all()?;
            }
            Ok(())
        };
        let prepared = tokio::task::spawn_blocking(prepare).await.unwrap_or_else(|error| Err(error.into()));
        prepared.map_err(|error| StoreError::Denied(error.to_string()))
    }
}

#[async_trait]
impl Store for Objects {
    async fn create(&self, key: &str, parts: Vec<Bytes>) -> Result<(), StoreError> {
        self.prepare_directory(true).await?;
        let client = self.client()?;
        match client.store.put_opts(&self.path(key)?, parts.into_iter().collect(), PutMode::Create.into()).await {
            Ok(_) => Ok(()),
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Err(StoreError::Exists),
            Err(error) => Err(client.explain(&error)),
        }
    }

    async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError> {
        let (client, path) = (self.client()?, self.path(key)?);
        let options = GetOptions { range: range.clone().map(Into::into), ..GetOptions::default() };
        match async { client.store.get_opts(&path, options).await?.bytes().await }.await {
            Ok(bytes) => Ok(bytes),
            Err(Error::NotFound { .. }) => Err(StoreError::NotFound),
            Err(error) => match (range, client.store.head(&path).await) {
                (Some(range), Ok(object)) if object.size <= range.start => Ok(Bytes::new()),
                _ => Err(client.explain(&error)),
            },
        }
    }

    async fn list(&self, directory: &str, after: Option<&str>, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        self.prepare_directory(false).await?;
        let (client, prefix) = (self.client()?, self.path(directory)?);
        let mut objects = match after {
            Some(key) => client.store.list_with_offset(Some(&prefix), &self.path(key)?),
            None => client.store.list(Some(&prefix)),
        };

        while let Some(object) = objects.try_next().await.map_err(|error| client.explain(&error))? {
            let key = object.location.as_ref().strip_prefix(prefix.as_ref()).map(|name| format!("{directory}{name}"));
            key.iter().filter(|key| Some(key.as_str()) > after).for_each(|key| visit(key, object.size));
        }
        Ok(())
    }

    async fn delete(&self, keys: &[String]) -> Result<(), StoreError> {
        let client = self.client()?;
        let paths: Vec<_> = keys.iter().map(|key| self.path(key)).collect::<Result<_, _>>()?;
        let mut results = client.store.delete_stream(stream::iter(paths).map(Ok).boxed());
        while let Some(result) = results.next().await {
            match result {
                Ok(_) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(client.explain(&error)),
            }
        }
        Ok(())
    }
}

impl Client {
    /// Only the innermost cause is shown: the others have the URL, which may have a signature.
    fn explain(&self, error: &Error) -> StoreError {
        let cause = iter::successors(Some(error as &dyn StdError), |error| (*error).source()).last();
        explain(&cause.map(ToString::to_string).unwrap_or_default(), &self.secrets)
    }
}

/// Reduces a response to its status and its code, because stores quote the request in their XML.
fn explain(cause: &str, secrets: &[String]) -> StoreError {
    let shown = |text: &str| {
        let text = clouds::hide(secrets, text.to_owned());
        String::from_iter(text.chars().take_while(|c| !c.is_control()).take(MESSAGE_CHARS_MAX))
    };
    let Some((_, response)) = cause.split_once("status code: ") else { return StoreError::Failed(shown(cause)) };
    let status = response.split(':').next().unwrap_or_default();
    let code = response.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
    let detail = shown(&code.map_or_else(|| status.to_owned(), |code| format!("{status}, {code}")));

    let meaning = match (status.split(' ').next(), code) {
        (_, Some("RequestTimeTooSkewed")) => "the clock of this broker is wrong",
        (_, Some("AuthorizationHeaderMalformed")) | (Some("301" | "307"), _) => "check bucket.region",
        (Some("401" | "403"), _) => "access is denied: check the credentials and their permissions",
        (Some("404"), _) => "the bucket does not exist",
        (Some("501"), _) => "the store lacks a feature that the backup needs, such as conditional writes",
        _ => return StoreError::Failed(format!("the response is {detail}")),
    };
    StoreError::Denied(format!("{meaning} ({detail})"))
}

impl fmt::Debug for Objects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.url.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::transport::TcpTransport;

    use super::*;

    fn objects_in(directory: &std::path::Path) -> Objects {
        let loaded = ottla_settings::load(None, &[format!("bucket.url=file://{}", directory.display())]).unwrap();
        Objects::new(&loaded.broker.bucket, Arc::new(TcpTransport)).unwrap()
    }

    async fn listed(store: &Objects, after: Option<&str>) -> Vec<(String, u64)> {
        let mut listed = Vec::new();
        store.list("a", after, &mut |key, size| listed.push((key.to_owned(), size))).await.unwrap();
        listed
    }

    #[tokio::test]
    async fn a_directory_is_created_by_its_first_object_which_is_never_overwritten() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("100% Bäckup #1");
        let store = objects_in(&directory);
        assert_eq!(listed(&store, None).await, []);
        assert!(!directory.exists());

        store.create("a/1", vec!["he".into(), "llo".into()]).await.unwrap();
        store.create("a/2", Vec::new()).await.unwrap();
        assert!(directory.join("a/1").exists());
        assert_eq!(store.create("a/1", Vec::new()).await, Err(StoreError::Exists));
        assert_eq!(store.get("a/1", Some(3..99)).await, Ok("lo".into()));
        assert_eq!(store.get("a/2", Some(0..99)).await, Ok(Bytes::new()));
        assert_eq!(listed(&store, Some("a/1")).await, [("a/2".to_owned(), 0)]);

        store.delete(&["a/0".to_owned(), "a/1".to_owned()]).await.unwrap();
        assert_eq!(store.get("a/1", None).await, Err(StoreError::NotFound));
    }

    #[tokio::test]
    async fn a_disk_that_is_not_mounted_gets_no_objects() {
        let parent = tempfile::tempdir().unwrap();
        let created = objects_in(&parent.path().join("disk/backup")).create("a/1", Vec::new()).await;
        assert!(matches!(created, Err(StoreError::Denied(message)) if message.ends_with("disk does not exist")));
    }

    #[test]
    fn errors_show_neither_keys_nor_signatures() {
        let response = "status code: 403 Forbidden: <Code>SignatureDoesNotMatch</Code><SignatureProvided>5eC2e7";
        assert!(explain(response, &[]).to_string().ends_with("permissions (403 Forbidden, SignatureDoesNotMatch)"));
        assert_eq!(explain("bad key hunter2", &["hunter2".to_owned()]).to_string(), "bad key [hidden]");
    }
}
