//! The schema registry with a leader that was replaced without knowing it.

use std::time::Duration;

use ottla_base::Lane;
use ottla_net::timer;
use ottla_protocol::registry::{
    self, Call, Candidate, Definition, ErrorKind, Imported, Reply, SchemaId, SchemaKey, reply_of,
};

use super::cluster::{Cluster, PATIENCE, run};

#[test]
fn a_deposed_leader_of_the_registry_does_not_deny_a_new_schema() {
    run(async |cluster| {
        cluster.start(&[1, 2, 3]).await;
        register(cluster, 1, "int").await;
        let old = cluster.image(1).registry_topic().unwrap().partitions[0].leader.unwrap().0;
        let others = [old % 3 + 1, (old + 1) % 3 + 1];

        // Without this lane, it does not give up its role.
        cluster.node(old).workers().unwrap().hold(Lane::Roles);
        cluster.cut(old, &others);
        let id = register(cluster, others[0], "long").await;
        let read = call(cluster, old, Call::GetSchema(SchemaKey::Id(id))).await;
        assert_eq!(read.map_err(|error| error.kind), Err(ErrorKind::Unavailable), "a registered id is not found");
    });
}

/// Registers the Avro type `name` under a subject of that name, and retries as a serializer would.
async fn register(cluster: &mut Cluster, node: i32, name: &str) -> SchemaId {
    let definition = Definition { text: format!("\"{name}\""), ..Definition::default() };
    let candidate = Candidate { subject: name.to_owned(), definition, normalize: None };
    let registration = Call::Register { candidate, imported: Imported::default() };
    let began_at = timer::now();
    loop {
        match call(cluster, node, registration.clone()).await {
            Ok(Reply::Version(version)) => return version.schema.id,
            other => assert!(began_at.elapsed() < PATIENCE, "{other:?}"),
        }
        timer::sleep(Duration::from_millis(20)).await;
    }
}

async fn call(cluster: &mut Cluster, node: i32, call: Call) -> Result<Reply, registry::Error> {
    reply_of(&cluster.call(node, 1, &call.into_request()).await).expect("the node has a registry")
}
