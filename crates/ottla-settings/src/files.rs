//! [`Files`]: the files that values are taken from, which the caller opens for this crate.

use std::io;
use std::path::{Path, PathBuf};

use crate::text::{check_encoding, decode_text};

/// The files of config providers, and those that the variables of Bitnami's image name.
pub trait Files {
    /// The content of a small regular file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// The absolute path without links and `..`. Errors: nothing is there.
    fn real_path(&self, path: &Path) -> io::Result<PathBuf>;
}

impl dyn Files + '_ {
    /// The text of a file. The error names the file, and nothing of its content.
    pub(crate) fn text(&self, path: &Path) -> Result<String, String> {
        let content = self.read(path).map_err(|error| format!("{}: {error}", path.display()))?;
        decode_text(&content).ok_or_else(|| format!("{} is not a text file in UTF-8", path.display()))
    }

    /// The text of a file that is one value, such as a password.
    pub(crate) fn value(&self, path: &Path) -> Result<String, String> {
        let text = self.text(path)?;
        check_encoding(&text).map_err(|what| format!("{}: {what}", path.display()))?;
        Ok(text)
    }

    pub(crate) fn exists(&self, path: impl AsRef<Path>) -> bool {
        self.real_path(path.as_ref()).is_ok()
    }
}

/// Absolute paths with their content, in place of a disk.
pub(crate) struct FilesInMemory<'a>(pub(crate) &'a [(&'a str, &'a str)]);

impl Files for FilesInMemory<'_> {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let real = self.real_path(path)?;
        let found = self.0.iter().find(|(file, _)| Path::new(file) == real);
        found.map(|(_, content)| content.as_bytes().to_vec()).ok_or_else(|| io::ErrorKind::IsADirectory.into())
    }

    fn real_path(&self, path: &Path) -> io::Result<PathBuf> {
        let mut real = PathBuf::from("/");
        for part in path {
            if part == ".." {
                real.pop();
            } else {
                real.push(part);
            }
        }
        let exists = self.0.iter().any(|(file, _)| Path::new(file).starts_with(&real));
        if exists { Ok(real) } else { Err(io::ErrorKind::NotFound.into()) }
    }
}
