//! [`Network`]: hosts that only this test knows, and connections between them that can be cut.
//!
//! A test that needs one runs [`in_own_network`]. Each host is a network namespace, and a bridge connects it with the test's own. A
//! namespace ends with the last process in it. So nothing is left behind, not even by a test that is killed, and tests that run side by
//! side may use the same addresses.
//!
//! A cut gives the packets from one host to another a hardware address that nobody has. They vanish without an error, as behind a broken
//! switch, and open connections stay open.

use std::io::{BufRead as _, BufReader, Read as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use rustix::process::geteuid;

use crate::build::{OTTLA_BIN, binary};

/// Set in the process that has a network of its own.
const IS_IN_OWN_NETWORK: &str = "TESTKIT_IS_IN_OWN_NETWORK";

/// A hardware address that no host has.
const NOWHERE: &str = "02:00:00:00:00:ff";

/// The host on which the test itself and its clients run.
pub const CLIENTS: u8 = 254;

/// Internet protocol of a [`Network`]. There is no address of the other one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

/// Runs `test` in a new process whose network has no connection to any other: the process runs the calling test once more. `prepare` runs
/// before that, with the usual network, to install what the test needs.
///
/// # Panics
/// If the system does not permit such networks, or the test fails in the new process.
pub fn in_own_network(prepare: impl FnOnce(), test: impl FnOnce()) {
    in_namespaces(&[], prepare, test);
}

/// Like [`in_own_network`], with a loopback interface that is up, and with names of the test's own: `test` gets the path of an empty file
/// that replaces `/etc/hosts` in its process.
pub fn in_own_network_with_hosts(prepare: impl FnOnce(), test: impl FnOnce(&Path)) {
    in_namespaces(&["--mount"], prepare, || {
        let hosts = tempfile::NamedTempFile::new().expect("a temporary file");
        ip(None, &["link set lo up"]).expect("the network is the test's own");
        run(Command::new("mount").arg("--bind").arg(hosts.path()).arg("/etc/hosts")).expect("so are the mounts");
        test(hosts.path());
    });
}

/// `namespaces` are options of unshare(1), besides that for the network.
fn in_namespaces(namespaces: &[&str], prepare: impl FnOnce(), test: impl FnOnce()) {
    if std::env::var_os(IS_IN_OWN_NETWORK).is_some() {
        return test();
    }
    let thread = std::thread::current();
    let name = thread.name().filter(|name| *name != "main").expect("a test's thread has its name");
    run(unshared().arg("true")).expect("the system permits network namespaces");
    prepare();
    let mut command = unshared();
    command.args(namespaces);
    command.args(["sh", "-c", "exec \"$0\" \"$@\" 2>&1"]).arg(std::env::current_exe().expect("a test is a program"));
    command.args([name, "--exact", "--include-ignored", "--nocapture"]).env(IS_IN_OWN_NETWORK, "1");
    command.env(OTTLA_BIN, binary());
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("the test's program runs");
    let mut has_passed = false;
    for line in BufReader::new(child.stdout.take().expect("it was asked for")).lines() {
        let line = line.expect("the test writes UTF-8");
        has_passed |= line.contains("1 passed; 0 failed");
        println!("{line}");
    }
    let status = child.wait().expect("a child can be waited for");
    assert!(status.success() && has_passed, "{name} failed in its own network: {status}");
}

/// The beginning of a command that runs a program in a new network namespace. Others than root need a user namespace around it.
fn unshared() -> Command {
    let mut command = Command::new("unshare");
    command.arg("--net");
    if !geteuid().is_root() {
        command.args(["--map-root-user", "--mount"]);
    }
    command
}

/// Hosts with the numbers from 1 on, connected with each other and with the test.
#[derive(Debug)]
pub struct Network {
    protocol: Protocol,
    hosts: Vec<Host>,
}

/// A process that keeps a namespace alive. It ends when the pipe to it is closed.
#[derive(Debug)]
struct Host(Child);

impl Network {
    /// Connects `hosts` new hosts with the test, which must run [`in_own_network`].
    pub fn new(hosts: u8, protocol: Protocol) -> Result<Self> {
        ensure!(std::env::var_os(IS_IN_OWN_NETWORK).is_some(), "the test does not run in a network of its own");
        let mut network = Self { protocol, hosts: Vec::new() };
        let address = network.with_prefix(CLIENTS);
        ip(None, &["link set lo up", "link add eth0 type bridge", &address, "link set eth0 up"])?;
        for number in 1..=hosts {
            let host = Host::new()?;
            let process = host.0.id();
            let connect = format!("link add host{number} type veth peer name eth0 netns {process}");
            ip(None, &[&connect, &format!("link set host{number} master eth0 up")])?;
            ip(Some(process), &["link set lo up", &network.with_prefix(number), "link set eth0 up"])?;
            network.hosts.push(host);
        }
        Ok(network)
    }

    /// The address of `host`.
    pub fn address(&self, host: u8) -> IpAddr {
        match self.protocol {
            Protocol::V4 => Ipv4Addr::new(10, 77, 0, host).into(),
            Protocol::V6 => Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, host.into()).into(),
        }
    }

    /// A port of `host`.
    pub fn socket(&self, host: u8, port: u16) -> SocketAddr {
        (self.address(host), port).into()
    }

    /// The command, with its arguments, that runs the rest of its command line on `host`.
    pub fn command_on(&self, host: u8) -> Vec<String> {
        vec!["nsenter".into(), format!("--net=/proc/{}/ns/net", self.process(host).expect("not the test's own host"))]
    }

    /// Loses all packets from one host to another from now on. Those of the other direction still arrive.
    pub fn lose(&self, from: u8, to: u8) -> Result<()> {
        let address = self.address(to);
        ip(self.process(from), &[&format!("neigh replace {address} lladdr {NOWHERE} nud permanent dev eth0")])
    }

    /// Loses all packets between `host` and each of `others`.
    pub fn cut(&self, host: u8, others: &[u8]) -> Result<()> {
        others.iter().try_for_each(|other| self.lose(host, *other).and_then(|()| self.lose(*other, host)))
    }

    /// Lets all packets arrive again.
    pub fn heal(&self) -> Result<()> {
        let hosts = std::iter::once(None).chain(self.hosts.iter().map(|host| Some(host.0.id())));
        hosts.into_iter().try_for_each(|process| ip(process, &["neigh flush dev eth0 nud permanent"]))
    }

    fn with_prefix(&self, host: u8) -> String {
        match self.protocol {
            Protocol::V4 => format!("addr add {}/24 dev eth0", self.address(host)),
            // Without `nodad`, the address could not be used for a second.
            Protocol::V6 => format!("addr add {}/64 dev eth0 nodad", self.address(host)),
        }
    }

    /// The process that keeps the host's namespace; `None` for the test's own.
    fn process(&self, host: u8) -> Option<u32> {
        (host != CLIENTS).then(|| self.hosts[usize::from(host) - 1].0.id())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // The test may make another network. Without this, the links would be there for a moment longer than the hosts.
        let links = (1..=self.hosts.len()).map(|number| format!("link del host{number}"));
        for command in links.chain(["link del eth0".to_owned()]) {
            if let Err(error) = ip(None, &[&command]) {
                eprintln!("{error:#}");
            }
        }
    }
}

impl Host {
    fn new() -> Result<Self> {
        // The line shows that the process is in its new namespace.
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo && exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().context("run unshare")?;
        let mut line = [0];
        child.stdout.take().expect("it was asked for").read_exact(&mut line).context("make a network namespace")?;
        Ok(Self(child))
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // It has nothing to finish. If it has ended by itself, there is nothing to kill.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs commands of ip(8) in the namespace of `process`, or in the test's own.
fn ip(process: Option<u32>, commands: &[&str]) -> Result<()> {
    commands.iter().try_for_each(|arguments| {
        let mut command = match process {
            None => Command::new("ip"),
            Some(process) => {
                let mut command = Command::new("nsenter");
                command.arg(format!("--net=/proc/{process}/ns/net")).arg("ip");
                command
            }
        };
        run(command.args(arguments.split(' ')))
    })
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim_end());
    Ok(())
}
