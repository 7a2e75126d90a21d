//! The floor: the least work that a broker must do with the same bytes. For a Produce, it receives the frame, computes one CRC-32C over it,
//! writes it to a file and sends a response as long as a broker's. For a Fetch, it responds with a header and a slice of a mapped file.
//!
//! It is blocking, with one thread and one file per connection. It handles one frame at a time, and neither decodes nor shares anything. It
//! is a process of its own, so that its CPU time is read in the same way as a broker's.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the floor is the bare system calls, without the broker's seams"
)]

use std::fs::File;
use std::io::{IoSlice, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use memmap2::Mmap;

use crate::case::{Case, Load};
use crate::disk;
use crate::process::ChildGuard;
use crate::workload::Workload;

/// The correlation id in a frame, after the length prefix. The floor reads nothing else of a request.
const CORRELATION_ID: std::ops::Range<usize> = 4..8;

/// The maximum number of bytes per read. The buffer grows once if a frame is longer.
const READ_BYTES: usize = 64 * 1024;

/// Receive buffers are page-aligned, because copies into the page cache are cheapest then.
const PAGE_BYTES: usize = 4096;

/// The form of the floor's responses.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Where received bytes are written, one file per connection
    #[arg(long)]
    directory: PathBuf,
    /// Length of an answer, its length prefix not counted
    #[arg(long)]
    answer_bytes: usize,
    /// Answer as a Fetch does: end each answer with the next slice of this file
    #[arg(long, requires = "slice_bytes")]
    serve: Option<PathBuf>,
    /// Length of those slices
    #[arg(long)]
    slice_bytes: Option<usize>,
}

/// Starts the floor for the requests of `workload`. It writes into the directory `written`, or responds from the file `served`.
pub(crate) fn start(
    case: &Case,
    workload: &Workload,
    written: &Path,
    served: &Path,
) -> Result<(ChildGuard, SocketAddr)> {
    let first = workload.requests.first().context("no requests")?;
    let mut command = Command::new(std::env::current_exe().context("find this program")?);
    command.arg("floor").arg("--directory").arg(written);
    command.arg("--answer-bytes").arg(first.expected.length.to_string());
    if let Load::Fetch { .. } = case.load {
        command.arg("--serve").arg(served);
        command.arg("--slice-bytes").arg(workload.bytes_per_request.to_string());
    }
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().context("start the floor")?;
    let output = child.stdout.take().context("take the floor's output")?;
    let floor = ChildGuard::new(child);
    let port: u16 = disk::first_line(output)?.trim().parse().context("read the floor's port")?;
    Ok((floor, SocketAddr::from(([127, 0, 0, 1], port))))
}

/// Serves until standard input ends, so that a floor never outlives the run that started it. Prints the port on 127.0.0.1 as the first line
/// of standard output.
pub(crate) fn run(options: &Options) -> Result<()> {
    std::thread::spawn(|| {
        let ended = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        std::process::exit(i32::from(ended.is_err()));
    });
    let listener = TcpListener::bind("127.0.0.1:0").context("listen")?;
    println!("{}", listener.local_addr().context("read the port")?.port());
    let map = options.serve.as_deref().map(map_file).transpose()?;
    for number in 0.. {
        let (socket, _) = listener.accept().context("accept a connection")?;
        socket.set_nodelay(true).context("set TCP_NODELAY")?;
        let answer_bytes = options.answer_bytes;
        match (&map, options.slice_bytes) {
            (Some(map), Some(slice_bytes)) => {
                let map = Arc::clone(map);
                std::thread::spawn(move || report(serve(socket, &map, answer_bytes, slice_bytes)));
            }
            _ => {
                let path = options.directory.join(format!("floor-{number}"));
                let file = File::create(&path).with_context(|| format!("create {}", path.display()))?;
                std::thread::spawn(move || report(receive(socket, file, answer_bytes)));
            }
        }
    }
    Ok(())
}

fn report(outcome: Result<()>) {
    if let Err(error) = outcome {
        eprintln!("floor: {error:#}");
    }
}

#[expect(unsafe_code, reason = "a map is the cheapest way to send cached bytes, and the floor has to be the cheapest")]
fn map_file(path: &Path) -> Result<Arc<Mmap>> {
    let file = File::open(path).with_context(|| format!("open {}", path.display()))?;
    // SAFETY: the file is written before this process starts, and nobody truncates it while the process lives.
    let map = unsafe { Mmap::map(&file) }.with_context(|| format!("map {}", path.display()))?;
    Ok(Arc::new(map))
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
            self.make_room(wanted);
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
    fn make_room(&mut self, wanted: usize) {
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
