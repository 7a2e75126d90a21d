//! The config and the mode of the registry and of each subject. A subject need not exist to have them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_protocol::registry::{Config, Deleted, Error, ErrorKind, Mode, Reply};

use super::catalog::Catalog;
use super::record::Record;
use super::shard::Decision;

/// The key of the whole registry's settings. No subject has it.
const GLOBAL: &str = "";

/// The most subjects with a config, and the most with a mode.
const SETTINGS_MAX: usize = 100_000;

impl Catalog {
    /// The config that applies to `subject`. It has every field.
    pub(super) fn config_of(&self, subject: &str) -> Config {
        let layers = || [subject, GLOBAL].into_iter().filter_map(|key| self.configs.get(key));
        Config {
            level: Some(layers().find_map(|config| config.level).unwrap_or_default()),
            normalize: Some(layers().find_map(|config| config.normalize).unwrap_or_default()),
        }
    }

    /// The mode that applies to `subject`.
    pub(super) fn mode_of(&self, subject: &str) -> Mode {
        self.modes.get(subject).or_else(|| self.modes.get(GLOBAL)).copied().unwrap_or_default()
    }

    /// Errors: `NotPermitted` in [`Mode::ReadOnly`].
    pub(super) fn check_writable(&self, subject: &str) -> Result<(), Error> {
        if self.mode_of(subject) != Mode::ReadOnly {
            return Ok(());
        }
        let owner = if subject == GLOBAL { "The registry".to_owned() } else { format!("Subject '{subject}'") };
        Err(Error::new(ErrorKind::NotPermitted, format!("{owner} is in read-only mode: set the mode READWRITE first")))
    }

    pub(super) fn config(&self, subject: Option<&str>, inherit: bool) -> Result<Config, Error> {
        match subject {
            Some(subject) if !inherit => self.configs.get(subject).cloned().ok_or_else(|| {
                Error::new(ErrorKind::ConfigNotFound, format!("Subject '{subject}' has no config of its own"))
            }),
            _ => Ok(self.config_of(key(subject))),
        }
    }

    pub(super) fn mode(&self, subject: Option<&str>, inherit: bool) -> Result<Mode, Error> {
        match subject {
            Some(subject) if !inherit => self.modes.get(subject).copied().ok_or_else(|| {
                Error::new(ErrorKind::ModeNotFound, format!("Subject '{subject}' has no mode of its own"))
            }),
            _ => Ok(self.mode_of(key(subject))),
        }
    }

    pub(super) fn decide_set_config(&self, subject: Option<&str>, change: &Config) -> Result<Decision, Error> {
        let key = key(subject);
        self.check_writable(key)?;
        check_count(&self.configs, key)?;
        let old = self.configs.get(key).cloned().unwrap_or_default();
        let new = Config { level: change.level.or(old.level), normalize: change.normalize.or(old.normalize) };
        let record = (new != old).then(|| Record::Config(key.into(), Some(new)));
        Ok(Decision { records: Vec::from_iter(record), reply: Reply::Config(change.clone()) })
    }

    pub(super) fn decide_delete_config(&self, subject: Option<&str>) -> Result<Decision, Error> {
        let key = key(subject);
        self.check_writable(key)?;
        let reply = Reply::Config(self.config(subject, false)?);
        let record = self.configs.contains_key(key).then(|| Record::Config(key.into(), None));
        Ok(Decision { records: Vec::from_iter(record), reply })
    }

    pub(super) fn decide_set_mode(&self, subject: Option<&str>, mode: Mode, force: bool) -> Result<Decision, Error> {
        let key = key(subject);
        check_count(&self.modes, key)?;
        if mode == Mode::Import && self.mode_of(key) != Mode::Import && !force && self.has_versions(subject) {
            let message = "Cannot import since there are schemas already: delete them permanently, or use force";
            return Err(Error::new(ErrorKind::NotPermitted, message));
        }
        let record = (self.modes.get(key) != Some(&mode)).then(|| Record::Mode(key.into(), Some(mode)));
        Ok(Decision { records: Vec::from_iter(record), reply: Reply::Mode(mode) })
    }

    pub(super) fn decide_delete_mode(&self, subject: Option<&str>) -> Result<Decision, Error> {
        let key = key(subject);
        let reply = Reply::Mode(self.mode(subject, false)?);
        let record = self.modes.contains_key(key).then(|| Record::Mode(key.into(), None));
        Ok(Decision { records: Vec::from_iter(record), reply })
    }

    /// Soft-deleted versions count, because they keep their ids.
    fn has_versions(&self, subject: Option<&str>) -> bool {
        subject.map_or(!self.uses.is_empty(), |subject| self.latest(subject, Deleted::Include).is_ok())
    }
}

fn key(subject: Option<&str>) -> &str {
    subject.unwrap_or(GLOBAL)
}

fn check_count<T>(settings: &BTreeMap<Arc<str>, T>, key: &str) -> Result<(), Error> {
    if settings.len() < SETTINGS_MAX || key == GLOBAL || settings.contains_key(key) {
        return Ok(());
    }
    Err(Error::new(ErrorKind::TooLarge, format!("At most {SETTINGS_MAX} subjects can have settings of their own")))
}
