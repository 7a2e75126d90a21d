//! [`Condition`]: what `partition.metadata` says of a log in doubt.

/// The condition of a replica's log after a start, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// The log has everything that was durable, and no sign of a loss above that.
    #[default]
    Sound,
    /// The log shows what either a crash or a loss leaves behind, such as a corrupt batch above the recovery point with
    /// intact ones behind it.
    Suspect,
    /// Durable records are missing, or may be: the log was recreated, has gaps, cannot be read to its end, is an
    /// outdated copy, or had a corrupt journal.
    Lacking,
}
