//! The members of a cluster change under load: one node becomes three, a node loses its disk, and two of three are lost for good.

use e2e::{TOPIC, under_load};
use testkit::network::{Network, Protocol, in_own_network};
use testkit::{Cluster, ClusterPlan, Launcher, OttlaCli, Page, proof, requests, wait};

/// Runs a command of `ottla`, which must succeed.
fn ottla(cluster: &mut Cluster, command: &str) {
    let arguments: Vec<&str> = command.split(' ').collect();
    let cli = OttlaCli::new(cluster.node(1).bootstrap());
    cli.run(&arguments, b"").unwrap_or_else(|error| panic!("ottla {command}: {error:#}"));
}

#[test]
fn members_come_and_go_and_nothing_is_lost() {
    let mut cluster = ClusterPlan::combined(3).founded_by_one().spawn().expect("the nodes start");
    cluster.node(1).wait_until_ready().expect("the first node founds a cluster");
    ottla(&mut cluster, "cluster upgrade --yes");
    cluster.wait_until_joined().expect("the others join as brokers");

    under_load(&mut cluster, "cluster-membership", |cluster, load| {
        for _ in proof::cases(1) {
            load.wait_for_work(200, 5);
            load.recorder().fault("two more voters");
            ottla(cluster, "quorum add 2");
            ottla(cluster, "quorum add 3");
            load.wait_for_work(200, 5);

            load.recorder().fault("node 3 loses its disk");
            cluster.node(3).kill().expect("it ran until it was killed");
            cluster.node(3).delete_data().expect("its folder can be deleted");
            load.wait_for_work(200, 5);
            load.recorder().fault("node 3 returns with an empty disk");
            // A controller that has answered a moment ago only loses its vote, and is forgotten by the next call. The call after that is
            // rejected, while the controller may still be listed for a moment.
            wait::until("controller 3 is forgotten", || {
                let cli = OttlaCli::new(cluster.node(1).bootstrap());
                let _ = cli.run(&["quorum", "remove", "3"], b"");
                let described = cli.run(&["quorum", "describe", "--json"], b"").expect("it is described");
                let described: serde_json::Value = described.parse().expect("JSON");
                (described["controllers"].as_array()?.len() == 2).then_some(())
            });
            cluster.node(3).spawn().expect("it starts again");
            ottla(cluster, "quorum add 3");
            cluster.wait_until_in_sync(TOPIC);
            load.wait_for_work(200, 5);

            load.recorder().fault("nodes 2 and 3 are lost for good");
            for id in [2, 3] {
                cluster.node(id).kill().expect("it ran until it was killed");
                cluster.node(id).delete_data().expect("its folder can be deleted");
            }
            cluster.node(1).kill().expect("it ran until it was killed");
            let mut recover = ["quorum", "recover", "--yes"].map(str::to_owned).to_vec();
            recover.extend(cluster.node(1).overrides());
            OttlaCli::offline().run(&recover, b"").expect("node 1 goes on alone");
            cluster.node(1).start().expect("it starts again");
            for id in [2, 3] {
                wait::until("the quorum of one forgets a broker", || {
                    let cli = OttlaCli::new(cluster.node(1).bootstrap());
                    cli.run(&["broker", "unregister", &id.to_string()], b"").ok()
                });
                load.recorder().fault(&format!("node {id} is replaced by an empty one"));
                cluster.node(id).spawn().expect("it starts again");
                ottla(cluster, &format!("quorum add {id}"));
            }
            cluster.wait_until_in_sync(TOPIC);
            load.wait_for_work(200, 5);
        }
    });
}

/// A rolling update of pods without volumes.
#[test]
fn nodes_are_emptied_one_after_the_other_as_each_is_ready() {
    let mut cluster = ClusterPlan::combined(3).with_admin_pages().start().expect("the nodes start");
    let mut client = cluster.node(1).client().expect("it listens");
    requests::make_replicated_topic(&mut client, TOPIC, 1, 3, &[]);
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["produce", TOPIC], b"kept\n").expect("it is written");
    for id in cluster.ids() {
        let node = cluster.node(id);
        node.kill().expect("it ran until it was killed");
        node.delete_data().expect("its folder can be deleted");
        node.spawn().expect("it starts again");
        let is_ready = || Page::get(node.admin_address(), "/readyz").ok().filter(|page| page.status == 200);
        assert!(wait::for_up_to(wait::TIMEOUT, is_ready).is_some(), "{}", node.stderr());
    }
    assert_eq!(cli.run(&["consume", TOPIC, "--from", "beginning", "--exit"], b"").expect("it is read"), "kept\n");
}

/// No node advertises an address, and all listen on every address of their hosts.
#[test]
fn a_single_node_takes_others_in_once_it_knows_its_host() {
    in_own_network(
        || (),
        || {
            let network = Network::new(3, Protocol::V4).expect("a network");
            let folder = tempfile::tempdir().expect("a folder");
            let node = |id: u8| {
                Launcher::default()
                    .started_by(network.command_on(id))
                    .listen_at(network.socket(id, 9092))
                    .data_dir(&folder.path().join(id.to_string()))
                    .setting("node.id", id)
                    .setting("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093")
            };
            let mut alone = node(1).start().expect("it starts");
            let (cli, upgrade) = (OttlaCli::new(alone.bootstrap()), ["cluster", "upgrade", "--yes"]);
            let refusal = cli.refusal(&upgrade, b"").expect("it is refused");
            assert!(refusal.contains("add PLAINTEXT://HOST:9092,CONTROLLER://HOST:9093 to"), "{refusal}");
            alone.stop().expect("it stops");

            let voters = [1, 2, 3].map(|id| format!("{id}@{}", network.socket(id, 9093))).join(",");
            let voter = |id| node(id).setting("controller.quorum.voters", &voters);
            let first = voter(1).start().expect("it starts without the others");
            first.wait_for_log("run `ottla cluster upgrade`");
            let mut others = [2, 3].map(|id| voter(id).spawn().expect("it starts"));
            cli.run(&upgrade, b"").expect("the voters tell its host");
            for (other, id) in others.iter_mut().zip(["2", "3"]) {
                other.wait_until_ready().expect("it joins");
                cli.run(&["quorum", "add", id], b"").expect("it gets a vote");
            }
            let mut client = first.client().expect("it listens");
            requests::make_replicated_topic(&mut client, TOPIC, 3, 3, &[("min.insync.replicas", "3")]);
            cli.run(&["produce", TOPIC], b"copied\n").expect("all replicas take it");
            let described = wait::until("the first controller has registered its address", || {
                let described = OttlaCli::new(others[0].bootstrap()).run(&["cluster", "describe"], b"").ok()?;
                described.contains(&network.socket(1, 9093).to_string()).then_some(described)
            });
            assert!(!described.contains("0.0.0.0"), "{described}");
        },
    );
}
