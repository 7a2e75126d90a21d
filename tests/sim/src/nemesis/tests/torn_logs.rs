//! Tests of the operator's part after the loss of a machine.

use std::path::PathBuf;

use ottla_storage::disk::{atomic_write, read_file};

use crate::client::topics;
use crate::nemesis::*;
use crate::options::Options;
use crate::world::simulate;

#[test]
fn torn_logs_get_a_leader_without_the_lost_machine_but_logs_that_lack_records_do_not() {
    simulate(1, || async {
        let mut options = Options { nodes: 3, ..Options::quiet() };
        options.node.settings.push("default.replication.factor=3".to_owned());
        let mut world = World::new(options, SeededEntropy::new(1), false);
        let mut nemesis = Nemesis::new(&world, Vec::new());
        Box::pin(nemesis.start_all(&mut world)).await;
        let marks = ["suspect", "lacking"];
        for mark in marks {
            topics::create(&mut world.cluster_client(), &world.journal, mark, 1, &[]).await;
        }
        timer::sleep(Duration::from_secs(5)).await;

        Box::pin(nemesis.inject(&mut world, 2, Fault::LoseMachine)).await;
        for survivor in &world.nodes[..2] {
            for mark in marks {
                let path = PathBuf::from(format!("/data/{mark}-0/partition.metadata"));
                let mut text = read_file(&**survivor.disk(), &path, 4096).unwrap().expect("it is synced");
                text.extend(format!("\n{mark}: true").bytes());
                atomic_write(&**survivor.disk(), &path, &text).unwrap();
            }
        }
        Box::pin(nemesis.heal(&mut world)).await;

        let image = world.nodes[0].running().expect("it has started").image();
        let leaders = marks.map(|mark| image.topics.by_name(mark).expect("it was created").partitions[0].leader);
        assert!(matches!(leaders, [Some(BrokerId(1 | 2)), None]), "{leaders:?}");
        world.end().await;
    });
}
