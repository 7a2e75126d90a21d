//! [`Offset`]: the position of a record in its partition.

use std::ops::{Add, AddAssign, Sub};

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// The position of a record in its partition: 0 for the first record ever appended, and never negative for an existing record.
///
/// Names that end in `_end_offset` are exclusive (the next offset to assign), names with `last` are inclusive.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, Display, derive_more::Debug,
)]
#[debug("@{_0}")]
pub struct Offset(pub i64);

impl Offset {
    /// The offset of a partition's first record.
    pub const ZERO: Offset = Offset(0);

    /// The largest possible offset; it also stands for the end of an unbounded range.
    pub const MAX: Offset = Offset(i64::MAX);
}

impl Add<i64> for Offset {
    type Output = Offset;

    fn add(self, records: i64) -> Offset {
        Offset(self.0 + records)
    }
}

impl AddAssign<i64> for Offset {
    fn add_assign(&mut self, records: i64) {
        self.0 += records;
    }
}

impl Sub for Offset {
    /// The number of offsets between the two; negative if `other` is larger.
    type Output = i64;

    fn sub(self, other: Offset) -> i64 {
        self.0 - other.0
    }
}
