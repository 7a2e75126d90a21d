//! [`WriteBuffer`]: the last bytes of an active segment, held back until they complete an aligned *piece* of its file.
//!
//! Appends of 16 KB leave small, scattered pages, which a device is slow to take. Whole pieces leave large ones. Only batches whose
//! acknowledgement waits for the disk are buffered, and the journal makes them durable meanwhile.
//!
//! ```text
//!   |====== piece ======|====== piece ======|···· full piece ····|·········
//!                                      written_len                         published size
//! ```
//!
//! [`BufferedFile`] shows the file and the buffer as one, and drains the buffer before any change or sync. Code that opens the file by its
//! name must drain first.

use std::io::IoSlice;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use super::buffer_pool::BufferPool;
use super::piece::Pieces;
use crate::disk::{File, FileId, Map, Result};

/// The buffer of one segment. It takes memory only while it is in use.
#[derive(Debug)]
pub(crate) struct WriteBuffer {
    /// The position of the first buffered byte; `u64::MAX` while the buffer is not in use.
    written_len: AtomicU64,
    /// True if a piece has filled since the last [`WriteBuffer::take_new_piece`].
    has_new_piece: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    pieces: Option<Box<Pieces>>,
    /// True if the pool has seen the buffered bytes before.
    is_old: bool,
    /// True while the pool looks after the buffer.
    is_watched: bool,
}

/// A segment's file, with its buffered bytes.
#[derive(Debug)]
pub(super) struct BufferedFile {
    pub(super) unbuffered: Arc<dyn File>,
    pub(super) buffer: Arc<WriteBuffer>,
}

impl WriteBuffer {
    pub(super) fn new() -> Arc<WriteBuffer> {
        let written_len = AtomicU64::new(u64::MAX);
        Arc::new(WriteBuffer { written_len, has_new_piece: AtomicBool::new(false), state: Mutex::default() })
    }

    /// All published bytes below this position are in the file.
    pub(super) fn written_len(&self) -> u64 {
        self.written_len.load(Ordering::SeqCst)
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.written_len() != u64::MAX
    }

