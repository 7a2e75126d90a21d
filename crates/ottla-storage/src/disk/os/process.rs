//! The process's rules for files: how many it may have open, how long they may be, and who may read them.

use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit};

/// Raises the process's limit of open files to its hard limit, and returns the limit afterwards.
pub fn raise_open_files_limit() -> u64 {
    let limit = rustix::process::getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    let current = match rustix::process::setrlimit(Resource::Nofile, raised) {
        Ok(()) => limit.maximum,
        Err(_) => limit.current,
    };
    current.unwrap_or(u64::MAX)
}

/// Makes writes beyond the process's limit of file lengths (`ulimit -f`) fail like those on a full disk. Without this call they end the
/// process (SIGXFSZ).
#[expect(unsafe_code, reason = "rustix does not set signal handlers")]
pub fn survive_file_length_limit() {
    // SAFETY: the signal is ignored, so no handler of this process ever runs.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
}

/// Closes all files and folders that the process creates from now on to other users. The umask still decides on the rights of its group.
pub fn close_new_files_to_others() {
    // The umask can only be read by setting it.
    let inherited = rustix::process::umask(Mode::RWXG | Mode::RWXO);
    rustix::process::umask(inherited | Mode::RWXO);
}
