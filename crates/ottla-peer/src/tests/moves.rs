//! Controllers whose disks start at other addresses.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::FutureExt;
use ottla_base::BrokerId;
use ottla_net::timer;
use ottla_net::transport::{Endpoint, Transport, accept};

use crate::ConfiguredVoter;
use crate::testing::{Cluster, Directory, PORT, address, name, simulate};

/// The voters 1, 2 and 3 on `hosts`.
fn voters_on(hosts: [i32; 3]) -> Vec<ConfiguredVoter> {
    let voter = |(node_id, host): (i32, i32)| ConfiguredVoter {
        node_id: Some(BrokerId(node_id)),
        endpoint: Endpoint::new(name(host), PORT),
    };
    (1..).zip(hosts).map(voter).collect()
}

/// Waits until each running node has the registrations of all, with their addresses.
async fn all_register(cluster: &Cluster) {
    for node in cluster.nodes.values() {
        for other in cluster.nodes.values().map(|other| other.local.identity()) {
            let mut images = node.handle.images();
            let registered = images.wait_for(|image| {
                let registration = image.controllers.get(&other.node_id);
                registration.is_some_and(|it| it.incarnation == other.incarnation && !it.listeners.is_empty())
            });
            timer::timeout(Duration::from_secs(30), registered).await.expect("all register").expect("it runs");
        }
    }
}

#[test]
fn a_cluster_that_has_moved_never_dials_its_former_addresses() {
    for seed in 0..5 {
        simulate(seed, async move {
            let mut cluster = Cluster::of_three(seed).await;
            cluster.boot(4, Directory::new(4)).await;
            all_register(&cluster).await;

            let mut disks = Vec::new();
            let mut former = Vec::new();
            for node_id in 1..=4 {
                disks.push(cluster.kill(node_id).await);
            }
            for host in 1..=4 {
                let transport = cluster.network.host(&name(host), address(host));
                former.push(transport.bind(SocketAddr::new(address(host), PORT)).expect("free"));
            }

            cluster.voters = voters_on([11, 12, 13]);
            for node_id in [1, 2] {
                cluster.boot_on(node_id, disks.remove(0), 10 + node_id).await;
            }
            all_register(&cluster).await;

            // These two are where the metadata says now, and the others have not registered anew.
            for node_id in [1, 2] {
                let disk = cluster.kill(node_id).await;
                cluster.boot_on(node_id, disk, 10 + node_id).await;
            }
            all_register(&cluster).await;

            // No settings name controller 4.
            for node_id in [3, 4] {
                cluster.boot_on(node_id, disks.remove(0), 10 + node_id).await;
            }
            all_register(&cluster).await;

            for (host, listener) in (1..).zip(&mut former) {
                assert!(accept(&mut **listener).now_or_never().is_none(), "seed {seed}: host {host} was dialled");
            }
        });
    }
}

#[test]
fn a_voter_that_moves_alone_is_found_although_the_settings_of_the_others_are_outdated() {
    simulate(1, async {
        let mut cluster = Cluster::of_three(1).await;
        all_register(&cluster).await;

        // It knows the others by names that they have not registered.
        let disk = cluster.kill(3).await;
        cluster.network.add_to_name(&name(11), address(1));
        cluster.network.add_to_name(&name(12), address(2));
        cluster.voters = voters_on([11, 12, 13]);
        cluster.boot_on(3, disk, 13).await;
        all_register(&cluster).await;

        assert_eq!(cluster.nodes[&1].connections.address(BrokerId(3)), Some(Endpoint::new(name(13), PORT)));
        assert_eq!(cluster.nodes[&3].connections.address(BrokerId(1)), Some(Endpoint::new(name(1), PORT)));
    });
}
