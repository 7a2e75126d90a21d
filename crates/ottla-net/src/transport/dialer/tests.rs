//! The dialer on a simulated network without latency.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr};

use futures_util::future::join_all;
use ottla_base::SeededEntropy;

use super::name::{ANSWER_AGE_MAX, LOOKUP_MAX};
use super::*;
use crate::transport::{DnsFault, SimNetwork, SimOptions, connect_within};

const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 1, 1));
const PORT: u16 = 9092;
const SECOND: Duration = Duration::from_secs(1);
const SLOW: DnsFault = DnsFault { delay: Duration::from_secs(5), fails: false };
const FAILING: DnsFault = DnsFault { delay: Duration::ZERO, fails: true };

/// Hosts 1 and 2 listen, host 3 does not, and hosts from 10 on are silent.
struct World {
    network: SimNetwork,
    dialer: Dialer,
    _listeners: [Box<dyn Listener>; 2],
}

fn host(number: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, number])
}

fn server() -> Endpoint {
    Endpoint::new("server", PORT)
}

impl World {
    fn with_server_at(hosts: &[u8]) -> World {
        let options = SimOptions { latency_ms_max: 0, ..SimOptions::default() };
        let network = SimNetwork::new(options, Arc::new(SeededEntropy::new(1)));
        let listen = |number| network.host("any", host(number)).bind(SocketAddr::new(host(number), PORT)).unwrap();
        let listeners = [1, 2].map(listen);
        (10..20).for_each(|number| network.power_off(host(number)));

        let world = World { dialer: Dialer::over(network.host("client", CLIENT)), network, _listeners: listeners };
        world.move_server(hosts);
        world
    }

    fn move_server(&self, hosts: &[u8]) {
        self.network.host("server", host(hosts[0]));
        hosts[1..].iter().for_each(|number| self.network.add_to_name("server", host(*number)));
    }

    /// The host that accepts within a second, and the milliseconds until then.
    async fn dial(&self) -> io::Result<(IpAddr, u128)> {
        let begin = timer::now();
        let stream = connect_within(&self.dialer, &server(), SECOND).await?;
        Ok((stream.peer_address().ip(), begin.elapsed().as_millis()))
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_address_delays_only_the_first_dial() {
    let world = World::with_server_at(&[10, 3, 1, 2]);
    assert_eq!(world.dial().await.unwrap(), (host(1), 250));
    assert_eq!(world.dial().await.unwrap(), (host(1), 0));

    world.network.power_off(host(1));
    assert_eq!(world.dial().await.unwrap(), (host(2), 250));
    assert_eq!(world.dial().await.unwrap(), (host(2), 0));
}

#[tokio::test(start_paused = true)]
async fn dials_that_time_out_get_past_many_silent_addresses() {
    let world = World::with_server_at(&[10, 11, 12, 13, 14, 15, 1]);
    assert_eq!(world.dial().await.unwrap_err().kind(), ErrorKind::TimedOut);
    assert_eq!(world.dial().await.unwrap().0, host(1));
}

#[tokio::test(start_paused = true)]
async fn a_dial_is_refused_only_if_no_address_may_still_accept() {
    assert_eq!(World::with_server_at(&[3]).dial().await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert_eq!(World::with_server_at(&[3, 10]).dial().await.unwrap_err().kind(), ErrorKind::TimedOut);
}

#[tokio::test(start_paused = true)]
async fn a_slow_lookup_outlives_its_callers_and_is_shared() {
    let world = World::with_server_at(&[1]);
    world.network.set_dns_fault(CLIENT, SLOW);
    for outcome in join_all([world.dial(), world.dial()]).await {
        assert_eq!(outcome.unwrap_err().to_string(), "the DNS lookup of server has not finished");
    }

    timer::sleep(SECOND * 7 / 2).await;
    assert_eq!(world.dial().await.unwrap(), (host(1), 500));
}

#[tokio::test(start_paused = true)]
async fn the_last_answer_serves_while_lookups_are_slow_or_fail() {
    let world = World::with_server_at(&[1]);
    world.dial().await.unwrap();
    assert_eq!(world.dialer.lookup_problem(&server()), None);

    world.network.set_dns_fault(CLIENT, SLOW);
    assert_eq!(world.dial().await.unwrap(), (host(1), 100));
    assert_eq!(world.dial().await.unwrap(), (host(1), 0));

    timer::sleep(SLOW.delay).await;
    world.network.set_dns_fault(CLIENT, FAILING);
    assert_eq!(world.dial().await.unwrap(), (host(1), 0));
    assert_eq!(world.dialer.resolve(&server()).await.unwrap(), [SocketAddr::new(host(1), PORT)]);
    assert!(world.dialer.lookup_problem(&server()).is_some_and(|it| it.has_address && it.failure.is_some()));

    timer::sleep(ANSWER_AGE_MAX).await;
    assert!(world.dial().await.unwrap_err().to_string().starts_with("the DNS lookup of server failed: "));
}

#[tokio::test(start_paused = true)]
async fn a_changed_address_is_used_at_once_though_the_former_one_accepts() {
    let world = World::with_server_at(&[1]);
    world.dial().await.unwrap();
    world.move_server(&[2]);
    assert_eq!(world.dial().await.unwrap(), (host(2), 0));
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_joins_a_dial_that_waits_for_the_former_address() {
    let world = World::with_server_at(&[1]);
    world.dial().await.unwrap();

    world.network.power_off(host(1));
    world.move_server(&[2]);
    world.network.set_dns_fault(CLIENT, DnsFault { delay: SECOND / 2, fails: false });
    assert_eq!(world.dial().await.unwrap(), (host(2), 600));
}

#[tokio::test(start_paused = true)]
async fn a_lookup_that_hangs_fails_at_its_deadline_and_the_next_one_begins() {
    let world = World::with_server_at(&[1]);
    world.network.set_dns_fault(CLIENT, DnsFault { delay: LOOKUP_MAX * 10, fails: false });
    let error = world.dialer.connect(&server()).await.unwrap_err();
    assert_eq!(error.to_string(), "the DNS lookup of server failed: no response within 60s");

    world.network.set_dns_fault(CLIENT, DnsFault::default());
    assert_eq!(world.dial().await.unwrap(), (host(1), 0));
    assert_eq!(world.dialer.lookup_problem(&server()), None);
}

#[test]
fn a_link_local_address_keeps_its_zone() {
    let address: SocketAddr = "[fe80::1%2]:9092".parse().unwrap();
    assert_eq!(endpoint_at(address, PORT).address(), Some(address));
}

#[tokio::test]
async fn the_system_finds_localhost() {
    let listener = TcpTransport.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let stream = Dialer::of_system().connect(&Endpoint::new("localhost", listener.local_address().port())).await;
    assert_eq!(stream.unwrap().peer_address(), listener.local_address());
}
