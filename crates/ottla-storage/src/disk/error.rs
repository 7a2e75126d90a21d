//! [`Error`]: a failed disk operation, with its path and cause.

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;

/// A failed disk operation. Cheap to clone, because one failed sync is reported to everyone who waited for it.
#[derive(Clone, PartialEq, Eq)]
pub struct Error {
    operation: &'static str,
    path: Arc<Path>,
    cause: Cause,
}

/// The cause of a failed disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// An error of the operating system, with its number (errno).
    Os(i32),
    /// The file ended before all bytes were read.
    UnexpectedEnd,
    /// The file is longer than the caller allows.
    TooLarge {
        /// Its length in bytes.
        len: u64,
        /// The length that the caller allows, in bytes.
        len_max: u64,
    },
    /// The file does not have the bytes that were written to it.
    Corrupt,
    /// The name leads to another file than the one that was written.
    Replaced,
    /// The file was put there while its log was open.
    NotLoaded,
    /// A volume was mounted over the log directory, or unmounted from it, while it was in use.
    OtherMount,
    /// The two names of a rename are in different folders.
    OtherFolder,
    /// The simulated machine has lost power, so that every operation fails.
    PowerLost,
}

impl Error {
    /// Creates the error of `operation`, a verb such as `open`, on the file at `path`.
    pub fn new(operation: &'static str, path: &Path, cause: Cause) -> Error {
        Error { operation, path: path.into(), cause }
    }

    /// Creates the error of an `operation` that found no file at `path`.
    pub(crate) fn not_found(operation: &'static str, path: &Path) -> Error {
        Error::new(operation, path, Cause::Os(Errno::NOENT.raw_os_error()))
    }

    pub(super) fn os(operation: &'static str, path: &Path, error: &io::Error) -> Error {
        // All errors that std and rustix report here come from a system call, except a few of std's own, which mean an invalid path.
        Error::new(operation, path, Cause::Os(error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error())))
    }

    /// The cause.
    pub fn cause(&self) -> Cause {
        self.cause
    }

    /// The path of the file or folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// True if the file or some of its bytes are gone, unlike after a lack of memory or of a permission.
    pub fn is_loss(&self) -> bool {
        self.cause == Cause::UnexpectedEnd || self.is_os(Errno::IO) || self.is_not_found()
    }

    /// True if the device has failed to carry out the operation (EIO).
    pub(crate) fn is_io(&self) -> bool {
        self.is_os(Errno::IO)
    }

    fn is_os(&self, errno: Errno) -> bool {
        self.cause == Cause::Os(errno.raw_os_error())
    }

    /// True if the disk or the writer's quota is full, or the file as long as the file system or the process's limit allows (ENOSPC,
    /// EDQUOT, EFBIG).
    pub fn is_no_space(&self) -> bool {
        [Errno::NOSPC, Errno::DQUOT, Errno::FBIG].into_iter().any(|errno| self.is_os(errno))
    }

    /// True if the system does not have the call or forbids it to this process (ENOSYS, EPERM), as a container's seccomp profile can.
    pub(super) fn is_refused_call(&self) -> bool {
        self.is_os(Errno::NOSYS) || self.is_os(Errno::PERM)
    }

    /// True if there is no such file or folder (ENOENT).
    pub fn is_not_found(&self) -> bool {
        self.is_os(Errno::NOENT)
    }

    /// True if the name is taken (EEXIST).
    pub fn is_already_exists(&self) -> bool {
        self.is_os(Errno::EXIST)
    }

    /// True if the process or the system has no file descriptor left (EMFILE, ENFILE). The caller can close some and try again.
    pub fn is_out_of_descriptors(&self) -> bool {
        self.is_os(Errno::MFILE) || self.is_os(Errno::NFILE)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.operation, self.path.display(), self.cause)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Os(errno) => io::Error::from_raw_os_error(*errno).fmt(f),
            Cause::UnexpectedEnd => f.write_str("the file ends too early"),
            Cause::TooLarge { len, len_max } => write!(f, "it has {len} bytes, more than the {len_max} that are read"),
            Cause::Corrupt => f.write_str("it does not have the bytes that were written"),
            Cause::Replaced => f.write_str("another file has replaced the one that was written"),
            Cause::NotLoaded => f.write_str("the file was put back while the node was running: restart the node"),
            Cause::OtherMount => f.write_str("its log directory is on another mount than at startup: restart the node"),
            Cause::OtherFolder => f.write_str("the new name is in another directory"),
            Cause::PowerLost => f.write_str("the simulated power is gone"),
        }
    }
}
