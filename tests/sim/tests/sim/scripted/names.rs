//! Nodes that know each other by names with a silent address, while lookups are slow or fail.

use std::time::Duration;

use ottla_net::timer;
use ottla_net::transport::DnsFault;
use ottla_protocol::BrokerProblems;
use ottla_protocol::messages::DescribeClusterRequest;
use sim::CONTROLLER_PORT;

use super::cluster::{Cluster, run, run_seeds};

const SLOW: DnsFault = DnsFault { delay: Duration::from_secs(5), fails: false };
const FAILING: DnsFault = DnsFault { delay: Duration::ZERO, fails: true };

/// The time within which a node has checked all names twice.
const NOTICED_WITHIN: Duration = Duration::from_secs(45);

fn set_dns(cluster: &Cluster, fault: DnsFault) {
    cluster.world.nodes.iter().for_each(|node| cluster.world.network.set_dns_fault(node.address().ip(), fault));
}

async fn problems(cluster: &mut Cluster, id: i32) -> Vec<String> {
    BrokerProblems::of(&cluster.call(id, 1, &DescribeClusterRequest::default()).await).0
}

#[test]
fn the_active_controller_is_replaced_whatever_dns_does() {
    for fault in [DnsFault::default(), SLOW, FAILING] {
        run(async |cluster| {
            cluster.world.use_names();
            cluster.start(&[1, 2, 3]).await;
            let active = cluster.watch_quorum(1, |_| true).await.expect("there is a quorum").leader_id.0;
            let successor = active % 3 + 1;
            cluster.create_topic(&[active, successor, successor % 3 + 1], 2).await;
            assert_eq!(cluster.produce(active, "before").await, Ok(0));

            set_dns(cluster, fault);
            cluster.crash(&[active]).await;
            let begin = timer::now();
            while cluster.produce(successor, "after").await.is_err() {
                assert!(begin.elapsed() < Duration::from_secs(8), "DNS has stopped the failover: {fault:?}");
                timer::sleep(Duration::from_millis(100)).await;
            }
            println!("with {fault:?}, a record is acknowledged after {:?}", begin.elapsed());
        });
    }
}

#[test]
fn a_node_that_remembers_no_address_rejoins_with_slow_lookups() {
    for restarted in [3, 4] {
        run_seeds(1, async |cluster| {
            cluster.world.use_names();
            cluster.start(&[1, 2, 3, 4]).await;
            cluster.create_topic(&[1, 2, restarted], 2).await;
            cluster.crash(&[restarted]).await;
            set_dns(cluster, SLOW);

            cluster.start(&[restarted]).await;
            cluster.wait_until_leads(1).await;
            assert_eq!(cluster.produce(1, "after").await, Ok(0));
            cluster.assert_converges(1, &["after"]).await;
        });
    }
}

#[test]
fn controllers_behind_one_slow_name_form_one_quorum() {
    run_seeds(1, async |cluster| {
        for id in 1..=3 {
            let address = cluster.node(id).address().ip();
            cluster.world.network.add_to_name("all", address);
            let servers = format!("controller.quorum.bootstrap.servers=all:{CONTROLLER_PORT}");
            *cluster.node(id).settings_mut() = vec![format!("node.id={id}"), servers];
        }
        set_dns(cluster, DnsFault { delay: Duration::from_secs(2), fails: false });

        cluster.start(&[1, 2, 3]).await;
        assert!((1..=3).all(|id| cluster.image(id).cluster_id == cluster.image(1).cluster_id));
    });
}

#[test]
fn only_failing_lookups_of_running_brokers_are_a_health_problem() {
    run_seeds(1, async |cluster| {
        cluster.world.use_names();
        cluster.start(&[1, 2, 3]).await;
        set_dns(cluster, SLOW);
        cluster.crash(&[3]).await;
        timer::sleep(NOTICED_WITHIN).await;
        assert_eq!(problems(cluster, 1).await, [""; 0]);

        set_dns(cluster, FAILING);
        timer::sleep(NOTICED_WITHIN).await;
        let found = problems(cluster, 1).await;
        assert!(found.len() == 1 && found[0].starts_with("the DNS lookup of node-10.0.0.2 failed"), "{found:?}");
        assert!(cluster.take_log().contains("dns-lookup-failed"));

        set_dns(cluster, DnsFault::default());
        timer::sleep(Duration::from_secs(11)).await;
        assert_eq!(problems(cluster, 1).await, [""; 0]);
    });
}

#[test]
fn a_node_that_cannot_join_names_dns_as_the_cause() {
    run_seeds(1, async |cluster| {
        cluster.world.use_names();
        cluster.start(&[1, 2, 3]).await;
        cluster.crash(&[3]).await;
        set_dns(cluster, FAILING);

        cluster.node(3).begin_start();
        assert!(cluster.next_event(3).await.is_none(), "it has no address of the others");
        assert!(cluster.take_log().contains("to register this broker: the DNS lookup of node-10.0.0.1 failed"));

        // The others have called it so far.
        cluster.crash(&[1, 2]).await;
        assert!(cluster.next_event(3).await.is_none(), "there is no quorum");
        let log = cluster.take_log();
        assert!(log.contains("voter 1 (the DNS lookup of node-10.0.0.1 failed") && log.contains("check DNS"));

        set_dns(cluster, DnsFault::default());
        cluster.start(&[1, 2, 3]).await;
    });
}