    /// Appends `slices` at `position` of `file`, which has the disk space for them. Returns false, and does nothing, if they do not
    /// continue the buffered bytes or the `pool` has no memory. After an error none of them is buffered.
    pub(super) fn push(
        self: &Arc<Self>,
        pool: &Arc<BufferPool>,
        file: &Arc<dyn File>,
        path: impl FnOnce() -> PathBuf,
        slices: &[IoSlice<'_>],
        position: u64,
    ) -> Result<bool> {
        let mut state = self.state.lock();
        if state.pieces.is_none() {
            state.pieces = pool.lease().map(|lease| Box::new(Pieces::new(file.clone(), path(), position, lease)));
        }
        let Some(pieces) = state.pieces.as_mut().filter(|pieces| pieces.range().end == position) else {
            return Ok(false);
        };

        let has_filled = pieces.push(slices);
        self.publish(&state);
        if has_filled == Ok(true) {
            state.is_old = false;
            self.has_new_piece.store(true, Ordering::Relaxed);
        }

        if !std::mem::replace(&mut state.is_watched, true) {
            pool.watch(self);
        }
        has_filled.map(|_| true)
    }

    /// True once for each piece that has filled. The caller then has a worker call [`WriteBuffer::write_full_piece`].
    pub(crate) fn take_new_piece(&self) -> bool {
        self.has_new_piece.swap(false, Ordering::Relaxed)
    }

    /// Writes the full piece, if there is one, while appends and reads go on. Blocks. After an error it is still here.
    pub(crate) fn write_full_piece(&self) -> Result<()> {
        let Some(full) = self.state.lock().pieces.as_ref().and_then(|pieces| pieces.full()) else { return Ok(()) };
        full.write()?;

        let mut state = self.state.lock();
        state.pieces.iter_mut().for_each(|pieces| pieces.forget(&full));
        self.publish(&state);
        Ok(())
    }

    /// Writes all buffered bytes to the file, and frees the memory. After an error they are still here.
    pub(crate) fn drain(&self) -> Result<()> {
        self.drain_below(u64::MAX)
    }

    /// Drains the buffer if it has bytes below the position `end`.
    pub(crate) fn drain_below(&self, end: u64) -> Result<()> {
        if self.written_len() >= end {
            return Ok(());
        }
        self.drain_locked(&mut self.state.lock())
    }

    /// Drains the buffer if the last call has seen its bytes already. Returns true if it needs another call.
    pub(super) fn drain_if_old(&self) -> bool {
        let mut state = self.state.lock();
        let is_old = state.pieces.is_none() || std::mem::replace(&mut state.is_old, true);
        if is_old && let Err(error) = self.drain_locked(&mut state) {
            // The journal has the bytes, and the next append or sync meets the error too.
            tracing::debug!(%error, "failed to drain write buffer");
        }

        state.is_watched = !is_old;
        state.is_watched
    }

    fn drain_locked(&self, state: &mut State) -> Result<()> {
        state.pieces.iter_mut().try_for_each(|pieces| pieces.write_all())?;
        state.pieces = None;
        state.is_old = false;
        self.publish(state);
        Ok(())
    }

    fn publish(&self, state: &State) {
        let written_len = state.pieces.as_ref().map_or(u64::MAX, |pieces| pieces.range().start);
        self.written_len.store(written_len, Ordering::SeqCst);
    }

    /// Fills `buffer` with the bytes at `position`. Returns false unless all of them are buffered.
    pub(crate) fn copy(&self, buffer: &mut [u8], position: u64) -> bool {
        position >= self.written_len() && self.copy_buffered_part(buffer, position) == (0..buffer.len())
    }

    /// Like [`File::read_at`], of `file` and the buffer together.
    pub(super) fn read_at(&self, file: &dyn File, buffer: &mut [u8], position: u64) -> Result<usize> {
        if position + buffer.len() as u64 <= self.written_len() {
            return file.read_at(buffer, position);
        }

        // The buffer comes first, because its bytes move to the file and never back.
        let copied = self.copy_buffered_part(buffer, position);
        if copied.is_empty() {
            return file.read_at(buffer, position);
        }
        let read = file.read_at(&mut buffer[..copied.start], position)?;
        Ok(if read == copied.start { copied.end } else { read })
    }

    /// Like [`File::read_exact_at`], of `file` and the buffer together.
    pub(super) fn read_exact_at(&self, file: &dyn File, buffer: &mut [u8], position: u64) -> Result<()> {
        if position + buffer.len() as u64 <= self.written_len() {
            return file.read_exact_at(buffer, position);
        }

        let copied = self.copy_buffered_part(buffer, position);
        let in_file = if copied.end == buffer.len() { copied.start } else { buffer.len() };
        file.read_exact_at(&mut buffer[..in_file], position)
    }

    /// Copies those of the bytes at `position` that are buffered to their places in `buffer`, and returns these places.
    fn copy_buffered_part(&self, buffer: &mut [u8], position: u64) -> Range<usize> {
        self.state.lock().pieces.as_ref().map_or(0..0, |pieces| pieces.copy(buffer, position))
    }
}

impl File for BufferedFile {
    fn id(&self) -> Result<FileId> {
        self.unbuffered.id()
    }

