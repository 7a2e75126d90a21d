//! [`DirectBuffer`]: memory for writes that bypass the page cache.
//!
//! The device reads such a write from the process's own pages, with one descriptor for each stretch of physical memory.
//! On a virtual disk, a large write from a huge page takes a third of the time of one from scattered pages.

use memmap2::{Advice, MmapMut};

/// The largest buffer of ordinary pages, in bytes. It takes memory only as far as it is used.
const SMALL_LEN: usize = 192 << 10;

const HUGE_PAGE: usize = 2 << 20;

/// A buffer that is aligned to a page, and is kept from one write to the next.
#[derive(Debug, Default)]
pub(crate) struct DirectBuffer {
    memory: Option<MmapMut>,
    /// The largest length that was asked for since the last [`DirectBuffer::shrink`].
    used_len: usize,
}

impl DirectBuffer {
    /// Returns `len` bytes of any content; `None` if the process is out of memory maps.
    pub(crate) fn get(&mut self, len: usize) -> Option<&mut [u8]> {
        self.used_len = self.used_len.max(len);
        if self.memory.as_ref().is_none_or(|memory| memory.len() < len) {
            let memory = MmapMut::map_anon(capacity_for(len)).ok()?;
            if len > SMALL_LEN {
                // Not every kernel has huge pages.
                _ = memory.advise(Advice::HugePage);
            }
            self.memory = Some(memory);
        }
        self.memory.as_mut()?.get_mut(..len)
    }

    /// Frees the memory if less would have been enough since the last call.
    pub(crate) fn shrink(&mut self) {
        let needed = capacity_for(std::mem::take(&mut self.used_len));
        self.memory.take_if(|memory| memory.len() > needed);
    }
}

fn capacity_for(len: usize) -> usize {
    if len <= SMALL_LEN { SMALL_LEN } else { len.next_multiple_of(HUGE_PAGE) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_buffer_is_kept_for_as_long_as_it_is_used() {
        let mut buffer = DirectBuffer::default();
        for (len, kept) in [(4096, Some(SMALL_LEN)), (3 << 20, Some(4 << 20)), (4096, None)] {
            let bytes = buffer.get(len).unwrap();
            assert_eq!((bytes.len(), bytes.as_ptr().addr() % 4096), (len, 0));
            buffer.shrink();
            assert_eq!(buffer.memory.as_ref().map(|memory| memory.len()), kept);
        }
    }
}
