//! The floor of a broker that acknowledges from the page cache. For a Produce, it receives the frame, computes one
//! CRC-32C over it, writes it to a file and sends a response as long as a broker's. For a Fetch, it responds with a
//! header and a slice of a mapped file.
//!
//! It is blocking, with one thread and one file per connection. It handles one frame at a time, and neither decodes nor
//! shares anything.

use std::fs::File;
use std::io::{IoSlice, Read, Write};
use std::net::TcpStream;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use memmap2::Mmap;

use crate::case::{Case, HotPath};
use crate::load::hot_path::{Requests, WORKING_SET_BYTES};
use crate::topic;

/// The correlation id in a frame, after the length prefix. The floor reads nothing else of a request.
const CORRELATION_ID: std::ops::Range<usize> = 4..8;

/// The maximum number of bytes per read. The buffer grows once if a frame is longer.
const READ_BYTES: usize = 64 * 1024;

/// Receive buffers are page-aligned, because copies into the page cache are cheapest then.
const PAGE_BYTES: usize = 4096;

pub(super) struct Floor<'a> {
    directory: &'a Path,
    requests: Requests,
    /// The data for fetches.
    map: Option<Mmap>,
}

impl<'a> Floor<'a> {
    pub(super) fn new(case: &Case, load: HotPath, directory: &'a Path) -> Result<Floor<'a>> {
        let map = load.is_fetch.then(|| map_working_set(directory)).transpose()?;
        Ok(Floor { directory, requests: Requests::new(case, load, &topic::name(0))?, map })
    }

    pub(super) fn serve(&self, socket: TcpStream) -> Result<()> {
        match &self.map {
            Some(map) => serve(socket, map, self.requests.response_bytes(), self.requests.batch_bytes),
            None => receive(socket, tempfile::tempfile_in(self.directory)?, self.requests.response_bytes()),
        }
    }
}

#[expect(unsafe_code, reason = "a map is the cheapest way to send cached bytes, and the floor has to be the cheapest")]
fn map_working_set(directory: &Path) -> Result<Mmap> {
    let mut file = tempfile::tempfile_in(directory)?;
    file.write_all(&vec![b'v'; WORKING_SET_BYTES])?;
    // SAFETY: the file has no name, so nobody changes or truncates it.
    unsafe { Mmap::map(&file) }.context("map a file")
}

/// The produce side: computes the CRC, writes the frame and responds.
fn receive(mut socket: TcpStream, mut file: File, answer_bytes: usize) -> Result<()> {
    let mut frames = Frames::new();
    let mut answer = answer_head(answer_bytes, answer_bytes)?;
    while let Some(frame) = frames.next(&mut socket)? {
        // This keeps the compiler from removing the CRC, which a broker would compare.
        std::hint::black_box(crc32c::crc32c(frame));
        file.write_all(frame).context("write a frame")?;
        answer[4..8].copy_from_slice(&frame[CORRELATION_ID]);
        socket.write_all(&answer).context("answer")?;
    }
    Ok(())
}

/// The fetch side: sends a header and the next slice with one vectored write, as far as the socket accepts them.
fn serve(mut socket: TcpStream, map: &Mmap, answer_bytes: usize, slice_bytes: usize) -> Result<()> {
    ensure!(slice_bytes <= map.len() && slice_bytes <= answer_bytes, "the slice is longer than the file or the answer");
    let mut frames = Frames::new();
    let mut head = answer_head(answer_bytes, answer_bytes - slice_bytes)?;
    let mut position = 0;
    while let Some(frame) = frames.next(&mut socket)? {
        head[4..8].copy_from_slice(&frame[CORRELATION_ID]);
        if position + slice_bytes > map.len() {
            position = 0;
        }
        let mut slices = [IoSlice::new(&head), IoSlice::new(&map[position..position + slice_bytes])];
        let mut unsent = &mut slices[..];
        while !unsent.is_empty() {
            let count = socket.write_vectored(unsent).context("answer")?;
            IoSlice::advance_slices(&mut unsent, count);
        }
        position += slice_bytes;
    }
    Ok(())
}

/// The length prefix of a response of `answer_bytes`, and its first `head_bytes` as zeros, which means no errors.
fn answer_head(answer_bytes: usize, head_bytes: usize) -> Result<Vec<u8>> {
    ensure!(head_bytes >= 4, "an answer begins with a correlation id");
    let mut head = i32::try_from(answer_bytes).context("the answer is too long")?.to_be_bytes().to_vec();
    head.resize(4 + head_bytes, 0);
    Ok(head)
}

/// Reads frames through one reused, page-aligned buffer.
struct Frames {
    storage: Vec<u8>,
    /// The first page boundary in `storage`. Positions in `unread` count from it.
    base: usize,
    /// Received bytes that were not returned yet.
    unread: std::ops::Range<usize>,
}

impl Frames {
    fn new() -> Frames {
        let storage = vec![0; READ_BYTES + PAGE_BYTES];
        let base = storage.as_ptr().align_offset(PAGE_BYTES);
        Frames { storage, base, unread: 0..0 }
    }

    /// The next frame without its length prefix; `None` if the peer has closed the connection.
    fn next(&mut self, socket: &mut TcpStream) -> Result<Option<&[u8]>> {
        if !self.fill(socket, 4)? {
            return Ok(None);
        }
        let prefix = self.base + self.unread.start;
        let length = u32::from_be_bytes(self.storage[prefix..prefix + 4].try_into().expect("four bytes"));
        let length = usize::try_from(length).context("read a frame's length")?;
        ensure!((8..=64 * 1024 * 1024).contains(&length), "a frame of {length} bytes");
        if !self.fill(socket, 4 + length)? {
            return Ok(None);
        }
        let start = self.base + self.unread.start + 4;
        self.unread.start += 4 + length;
        Ok(Some(&self.storage[start..start + length]))
    }

    /// Reads until at least `wanted` bytes are unread. Returns false if the peer closed the connection before that.
    fn fill(&mut self, socket: &mut TcpStream, wanted: usize) -> Result<bool> {
        if self.unread.is_empty() {
            self.unread = 0..0;
        }
        if self.unread.start + wanted > self.capacity() {
            self.reserve(wanted);
        }
        while self.unread.len() < wanted {
            let count = socket.read(&mut self.storage[self.base + self.unread.end..]).context("receive")?;
            if count == 0 {
                return Ok(false);
            }
            self.unread.end += count;
        }
        Ok(true)
    }

    fn capacity(&self) -> usize {
        self.storage.len() - self.base
    }

    /// Moves the unread bytes to the front of the buffer, and enlarges it if `wanted` does not fit.
    fn reserve(&mut self, wanted: usize) {
        let unread = self.base + self.unread.start..self.base + self.unread.end;
        if wanted > self.capacity() {
            let mut larger = vec![0; wanted.next_power_of_two() + PAGE_BYTES];
            let base = larger.as_ptr().align_offset(PAGE_BYTES);
            larger[base..base + unread.len()].copy_from_slice(&self.storage[unread]);
            (self.storage, self.base) = (larger, base);
        } else {
            self.storage.copy_within(unread, self.base);
        }
        self.unread = 0..self.unread.len();
    }
}
