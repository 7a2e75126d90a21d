//! [`Objects`]: the [`Store`] of a real bucket or directory.

use std::ops::Range;
use std::os::unix::fs::DirBuilderExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, io};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectStoreExt as _, PutMode, PutOptions};
use ottla_net::timer::{self, Instant};
use ottla_net::transport::Transport;
use ottla_settings::{Bucket, BucketUrl, ConfigurationReader};
use tokio::sync::Mutex;

use super::clouds::{self, Client};
use super::explain::{Rejection, cause, explain};
use super::{Progress, Store, StoreError, Visit};

/// The least time between two readings of the keys and the authorities. Many requests are denied at once.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The objects under a [`BucketUrl`].
#[derive(derive_more::Debug)]
#[debug("{url:?}")]
pub struct Objects {
    url: BucketUrl,
    settings: Bucket,
    reader: Option<ConfigurationReader>,
    transport: Arc<dyn Transport>,
    loaded: Mutex<Option<Loaded>>,
    /// False once the store has rejected the kind of checksum that uploads have.
    takes_checksums: AtomicBool,
}

struct Loaded {
    client: Result<Arc<Client>, StoreError>,
    loaded_at: Instant,
}

impl Objects {
    /// The store that `settings` name, if any. `reader` finds keys that have changed. Nothing is read or sent before the first call.
    pub fn new(
        settings: &Bucket,
        reader: Option<ConfigurationReader>,
        transport: Arc<dyn Transport>,
    ) -> Option<Objects> {
        let url = settings.url.parse().ok()?;
        Some(Objects {
            url,
            settings: settings.clone(),
            reader,
            transport,
            loaded: Mutex::default(),
            takes_checksums: AtomicBool::new(true),
        })
    }

    async fn client(&self) -> Result<Arc<Client>, StoreError> {
        let mut loaded = self.loaded.lock().await;
        match &*loaded {
            Some(loaded) => loaded.client.clone(),
            None => loaded.insert(self.load(None).await).client.clone(),
        }
    }

    async fn load(&self, reader: Option<ConfigurationReader>) -> Loaded {
        let url = self.url.clone();
        let settings = self.settings.clone();
        let transport = self.transport.clone();
        let takes_checksums = self.takes_checksums.load(Ordering::Relaxed);
        let build = move || match url {
            BucketUrl::Directory(_) => Ok(Client {
                store: Box::new(LocalFileSystem::new().with_fsync(true)),
                secrets: Vec::new(),
                sends_checksums: false,
            }),
            BucketUrl::Remote { cloud, name, .. } => {
                clouds::client(cloud, &name, &current_settings(settings, reader), transport, takes_checksums)
            }
        };

        let client = on_own_thread(build).await.unwrap_or_else(|error| Err(error.to_string()));
        Loaded { client: client.map(Arc::new).map_err(StoreError::Denied), loaded_at: timer::now() }
    }

    /// Has later uploads go without a checksum. Returns false if `client` has sent none.
    async fn drop_checksums(&self, client: &Client) -> bool {
        if client.sends_checksums && self.takes_checksums.swap(false, Ordering::Relaxed) {
            tracing::info!("the store does not know CRC64NVME, so uploads have no checksum for it");
            *self.loaded.lock().await = Some(self.load(self.reader.clone()).await);
        }
        client.sends_checksums
    }

    fn path(&self, key: &str) -> Result<Path, StoreError> {
        let path = match &self.url {
            BucketUrl::Directory(directory) => format!("{}/{key}", directory.display()),
            BucketUrl::Remote { prefix, .. } => format!("{prefix}/{key}"),
        };
        Path::parse(path).map_err(|error| StoreError::Denied(error.to_string()))
    }

