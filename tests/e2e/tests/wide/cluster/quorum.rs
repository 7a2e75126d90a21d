//! Dedicated controllers that are lost for a while, or that a leader cannot reach. This cluster has IPv6 only.

use std::time::Duration;

use e2e::{PARTITIONS, TOPIC, under_load};
use ottla_protocol::ErrorCode;
use testkit::network::{Network, Protocol, in_own_network};
use testkit::{ClientProgram, ClusterPlan, proof, requests, wait};

const BROKERS: u8 = 3;
const CONTROLLERS: [u8; 3] = [4, 5, 6];

/// The longest time from the return of the quorum to the first change of the metadata.
const CHANGES_AGAIN: Duration = Duration::from_secs(3);

/// The longest time for which clients may have no answer.
const GOING_ON: Duration = Duration::from_secs(10);

/// The time for which the quorum is away. Even the shortest is longer than a broker's session.
fn time_without_quorum(case: u64) -> Duration {
    Duration::from_secs(match case.is_multiple_of(10) {
        true if proof::is_full_size() => 60,
        true => 10,
        false => 4,
    })
}

#[test]
fn records_flow_without_a_quorum_and_without_a_way_to_it() {
    in_own_network(
        || ClientProgram::Java.install().expect("the JVM's clients can be installed"),
        || {
            let network = Network::new(BROKERS + 3, Protocol::V6).expect("a network");
            let plan = ClusterPlan::dedicated(BROKERS, 3).within(&network);
            let mut cluster = plan.start().expect("the cluster starts");
            under_load(&mut cluster, "cluster-quorum", |cluster, load| {
                for case in proof::cases(1) {
                    load.wait_for_work(200, 5);
                    load.recorder().fault("no quorum");
                    let lost = [4, 5];
                    lost.iter().for_each(|id| cluster.node(*id).kill().expect("it ran until it was killed"));
                    let lost_at = wait::now();
                    while wait::now() - lost_at < time_without_quorum(case) {
                        load.wait_for_work(200, 5);
                    }
                    load.recorder().fault("the quorum returns");
                    lost.iter().for_each(|id| cluster.node(*id).spawn().expect("it starts again"));
                    let returned_at = wait::now();
                    let topic = format!("made-{case}");
                    wait::until("a topic can be created", || {
                        let mut client = cluster.node(1).client().ok()?;
                        let request = requests::create_topic(&topic, 1, &[]);
                        let response = client.call(requests::CREATE_TOPICS_VERSION, &request).ok()?;
                        // An earlier attempt may have been committed although it got an error.
                        [0, ErrorCode::TopicAlreadyExists.code()].contains(&response.topics[0].error_code).then_some(())
                    });
                    let took = wait::now() - returned_at;
                    println!("a topic was created {took:?} after the quorum's return");
                    assert!(
                        took < proof::limit(CHANGES_AGAIN),
                        "a topic was created {took:?} after the quorum's return"
                    );

                    let leader = cluster.leader(TOPIC, u32::try_from(case).expect("few cases") % PARTITIONS);
                    load.recorder().fault(&format!("no packets between node {leader} and the controllers"));
                    let cut_at = wait::now();
                    network.cut(leader, &CONTROLLERS).expect("a cut");
                    // The leadership moves once the controllers have missed the leader for a session.
                    wait::until("another node leads", || {
                        (cluster.leader(TOPIC, u32::try_from(case).expect("few cases") % PARTITIONS) != leader)
                            .then_some(())
                    });
                    load.wait_for_work(200, 0);
                    let took = wait::now() - cut_at;
                    load.wait_for_work(0, 5);
                    println!("producers went on after {took:?}, groups after {:?}", wait::now() - cut_at);
                    assert!(took < proof::limit(GOING_ON), "producers went on after {took:?}");
                    load.recorder().fault("the controllers are reached again");
                    network.heal().expect("no cut");
                    cluster.wait_until_in_sync(TOPIC);
                }
            });
        },
    );
}
