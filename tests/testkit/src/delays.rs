//! Slow disks and distance for real processes.
#![expect(clippy::disallowed_types, reason = "a proxy between processes under test, outside of any simulation")]

use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use crate::wait;

/// The command that delays every sync of the program behind it. With `-D` that program keeps the process, and strace ends with it.
pub fn slow_disk(delay: Duration) -> Vec<String> {
    let (syncs, delay_us) = ("fsync,fdatasync,syncfs", delay.as_micros());
    let command =
        format!("strace -D -f --seccomp-bpf -qq -o /dev/null -e trace={syncs} -e inject={syncs}:delay_exit={delay_us}");
    command.split(' ').map(str::to_owned).collect()
}

/// A TCP proxy on loopback that delays the bytes of both directions. It accepts no more connections once it is dropped.
#[derive(Debug)]
pub struct DelayingProxy {
    address: SocketAddr,
    is_over: Arc<AtomicBool>,
}

#[expect(clippy::disallowed_methods, reason = "the delay is real time, on threads that end with their connection")]
impl DelayingProxy {
    /// Listens on a free port, and passes each connection on to `target`.
    pub fn start(target: SocketAddr, one_way: Duration) -> io::Result<DelayingProxy> {
        DelayingProxy::with_window(target, one_way, usize::MAX)
    }

    /// Like [`DelayingProxy::start`], but a connection carries at most `window_bytes` in each direction and round trip, as
    /// TCP does with socket buffers of that size. The kernel's own window ends at the proxy, so it limits nothing.
    pub fn with_window(target: SocketAddr, one_way: Duration, window_bytes: usize) -> io::Result<DelayingProxy> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, crate::free_port().map_err(io::Error::other)?))?;
        let proxy = DelayingProxy { address: listener.local_addr()?, is_over: Arc::default() };
        let is_over = proxy.is_over.clone();
        thread::spawn(move || {
            for caller in listener.incoming().flatten().take_while(|_| !is_over.load(Ordering::Acquire)) {
                // A target that is not there closes the caller's connection.
                let _ = TcpStream::connect(target).and_then(|called| {
                    Self::forward(caller.try_clone()?, called.try_clone()?, one_way, window_bytes)?;
                    Self::forward(called, caller, one_way, window_bytes)
                });
            }
        });
        Ok(proxy)
    }

    /// The address at which it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration, window_bytes: usize) -> io::Result<()> {
        to.set_nodelay(true)?;
        let (sender, in_flight) = mpsc::sync_channel::<(Instant, Vec<u8>)>(1024);
        thread::spawn(move || {
            let mut buffer = vec![0; 64 << 10];
            // The size of each piece, and the time at which its acknowledgement is back.
            let mut unacknowledged = VecDeque::<(usize, Instant)>::new();
            let mut unacknowledged_bytes = 0;
            while let Ok(read @ 1..) = from.read(&mut buffer) {
                unacknowledged_bytes += read;
                while let Some(&(bytes, due)) = unacknowledged.front()
                    && (unacknowledged_bytes > window_bytes || due <= wait::now())
                {
                    thread::sleep(due.saturating_duration_since(wait::now()));
                    unacknowledged.pop_front();
                    unacknowledged_bytes -= bytes;
                }
                unacknowledged.push_back((read, wait::now() + 2 * delay));
                if sender.send((wait::now() + delay, buffer[..read].to_vec())).is_err() {
                    break;
                }
            }
        });
        thread::spawn(move || {
            let _ = in_flight.iter().try_for_each(|(due, bytes)| {
                thread::sleep(due.saturating_duration_since(wait::now()));
                to.write_all(&bytes)
            });
            let _ = to.shutdown(Shutdown::Both);
        });
        Ok(())
    }
}

impl Drop for DelayingProxy {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Release);
        // This wakes the thread that accepts.
        let _ = TcpStream::connect(self.address);
    }
}
