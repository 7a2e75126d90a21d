//! The limits of a stream. Redis has none of them, because only its memory limits it.

use std::time::Duration;

use ottla_base::memory;

use crate::Error;

/// The size at which a reply that must be complete, such as that of XRANGE, becomes an error.
pub(crate) fn reply_bytes_max() -> usize {
    memory::scaled(64 << 20)
}

/// The size at which XREAD, XREADGROUP and XAUTOCLAIM stop. Their clients continue where the reply ends.
pub(crate) fn read_bytes_max() -> usize {
    memory::scaled(32 << 20)
}

/// The size of replies after which [`crate::Stream::run`] leaves the remaining commands to its next call.
pub(crate) fn run_bytes_max() -> usize {
    memory::scaled(8 << 20)
}

/// The time for which a job waits for the bucket. It is below the 5 s after which many clients give up. The download goes on, and
/// serves the client's next attempt.
pub(crate) const BUCKET_WAIT_MAX: Duration = Duration::from_secs(4);

/// The pending entries of a group.
pub(crate) const PENDING_MAX: usize = count_limit(1_000_000);

/// The separate ranges of deleted entries in a stream.
pub(crate) const DELETED_RANGES_MAX: usize = count_limit(100_000);

/// The groups of a stream.
pub(crate) const GROUPS_MAX: usize = count_limit(10_000);

/// The consumers of a group.
pub(crate) const CONSUMERS_MAX: usize = count_limit(100_000);

/// The stored size of all groups of a stream. A new leader gets it, and the deleted ranges, in one reply of at most 128 MiB.
pub(crate) const STATE_BYTES_MAX: usize = bytes_limit(56 << 20);

/// The stored size at which XREADGROUP stops. The rest is left for new consumers and their claims, so that the groups can be drained.
pub(crate) const DELIVERY_STATE_BYTES_MAX: usize = bytes_limit(48 << 20);

/// The separate ranges of offsets without a record that MAXLEN remembers.
pub(crate) const GAPS_MAX: usize = count_limit(100_000);

/// The length of the name of a group or a consumer.
pub(crate) const NAME_BYTES_MAX: usize = 1024;

/// Fails if a reply of `bytes` is too large.
pub(crate) fn check_reply(bytes: usize) -> Result<(), Error> {
    if bytes > reply_bytes_max() {
        let mebibytes = reply_bytes_max() >> 20;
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

/// Fails if the groups of a stream would take too much with `bytes`.
pub(crate) fn check_state(bytes: usize) -> Result<(), Error> {
    if bytes > STATE_BYTES_MAX { Err(state_full()) } else { Ok(()) }
}

pub(crate) fn state_full() -> Error {
    Error::new(
        "ERR the groups of this stream have reached the limit of their stored size: acknowledge entries with XACK, or delete unused \
         consumers and groups",
    )
}

/// This crate's own tests have lower limits, which they reach in milliseconds.
const fn count_limit(count: usize) -> usize {
    if cfg!(test) { 500 } else { count }
}

const fn bytes_limit(bytes: usize) -> usize {
    if cfg!(test) { bytes >> 8 } else { bytes }
}
