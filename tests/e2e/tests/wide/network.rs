//! The networks of the other tests: a cut that let packets through would make those pass without a fault.

use std::process::{Command, Stdio};

use testkit::network::{CLIENTS, Network, Protocol, in_own_network};

/// True if a program on `host` can connect to a port of the test's own host, to which a packet in each direction is needed.
fn connects(network: &Network, host: u8, port: u16, seconds: &str) -> bool {
    let command = network.command_on(host);
    let connect = format!("exec 3<>/dev/tcp/{}/{port}", network.address(CLIENTS));
    let mut program = Command::new(&command[0]);
    program.args(&command[1..]).args(["timeout", seconds, "bash", "-c", &connect]).stderr(Stdio::null());
    program.status().expect("bash runs").success()
}

#[test]
fn a_cut_separates_two_hosts_until_it_is_healed() {
    in_own_network(
        || {},
        || {
            for protocol in [Protocol::V4, Protocol::V6] {
                in_a_network(protocol);
            }
        },
    );
}

#[expect(clippy::disallowed_types, reason = "listens for programs that the test starts; no simulation runs it")]
fn in_a_network(protocol: Protocol) {
    let network = Network::new(2, protocol).expect("a network");
    let listener = std::net::TcpListener::bind(network.socket(CLIENTS, 0)).expect("a free port");
    let port = listener.local_addr().expect("an address").port();
    // A connection that gets through does so at once, but a busy machine is slow to start the shell.
    let is_open = |host| connects(&network, host, port, "30");
    let is_cut = |host| !connects(&network, host, port, "1");
    assert!(is_open(1) && is_open(2), "{protocol:?}");
    for (from, to) in [(1, CLIENTS), (CLIENTS, 1)] {
        network.lose(from, to).expect("a cut");
        assert!(is_cut(1) && is_open(2), "{protocol:?}, {from} to {to}");
        network.heal().expect("no cut");
        assert!(is_open(1) && is_open(2), "{protocol:?}, healed");
    }
    network.cut(2, &[1, CLIENTS]).expect("a cut");
    assert!(is_open(1) && is_cut(2), "{protocol:?}");
}
