//! [`Keys`]: keeps the keys of an identity provider current.
//!
//! They are fetched at an interval, and when a token fits none. While the provider is down, the last keys stay in use.

use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::Jwt;
use super::key_set::KeySet;
use super::location::{Credentials, Location};
use crate::sasl::{Error, LoginFailure, Seams, Settings, jaas, read_text};

const URL_SETTING: &str = "sasl.oauthbearer.jwks.endpoint.url";
const TOKEN_SETTING: &str = "sasl.oauthbearer.jwks.endpoint.token.location";

/// The default of `sasl.oauthbearer.jwks.endpoint.refresh.ms`.
const INTERVAL: Duration = Duration::from_secs(3600);

/// The shortest pause between two fetches. Anybody can send a token that names an unknown key.
const PAUSE_MIN: Duration = Duration::from_secs(3);

/// The longest time that an authentication waits for a fetch.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The keys of one listener's identity provider.
pub(in crate::sasl) struct Keys {
    location: Location,
    /// The file of the bearer token that `location` demands.
    token: Option<Location>,
    interval: Duration,
    /// `None` until a fetch has succeeded.
    current: watch::Sender<Option<Arc<KeySet>>>,
    wanted: Notify,
    /// The error of the last fetch, if the one before has failed too.
    lasting_error: Mutex<Option<String>>,
}

impl Keys {
    /// A file is read at once. A provider is not asked yet, because a node has to start without it.
    pub(super) fn new(settings: Settings<'_>, options: &jaas::Options) -> Result<Keys, Error> {
        let missing = || Error(format!("set {URL_SETTING} to the identity provider's keys: tokens must be signed"));
        let location = Location::new(settings, URL_SETTING, options)?.ok_or_else(missing)?;

        let token = settings.get(TOKEN_SETTING).map(|path| Location::File(path.to_owned()));
        if token.is_some() && !settings.get(URL_SETTING).is_some_and(|url| url.starts_with("https://")) {
            return Err(Error(format!("{TOKEN_SETTING} needs a {URL_SETTING} that begins with https://")));
        }

        let read = |path| KeySet::parse(&read_text(path)?).map(Arc::new);
        let current = location.path().map(read).transpose().map_err(|error| Error(format!("{location}: {error}")))?;
        let interval = settings.duration("sasl.oauthbearer.jwks.endpoint.refresh.ms", Duration::from_millis);
        let current = watch::Sender::new(current);
        Ok(Keys {
            location,
            token,
            interval: interval.unwrap_or(INTERVAL),
            current,
            wanted: Notify::new(),
            lasting_error: Mutex::default(),
        })
    }

    /// Fetches the keys again and again.
    pub(in crate::sasl) async fn follow(self: Arc<Keys>, seams: Seams) {
        let (location, mut last_error) = (&self.location, None);
        loop {
            let fetched = self.fetch(&seams).await;
            let error = fetched.map(|keys| self.current.send_replace(Some(Arc::new(keys)))).err();
            match &error {
                _ if error == last_error => {}
                Some(error) => tracing::warn!(
                    code = "jwks-fetch-failed",
                    %location,
                    error,
                    "failed to fetch the JWKS of the identity provider"
                ),
                None => tracing::info!(%location, "fetched the JWKS of the identity provider after earlier failures"),
            }
            *self.lasting_error.lock() = error.clone().filter(|_| last_error.is_some());

            timer::sleep(PAUSE_MIN).await;
            if error.is_none() {
                let _ = timer::timeout(self.interval.saturating_sub(PAUSE_MIN), self.wanted.notified()).await;
            }
            last_error = error;
        }
    }

    /// The health problem of a file that has become unusable. Its last keys stay in use, but a node does not start with it.
    pub(in crate::sasl) fn problem(&self) -> Option<String> {
        let (path, error) = (self.location.path()?, self.lasting_error.lock().clone()?);
        Some(format!("the changed JWKS file {path} was rejected ({error}): correct it, or the node cannot restart"))
    }

    async fn fetch(&self, seams: &Seams) -> Result<KeySet, String> {
        // Kubernetes replaces the token every hour.
        let mut credentials = None;
        if let Some(file) = &self.token {
            let token = file.read(seams, None).await.map_err(|error| format!("{file}: {error}"))?;
            credentials = Some(Credentials { authorization: format!("Bearer {}", token.trim()), form: None });
        }

        KeySet::parse(&self.location.read(seams, credentials.as_ref()).await?)
    }

    /// Checks the signature of `token`. The first token with a new key waits for that.
    pub(super) async fn verify(&self, token: &Jwt<'_>) -> Result<(), LoginFailure> {
        let mut current = self.current.subscribe();
        let is_known = current.borrow().as_ref().is_some_and(|keys| keys.knows_key_of(token));
        if !is_known {
            self.wanted.notify_one();
            timer::timeout(WAIT_MAX, current.changed()).await.map(drop).map_err(|_| LoginFailure::NoKeys)?;
        }
        let keys = current.borrow().clone().ok_or(LoginFailure::NoKeys)?;
        if keys.has_signed(token) {
            return Ok(());
        }
        // Some providers give a new key the old one's id, or none.
        self.wanted.notify_one();
        Err(LoginFailure::Invalid("the identity provider has not signed the token"))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use ottla_base::SeededEntropy;
    use ottla_base::testing::InlineWorkers;
    use ottla_net::TaskScope;
    use tokio::runtime::Handle;

    use super::*;
    use crate::sasl::Mechanism;

    #[tokio::test(start_paused = true)]
    async fn a_file_that_stays_unusable_is_a_health_problem() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let valid = br#"{"keys":[]}"#;
        file.write_all(valid).unwrap();
        let url = format!("file:{}", file.path().display());
        let properties = [(URL_SETTING, url.as_str())].into_iter().collect();
        let settings = Settings { properties: &properties, mechanism: Mechanism::OAuthBearer };
        let keys = Arc::new(Keys::new(settings, &jaas::Options::default()).unwrap());

        file.write_all(b"garbage").unwrap();
        let scope = TaskScope::new("test", Handle::current(), Arc::new(SeededEntropy::new(1)));
        scope.spawn(keys.clone().follow(Seams { workers: Arc::new(InlineWorkers), ..Seams::of_system() }));
        timer::sleep(PAUSE_MIN / 2).await;
        assert_eq!(keys.problem(), None, "it may be half written");
        timer::sleep(PAUSE_MIN).await;
        assert!(keys.problem().is_some_and(|problem| problem.contains("not a JSON Web Key Set")));

        file.as_file().set_len(valid.len() as u64).unwrap();
        timer::sleep(PAUSE_MIN).await;
        assert_eq!(keys.problem(), None);
    }
}