    fn len(&self) -> Result<u64> {
        let buffered = self.buffer.state.lock().pieces.as_ref().map(|pieces| pieces.range());
        let len = self.unbuffered.len()?;
        Ok(buffered.filter(|buffered| buffered.contains(&len)).map_or(len, |buffered| buffered.end))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<usize> {
        self.buffer.read_at(&*self.unbuffered, buffer, position)
    }

    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> Result<()> {
        self.buffer.read_exact_at(&*self.unbuffered, buffer, position)
    }

    fn prefetch(&self, bytes: Range<u64>) -> bool {
        self.unbuffered.prefetch(bytes)
    }

    fn write_all_at(&self, slices: &[IoSlice<'_>], position: u64) -> Result<()> {
        self.drain()?;
        self.unbuffered.write_all_at(slices, position)
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.drain()?;
        self.unbuffered.set_len(len)
    }

    fn allocate(&self, bytes: Range<u64>) -> Result<()> {
        self.unbuffered.allocate(bytes)
    }

    fn drain(&self) -> Result<()> {
        self.buffer.drain()
    }

    fn sync_data(&self) -> Result<()> {
        self.drain()?;
        self.unbuffered.sync_data()
    }

    fn start_write_back(&self, bytes: Range<u64>) -> Result<()> {
        self.unbuffered.start_write_back(bytes)
    }

    /// The map has only the bytes below [`WriteBuffer::written_len`].
    fn map(&self, len: u64) -> Result<Option<Map>> {
        self.unbuffered.map(len)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use proptest::prelude::*;

    use super::*;
    use crate::BufferSizes;
    use crate::disk::sim::{SimDisk, SimOptions};
    use crate::disk::{Cause, Disk, Open};

    const PIECE_LEN: u64 = BufferSizes::TINY.piece_max as u64;

    fn file() -> (Arc<BufferPool>, BufferedFile) {
        let unbuffered = SimDisk::new(SimOptions::default()).open(Path::new("/log"), Open::CreateNew).unwrap();
        (BufferPool::new(BufferSizes::TINY), BufferedFile { unbuffered, buffer: WriteBuffer::new() })
    }

    fn push(pool: &Arc<BufferPool>, file: &BufferedFile, bytes: &[u8]) {
        let (header, payload) = bytes.split_at(bytes.len() / 3);
        let slices = [IoSlice::new(header), IoSlice::new(payload)];
        assert!(file.buffer.push(pool, &file.unbuffered, PathBuf::new, &slices, file.len().unwrap()).unwrap());
    }

    proptest! {
        #[test]
        fn only_whole_pieces_are_written_and_reads_see_every_byte(
            steps in prop::collection::vec((1..1_500_usize, any::<prop::sample::Index>(), 0..5_000_usize, any::<bool>()), 1..30),
        ) {
            let (pool, file) = file();
            let mut content = Vec::new();
            for (len, from, read_len, is_worker_late) in steps {
                let bytes = Vec::from_iter((content.len()..content.len() + len).map(|at| (at % 251) as u8));
                push(&pool, &file, &bytes);
                content.extend(bytes);
                if !is_worker_late {
                    file.buffer.write_full_piece().unwrap();
                    prop_assert_eq!(file.unbuffered.len(), Ok(content.len() as u64 / PIECE_LEN * PIECE_LEN));
                }
                prop_assert_eq!(file.unbuffered.len().unwrap() % PIECE_LEN, 0);

                let from = from.index(content.len());
                let expected = &content[from..content.len().min(from + read_len)];
                let mut found = vec![0; read_len];
                let read = file.read_at(&mut found, from as u64).unwrap();
                prop_assert_eq!(&found[..read], expected);
                prop_assert_eq!(file.read_exact_at(&mut found, from as u64).is_ok(), read == read_len);
            }

            file.sync_data().unwrap();
            prop_assert_eq!(file.unbuffered.len(), Ok(content.len() as u64));
            prop_assert_eq!(pool.leased_bytes(), 0);
        }
    }

    #[test]
    fn bytes_are_drained_by_the_second_round_of_the_pool() {
        let (pool, file) = file();
        push(&pool, &file, &[1; 100]);

        assert!(pool.drain_old());
        assert_eq!(file.unbuffered.len(), Ok(0));

        assert!(!pool.drain_old());
        assert_eq!(file.unbuffered.len(), Ok(100));
    }

    #[test]
    fn a_drain_does_not_hide_that_the_file_was_shortened() {
        let (pool, file) = file();
        push(&pool, &file, &[1; PIECE_LEN as usize + 100]);
        file.buffer.write_full_piece().unwrap();
        file.unbuffered.set_len(10).unwrap();

        assert_eq!(file.drain().unwrap_err().cause(), Cause::UnexpectedEnd);
        assert_eq!(file.len(), Ok(10));
    }
}
