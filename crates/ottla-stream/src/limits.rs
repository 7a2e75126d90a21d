//! The limits of a stream. Redis has none of them, because only its memory limits it.

use crate::Error;

/// The size at which a reply that must be complete, such as that of XRANGE, becomes an error.
pub(crate) const REPLY_BYTES_MAX: usize = 64 << 20;

/// The size at which XREAD, XREADGROUP and XAUTOCLAIM stop. Their clients continue where the reply ends.
pub(crate) const READ_BYTES_MAX: usize = 32 << 20;

/// The size of replies after which [`crate::Stream::run`] leaves the remaining commands to its next call.
pub(crate) const RUN_BYTES_MAX: usize = 8 << 20;

/// The pending entries of a group.
pub(crate) const PENDING_MAX: usize = count_limit(1_000_000);

/// The separate ranges of deleted entries in a stream.
pub(crate) const DELETED_RANGES_MAX: usize = count_limit(100_000);

/// The groups of a stream.
pub(crate) const GROUPS_MAX: usize = count_limit(10_000);

/// The consumers of a group.
pub(crate) const CONSUMERS_MAX: usize = count_limit(100_000);

/// The length of the name of a group or a consumer.
pub(crate) const NAME_BYTES_MAX: usize = 1024;

/// Fails if a reply of `bytes` is too large.
pub(crate) fn check_reply(bytes: usize) -> Result<(), Error> {
    if bytes > REPLY_BYTES_MAX {
        let mebibytes = REPLY_BYTES_MAX >> 20;
        return Err(Error::new(format!(
            "ERR the reply would exceed {mebibytes} MiB: use COUNT, or ask for fewer entries"
        )));
    }
    Ok(())
}

/// Fails if `name` is too long. `subject` is `group` or `consumer`.
pub(crate) fn check_name(subject: &str, name: &[u8]) -> Result<(), Error> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Error::new(format!("ERR the name of a {subject} has at most {NAME_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// This crate's own tests have lower limits, which they reach in milliseconds.
const fn count_limit(count: usize) -> usize {
    if cfg!(test) { 500 } else { count }
}
