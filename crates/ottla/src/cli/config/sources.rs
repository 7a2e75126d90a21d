//! [`Sources`]: the places that a node reads its settings from.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use ottla_settings::{Endpoint, Examination, Files, PropertiesFile};
use ottla_storage::disk::{OsDisk, read_file};

/// The largest properties file that is read, in bytes.
const PROPERTIES_LEN_MAX: u64 = 1 << 20;

/// The arguments that give a node its settings, beside the environment.
#[derive(Clone, Debug, Default, clap::Args)]
pub(in crate::cli) struct Sources {
    /// Settings in the format of Kafka's server.properties
    #[arg(value_name = "FILE.properties")]
    file: Option<PathBuf>,

    /// A setting that wins over the file and over KAFKA_* variables; may be given more than once
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
}

impl Sources {
    /// A file, without overrides.
    pub(in crate::cli) fn of_file(path: impl Into<PathBuf>) -> Sources {
        Sources { file: Some(path.into()), ..Sources::default() }
    }

    /// The file, if one is named.
    pub(in crate::cli) fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Reads and checks the settings. Errors: the file cannot be read.
    pub(in crate::cli) fn examine(&self) -> anyhow::Result<Examination> {
        self.examine_with(None, [])
    }

    /// The same with one more listener, and more overrides.
    pub(in crate::cli) fn examine_with(
        &self,
        listener: Option<&Endpoint>,
        settings: impl IntoIterator<Item = String>,
    ) -> anyhow::Result<Examination> {
        let content = self.file.as_ref().map(|path| -> anyhow::Result<Vec<u8>> {
            let content = read_file(&OsDisk, path, PROPERTIES_LEN_MAX)?;
            content.with_context(|| format!("{}: no such file", path.display()))
        });
        let content = content.transpose()?;
        let name = self.file.as_ref().map(|path| path.display().to_string()).unwrap_or_default();
        let file = content.as_ref().map(|content| PropertiesFile { name: &name, content });
        let overrides = Vec::from_iter(self.overrides.iter().cloned().chain(settings));
        Ok(Examination::with_listener(file, std::env::vars_os(), &overrides, listener, &OsFiles))
    }
}

/// The files of this machine, for config providers.
pub(in crate::cli) struct OsFiles;

impl Files for OsFiles {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        ottla_security::files::read(path)
    }

    #[expect(clippy::disallowed_methods, reason = "these files are configuration, of which a simulated node has none")]
    fn real_path(&self, path: &Path) -> io::Result<PathBuf> {
        std::fs::canonicalize(path)
    }
}
