//! Controllers with default settings and a round trip of 150 ms between them.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use testkit::{Broker, DelayingProxy, Launcher, OttlaCli, free_port, proof, wait};

const ROUND_TRIP: Duration = Duration::from_millis(150);

fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free_port().expect("a free port")).into()
}

fn term(node: &Broker) -> Option<i64> {
    let described = OttlaCli::new(node.bootstrap()).run(&["quorum", "describe", "--json"], b"").ok()?;
    described.parse::<serde_json::Value>().ok()?["epoch"].as_i64()
}

#[test]
fn a_quorum_forms_and_keeps_its_leader() {
    let controllers = [(); 3].map(|()| free_address());
    let proxies = controllers.map(|address| DelayingProxy::start(address, ROUND_TRIP / 2).expect("a free port"));
    let voters: Vec<_> = (1..).zip(&proxies).map(|(id, proxy)| format!("{id}@{}", proxy.address())).collect();
    let mut nodes = [0, 1, 2].map(|index| {
        let client = free_address();
        Launcher::default()
            .listen_at(client)
            .setting("node.id", index + 1)
            .setting("controller.quorum.voters", voters.join(","))
            .setting("listeners", format!("PLAINTEXT://{client},CONTROLLER://{}", controllers[index]))
            .setting("advertised.listeners", format!("PLAINTEXT://{client},CONTROLLER://{}", proxies[index].address()))
            .spawn()
            .expect("it starts")
    });
    nodes.iter_mut().for_each(|node| node.wait_until_ready().expect("it joins"));
    OttlaCli::new(nodes[0].bootstrap()).run(&["produce", "far"], b"record\n").expect("a topic is created and written");

    // A busy machine can stall a leader for longer than any election timeout. The simulation counts the elections
    // on every machine, in `scripted/climate.rs`.
    if proof::has_time_limits() {
        let first = wait::until("the quorum is described", || term(&nodes[0]));
        for _ in proof::cases(1) {
            wait::observe(Duration::from_secs(if proof::is_full_size() { 60 } else { 10 }), || None::<()>);
            assert_eq!(term(&nodes[0]), Some(first), "there was an election");
        }
    }
    wait::until("the quorum has a leader", || term(&nodes[1]));
}
