//! Ports for the processes under test.
//!
//! A port looks free until its node has started, and whenever that node is stopped. So all test programs take their ports in turn from one
//! counter, and from below those that the kernel picks for clients.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with, sockopt};

use crate::build::target_dir;
use crate::home::make_folder;

const FIRST: u16 = 20_000;
const COUNT: u16 = 9_000;

/// Finds a port that nobody listens on, and that no other test has got recently.
pub fn free_port() -> Result<u16> {
    make_folder(&target_dir())?;
    let counter = target_dir().join("ports");

    for _ in 0..COUNT {
        let port = next_port(&counter).with_context(|| format!("append to {}", counter.display()))?;
        if try_port(port).is_ok() {
            return Ok(port);
        }
    }
    bail!("no port is free")
}

/// The count is the length of the file `counter`. An append is atomic, so processes need no lock.
#[expect(clippy::disallowed_methods, reason = "a file of the tests' own, outside of any simulation")]
fn next_port(counter: &Path) -> io::Result<u16> {
    let mut file = File::options().create(true).append(true).open(counter)?;
    file.write_all(b".")?;

    // The tests of another checkout begin at another port.
    let turn = file.stream_position()?.wrapping_add(file.metadata()?.ino());
    Ok(FIRST + (turn % u64::from(COUNT)) as u16)
}

/// The socket does not listen: a child that another thread is starting has a copy of it for a moment, which would keep the broker out.
fn try_port(port: u16) -> rustix::io::Result<()> {
    let socket = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    bind(&socket, &SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn users_of_one_counter_get_every_port_once() {
        let folder = tempfile::tempdir().unwrap();
        let counter = folder.path().join("ports");
        let take_a_third = || Vec::from_iter((0..COUNT / 3).map(|_| next_port(&counter).unwrap()));

        let mut ports = thread::scope(|scope| {
            let users = [(); 3].map(|()| scope.spawn(take_a_third));
            users.map(|user| user.join().unwrap()).concat()
        });

        ports.sort_unstable();
        assert!(ports.into_iter().eq(FIRST..FIRST + COUNT));
    }
}
