//! The epochs with a meaning of their own, and the checks that all kinds of heartbeat have.

use crate::Error;
use crate::record::STRING_LEN_MAX;

/// The epoch with which a member joins, or joins again after it was fenced.
pub(crate) const JOIN_EPOCH: i32 = 0;
/// The epoch with which a member leaves.
pub(crate) const LEAVE_EPOCH: i32 = -1;
/// The epoch with which a static member stops. Its partitions wait for its successor until its session ends.
pub(crate) const PAUSE_EPOCH: i32 = -2;

/// Errors: `InvalidHeartbeat` for the first of the `flaws` that the request has, and `FieldTooLong` for the `lengths` of its texts.
pub(crate) fn check_request(
    flaws: &[(bool, &'static str)],
    mut lengths: impl Iterator<Item = usize>,
) -> Result<(), Error> {
    if let Some(&(_, flaw)) = flaws.iter().find(|(has_flaw, _)| *has_flaw) {
        return Err(Error::InvalidHeartbeat { flaw });
    }
    if lengths.any(|length| length > STRING_LEN_MAX) {
        return Err(Error::FieldTooLong { field: "a name in the heartbeat" });
    }
    Ok(())
}

pub(crate) fn is_blank(text: &str) -> bool {
    text.trim().is_empty()
}
