//! Three nodes under transactions lose all their disks.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use anyhow::Result;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer as _, ThreadedProducer};
use serde_json::Value;
use testkit::{Broker, ClusterPlan, Launcher, ObjectStore, wait};

use super::{json, minio, ottla, records};

const LEDGERS: [&str; 2] = ["debits", "credits"];
const FORMAT: &str = "%p %o %T %k %s";
const SCHEMA: &str = r#"{"type": "record", "name": "Account", "fields": [{"name": "id", "type": "long"}]}"#;

#[test]
fn transfers_add_up_at_every_point_and_all_state_returns() -> Result<()> {
    let store = minio();
    let mut cluster = three_nodes(&store).start()?;
    let bootstrap = &cluster.bootstrap();
    fill(cluster.node(1))?;
    let points = back_up_under_transfers(bootstrap);
    let (ledgers, before) = (LEDGERS.map(|topic| records(bootstrap, topic, FORMAT)), state(cluster.node(1))?);
    ottla(bootstrap, "backup now", "");
    drop(cluster);

    for point in points {
        let drill = Launcher::default().settings(store.settings()).start()?;
        ottla(&drill.bootstrap(), &format!("cluster restore --drill --point {point}"), "");
        // As after any crash, the next producers end the transactions of their predecessors.
        (0..2).for_each(|number| drop(teller(&drill.bootstrap(), number)));
        let restored = LEDGERS.map(|topic| records(&drill.bootstrap(), topic, FORMAT));
        assert_balanced(&restored);
        assert!(restored.iter().zip(&ledgers).all(|(some, all)| some.iter().all(|it| all.binary_search(it).is_ok())));
    }

    let mut cluster = three_nodes(&store).start()?;
    let bootstrap = &cluster.bootstrap();
    ottla(bootstrap, "cluster restore --yes", "");
    assert_eq!(state(cluster.node(1))?, before);
    ottla(bootstrap, "cluster resume-deletion --yes", "");
    cluster.wait_until_in_sync("debits");
    cluster.node(1).stop()?;

    let survivor = &cluster.node(2).bootstrap();
    assert_eq!(LEDGERS.map(|topic| records(survivor, topic, FORMAT)), ledgers);
    assert_eq!(ottla(survivor, "consume news --group reader --exit", ""), "unread\n");
    assert_eq!(ottla(survivor, "queue work mail --exit -- cat", ""), "waiting");

    ottla(survivor, "topic restore single --as copy", "");
    assert_eq!(records(survivor, "copy", "%s"), ["one replica"]);
    Ok(())
}

fn three_nodes(store: &ObjectStore) -> ClusterPlan<'static> {
    let plan = ClusterPlan::combined(3).with_redis().with_registry().setting("registry.access", "open");
    let plan = plan.setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let plan = plan.setting("super.users", "User:ANONYMOUS").setting("backup.object.bytes", 8192);
    store
        .settings()
        .iter()
        .filter_map(|it| it.split_once('='))
        .fold(plan, |plan, (name, value)| plan.setting(name, value))
}

fn fill(node: &Broker) -> Result<()> {
    for (command, input) in [
        ("topic create debits --partitions 3 --config retention.ms=123456789", ""),
        ("topic create credits --partitions 3", ""),
        ("topic create single --replication-factor 1", ""),
        ("produce single", "one replica"),
        ("produce news", "read"),
        ("consume news --group reader --from beginning --exit", ""),
        ("produce news", "unread"),
        ("queue create mail", ""),
        ("queue add mail finished", ""),
        ("queue work mail --exit -- cat", ""),
        ("queue add mail waiting", ""),
        ("queue schedule mail digest --every 366d", ""),
        ("schema register accounts-value - --format avro", SCHEMA),
        ("user add billing --password-stdin", "secret"),
        ("acl add --user billing --consumer --topic debits --group billing", ""),
    ] {
        ottla(&node.bootstrap(), command, input);
    }

    let mut redis = node.redis_client()?;
    for command in
        ["XADD sensor 5-1 degrees 20", "XGROUP CREATE sensor alarms 0", "XREADGROUP GROUP alarms one STREAMS sensor >"]
    {
        redis.run(command)?;
    }
    Ok(())
}

fn state(node: &Broker) -> Result<Vec<Value>> {
    let broker = &node.bootstrap();
    let mut state =
        Vec::from(["schema list", "queue schedule mail", "user list", "acl list"].map(|it| json(broker, it)));
    state.push(json(broker, "topic describe debits")[0]["settings"]["retention.ms"].take());
    for command in ["XRANGE sensor - +", "XPENDING sensor alarms"] {
        state.push(format!("{:?}", node.redis_client()?.run(command)?).into());
    }
    Ok(state)
}

/// Returns the numbers of points that were written while two tellers were at work.
fn back_up_under_transfers(bootstrap: &str) -> [Value; 3] {
    let is_done = &AtomicBool::new(false);
    thread::scope(|scope| {
        for number in 0..2 {
            let teller = teller(bootstrap, number);
            transfer(&teller, number);
            let ids = (number + 2..10_000).step_by(2).take_while(|_| !is_done.load(Ordering::Relaxed));
            scope.spawn(move || ids.for_each(|id| transfer(&teller, id)));
        }
        let points = [(); 3].map(|()| json(bootstrap, "backup now")["number"].take());
        is_done.store(true, Ordering::Relaxed);
        points
    })
}

fn teller(bootstrap: &str, number: i32) -> ThreadedProducer<DefaultProducerContext> {
    let config = e2e::config(bootstrap, &[("transactional.id", &format!("teller-{number}")), ("linger.ms", "0")]);
    let teller: ThreadedProducer<_> = config.create().expect("a producer");
    teller.init_transactions(wait::TIMEOUT).expect("it gets an epoch");
    teller
}

/// Every fifth transfer is aborted after its debit.
fn transfer(teller: &ThreadedProducer<DefaultProducerContext>, id: i32) {
    let book = |topic, account: i32, amount: i32| {
        let (key, value) = (id.to_string(), amount.to_string());
        teller.send(BaseRecord::to(topic).partition(account % 3).key(&key).payload(&value)).expect("it is queued");
    };

    teller.begin_transaction().expect("it begins");
    book("debits", id, -id - 1);
    if id % 5 == 4 {
        teller.flush(wait::TIMEOUT).and_then(|()| teller.abort_transaction(wait::TIMEOUT)).expect("it aborts");
    } else {
        book("credits", id / 3, id + 1);
        teller.commit_transaction(wait::TIMEOUT).expect("it commits");
    }
}

fn assert_balanced(ledgers: &[Vec<String>]) {
    let mut sums = BTreeMap::<_, i32>::new();
    for line in ledgers.iter().flatten() {
        let [.., id, amount] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        *sums.entry(id).or_default() += amount.parse::<i32>().expect("an amount");
    }
    assert!(sums.len() >= 2 && sums.values().all(|sum| *sum == 0), "{sums:?}");
}
