//! The lines of a start's log that are for new users: the version, and the commands for a first record.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::cli::connect::DEFAULT_PORT;

/// The program and its version.
pub(super) fn version() -> String {
    format!("ottla {}", env!("CARGO_PKG_VERSION"))
}

/// The commands that write a first record to a node that listens on `addresses`, and read it; one line for each. Before them, the setting
/// for clients on other machines, if these cannot connect. There are none for a node without clients. The setting keeps the node's
/// `other_listeners`.
pub(super) fn first_steps(addresses: &[SocketAddr], other_listeners: &[String]) -> Vec<String> {
    if addresses.is_empty() {
        return Vec::new();
    }
    let option = bootstrap_option(addresses);
    let is_closed = addresses.iter().all(|address| address.ip().is_loopback());
    let listeners = [&[format!("PLAINTEXT://:{}", addresses[0].port())], other_listeners].concat().join(",");
    let opening = format!("only local clients can connect; for remote clients, set listeners={listeners}");
    let commands = [
        format!("write a first record:  echo hello | ottla produce greetings{option}"),
        format!("and read it:           ottla consume greetings --exit{option}"),
    ];
    is_closed.then_some(opening).into_iter().chain(commands).collect()
}

/// The command that writes a first entry to a RESP listener at `address`.
pub(super) fn first_redis_step(address: SocketAddr) -> String {
    let is_local = address.ip().is_unspecified() || address.ip() == Ipv4Addr::LOCALHOST;
    let host = if is_local { String::new() } else { format!(" -h {}", address.ip()) };
    format!("write a first entry:   redis-cli{host} -p {} XADD greetings '*' value hello", address.port())
}

/// The option that a command on this machine needs to find the node: none if the node listens on the default port.
fn bootstrap_option(addresses: &[SocketAddr]) -> String {
    let is_found = |address: &SocketAddr| {
        let ip = address.ip();
        address.port() == DEFAULT_PORT && (ip.is_loopback() || ip.is_unspecified())
    };
    match addresses.first() {
        Some(first) if !addresses.iter().any(is_found) => {
            let ip = if first.ip().is_unspecified() { IpAddr::V4(Ipv4Addr::LOCALHOST) } else { first.ip() };
            format!(" --bootstrap-server {}", SocketAddr::new(ip, first.port()))
        }
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_offers_no_commands_for_clients() {
        assert_eq!(first_steps(&[], &[]), Vec::<String>::new());
    }

    #[test]
    fn a_node_that_serves_only_its_machine_says_so() {
        let first = |address: &str| first_steps(&[address.parse().unwrap()], &[]).remove(0);
        assert!(first("127.0.0.1:9092").starts_with("only local clients can connect"));
        assert!(first("0.0.0.0:9092").starts_with("write a first record"));
    }

    #[test]
    fn the_setting_for_other_machines_keeps_port_and_controller_listener() {
        let steps = first_steps(&["127.0.0.1:9192".parse().unwrap()], &["CONTROLLER://localhost:9193".to_owned()]);
        assert!(steps[0].ends_with("set listeners=PLAINTEXT://:9192,CONTROLLER://localhost:9193"), "{steps:?}");
    }

    #[test]
    fn the_bootstrap_option_is_left_out_for_the_default_port() {
        let check = |addresses: &[&str], option: &str| {
            let addresses: Vec<SocketAddr> = addresses.iter().map(|address| address.parse().unwrap()).collect();
            assert_eq!(bootstrap_option(&addresses), option, "{addresses:?}");
        };
        check(&["127.0.0.1:9092", "[::1]:9092"], "");
        check(&["0.0.0.0:9092"], "");
        check(&["0.0.0.0:9192"], " --bootstrap-server 127.0.0.1:9192");
        check(&["127.0.0.1:9192"], " --bootstrap-server 127.0.0.1:9192");
        check(&["[::1]:9192"], " --bootstrap-server [::1]:9192");
        check(&["10.0.0.1:9092"], " --bootstrap-server 10.0.0.1:9092");
    }
}
