//! Consumer groups: their members, committed offsets and lag, offset resets, skipped records, and deletion.

mod committed;
mod delete;
mod lag;
mod list;
mod members;
mod reset;
mod selection;
mod skip;
mod topology;

pub use self::lag::{GroupDescription, PartitionLag};
pub use self::list::GroupListing;
pub use self::members::{GroupType, Member, Membership};
pub use self::reset::{OffsetChange, ResetPlan, ResetTarget};
pub use self::selection::Selection;
pub use self::skip::{SkipPlan, SkippedRecord};
