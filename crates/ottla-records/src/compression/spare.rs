//! The buffers and the zstd context that a thread keeps between batches. New ones take longer than a small batch takes to decode.

use std::cell::{Cell, RefCell};
use std::ops::{Deref, DerefMut};

use ::zstd::zstd_safe::{DCtx, ResetDirective};

/// The length of the buffers that are kept: a block of LZ4 as Kafka's clients write it.
pub(crate) const BUFFER_LEN: usize = 64 << 10;

/// One for a decoder, and one for its reader.
const BUFFERS_MAX: usize = 2;

/// The size of the largest context that is kept. It has room for the window of zstd's default level, of which only the used part is
/// ever touched.
const CONTEXT_BYTES_MAX: usize = 3 << 20;

thread_local! {
    static BUFFERS: RefCell<Vec<Box<[u8]>>> = const { RefCell::new(Vec::new()) };
    static CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

/// A buffer with any content.
pub(crate) struct Buffer(Box<[u8]>);

impl Buffer {
    pub(crate) fn new(len: usize) -> Buffer {
        let spare = if len == BUFFER_LEN { BUFFERS.with_borrow_mut(Vec::pop) } else { None };
        Buffer(spare.unwrap_or_else(|| vec![0; len].into_boxed_slice()))
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        // The thread may be ending.
        _ = BUFFERS.try_with(|spare| {
            let mut spare = spare.borrow_mut();
            if self.len() == BUFFER_LEN && spare.len() < BUFFERS_MAX {
                spare.push(std::mem::take(&mut self.0));
            }
        });
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }
}

/// A context that is at the beginning of a stream.
pub(super) fn take_context() -> DCtx<'static> {
    CONTEXT.take().unwrap_or_default()
}

pub(super) fn keep_context(mut context: DCtx<'static>) {
    if context.sizeof() <= CONTEXT_BYTES_MAX && context.reset(ResetDirective::SessionOnly).is_ok() {
        _ = CONTEXT.try_with(|spare| spare.set(Some(context)));
    }
}
