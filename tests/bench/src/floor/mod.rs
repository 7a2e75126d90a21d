//! The floor: the least work that any broker must do with the same requests. It tells the machine's limits and stalls
//! from a broker's.
//!
//! The [`durable`] floor syncs before it responds, and the [`cached`] one does not. Either is a process of its own, so
//! that its CPU time is read in the same way as a broker's.

mod cached;
mod durable;
mod log;

use std::io;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, exit};
use std::thread;

use anyhow::{Context, Result};

use crate::case::{Case, Load};
use crate::cases;
use crate::process::Process;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    case: String,
    directory: PathBuf,
}

/// Starts the floor of `case`, which prints the address of each node.
pub(crate) fn start(case: &Case, directory: &Path) -> Result<Process> {
    let program = std::env::current_exe().context("find this program")?;
    Process::start(Command::new(program).args(["floor", &case.name]).arg(directory))
}

/// Serves until standard input ends, so that a floor never outlives its run.
pub(crate) fn run(options: &Options) -> Result<()> {
    thread::spawn(|| exit(io::copy(&mut io::stdin(), &mut io::sink()).is_err().into()));
    let case = cases::named(&options.case)?;
    let listeners = (0..case.site.nodes()).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
    let addresses = listeners.iter().map(TcpListener::local_addr).collect::<io::Result<Vec<_>>>()?;
    addresses.iter().for_each(|address| println!("{address}"));
    if let Load::HotPath(load) = case.load {
        let floor = cached::Floor::new(&case, load, &options.directory)?;
        accept(&listeners, &|socket| floor.serve(socket));
    } else {
        let floor = durable::Floor::new(&addresses, case.partitions, &options.directory)?;
        accept(&listeners, &|socket| floor.serve(socket));
    }
    Ok(())
}

/// Serves each connection on a thread of its own.
fn accept(listeners: &[TcpListener], serve: &(dyn Fn(TcpStream) -> Result<()> + Sync)) {
    let serve = |socket: io::Result<TcpStream>| {
        let socket = socket?;
        socket.set_nodelay(true)?;
        serve(socket)
    };
    thread::scope(|scope| {
        for listener in listeners {
            scope.spawn(move || {
                for socket in listener.incoming() {
                    scope.spawn(move || exit_on_error(serve(socket)));
                }
            });
        }
    });
}

/// Exiting closes the connections, which fails the measurement at once.
fn exit_on_error(outcome: Result<()>) {
    if let Err(error) = outcome {
        eprintln!("floor: {error:#}");
        exit(1);
    }
}
