//! [`MemberMemory`]: bounds the memory of what the members of all groups say of themselves.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::Error;

/// The size up to which members may take the last quarter of the memory. Few members say more, and those that do not keep the others out.
const SHORT_BYTES: usize = 64 * 1024;

/// The memory, over all groups of a node, of members' names, subscriptions and assignments. Clones share it.
#[derive(Clone, Debug)]
pub struct MemberMemory {
    bytes_max: usize,
    held_bytes: Arc<AtomicUsize>,
}

impl MemberMemory {
    /// A memory of `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> MemberMemory {
        MemberMemory { bytes_max, held_bytes: Arc::default() }
    }

    /// The number of bytes that are held.
    pub fn held_bytes(&self) -> usize {
        self.held_bytes.load(Ordering::Relaxed)
    }

    /// The most bytes that may be held.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Checks that there is room for what members say, in place of `replaced` bytes. `sizes` has the number of bytes for each member.
    /// Errors: `MemberMemoryFull`.
    pub(crate) fn check(&self, sizes: impl IntoIterator<Item = usize>, replaced: usize) -> Result<(), Error> {
        let (bytes, longest) =
            sizes.into_iter().fold((0, 0), |(bytes, longest), size| (bytes + size, size.max(longest)));
        let bytes_max = if longest <= SHORT_BYTES { self.bytes_max } else { self.bytes_max / 4 * 3 };
        let held_bytes = self.held_bytes().saturating_sub(replaced) + bytes;
        if bytes <= replaced || held_bytes <= bytes_max { Ok(()) } else { Err(Error::MemberMemoryFull) }
    }

    /// Takes `bytes`. The caller has checked that there is room; what is loaded from the log is always taken.
    pub(crate) fn charge(&self, bytes: usize) -> Charge {
        self.held_bytes.fetch_add(bytes, Ordering::Relaxed);
        Charge { _taken: Some(Arc::new(Taken { bytes, held_bytes: self.held_bytes.clone() })) }
    }
}

/// Bytes taken from a [`MemberMemory`], or none. They are returned when the last clone is dropped.
#[derive(Clone, Debug, Default)]
pub(crate) struct Charge {
    _taken: Option<Arc<Taken>>,
}

#[derive(Debug)]
struct Taken {
    bytes: usize,
    held_bytes: Arc<AtomicUsize>,
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.held_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