    /// Checks that the parent of a directory exists, which it does not if a disk is not mounted. With `creates`, creates the directory
    /// for its owner and its group.
    #[expect(clippy::disallowed_methods, reason = "this is the seam")]
    async fn prepare_directory(&self, creates: bool) -> Result<(), StoreError> {
        let BucketUrl::Directory(path) = self.url.clone() else { return Ok(()) };
        let prepare = move || {
            let parent = path.parent().unwrap_or(&path);
            if !parent.try_exists()? {
                let message = format!("the directory {} does not exist", parent.display());
                return Err(io::Error::new(io::ErrorKind::NotADirectory, message));
            }
            if creates && !path.try_exists()? {
                fs::DirBuilder::new().recursive(true).mode(0o770).create(&path)?;
                fs::File::open(parent)?.sync_all()?;
            }
            Ok(())
        };
        on_own_thread(prepare).await.flatten().map_err(|error| explain(&error, &[]))
    }
}

#[expect(clippy::disallowed_methods, reason = "this is the seam, and a mount that hangs must not hold the workers")]
async fn on_own_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    Ok(tokio::task::spawn_blocking(work).await?)
}

/// The settings as the node's files have them now. Keys for another store must not go to this one.
fn current_settings(at_start: Bucket, reader: Option<ConfigurationReader>) -> Bucket {
    let Some(configuration) = reader.and_then(|reader| reader.0()) else { return at_start };
    let current = configuration.broker.bucket;

    let is_same_store =
        current.url == at_start.url && current.endpoint == at_start.endpoint && current.region == at_start.region;
    if is_same_store { current } else { at_start }
}

#[async_trait]
impl Store for Objects {
    async fn create(&self, key: &str, parts: Vec<Bytes>, progress: Progress) -> Result<(), StoreError> {
        self.prepare_directory(true).await?;
        let client = self.client().await?;
        let mut options = PutOptions::from(PutMode::Create);
        options.extensions.insert(progress);

        match client.store.put_opts(&self.path(key)?, parts.into_iter().collect(), options).await {
            Ok(_) => Ok(()),
            Err(error) if is_rejection(&error, |it| it.is_collision()) => Err(client.explain(&error)),
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Err(StoreError::Exists),
            Err(error) if is_rejection(&error, |it| it.lacks_checksums()) && self.drop_checksums(&client).await => {
                Err(StoreError::Failed(client.explain(&error).to_string()))
            }
            Err(error) => Err(client.explain(&error)),
        }
    }

    async fn get(&self, key: &str, range: Option<Range<u64>>, progress: Progress) -> Result<Bytes, StoreError> {
        let client = self.client().await?;
        let path = self.path(key)?;
        let mut options = GetOptions { range: range.clone().map(Into::into), ..GetOptions::default() };
        options.extensions.insert(progress);

        let error = match async { client.store.get_opts(&path, options).await?.bytes().await }.await {
            Ok(bytes) => return Ok(bytes),
            Err(error) if is_rejection(&error, |it| it.lacks_bucket()) => return Err(client.explain(&error)),
            Err(Error::NotFound { .. }) => return Err(StoreError::NotFound),
            Err(error) => error,
        };

        // A range that begins behind the end is an error to the library.
        let has_other_cause = cause(&error).is::<io::Error>() || is_rejection(&error, |it| it.status() != Some(416));
        if let Some(range) = range
            && !has_other_cause
            && client.store.head(&path).await.is_ok_and(|object| object.size <= range.start)
        {
            return Ok(Bytes::new());
        }
        Err(client.explain(&error))
    }

    async fn list(&self, directory: &str, after: Option<&str>, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        self.prepare_directory(false).await?;
        let client = self.client().await?;
        let prefix = self.path(directory)?;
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
        let client = self.client().await?;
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

    async fn reload(&self) -> bool {
        if let BucketUrl::Directory(_) = self.url {
            return false;
        }

        let mut loaded = self.loaded.lock().await;
        if loaded.as_ref().is_none_or(|loaded| loaded.loaded_at.elapsed() >= RELOAD_INTERVAL) {
            *loaded = Some(self.load(self.reader.clone()).await);
        }
        true
    }
}

impl Client {
    fn explain(&self, error: &Error) -> StoreError {
        explain(error, &self.secrets)
    }
}

fn is_rejection(error: &Error, matches: fn(Rejection<'_>) -> bool) -> bool {
    Rejection::parse(&cause(error).to_string()).is_some_and(matches)
}

#[cfg(test)]
#[path = "objects_test.rs"]
mod tests;
