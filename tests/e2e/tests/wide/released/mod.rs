//! Everything that a release offered to programs and scripts is still there: options, exit codes, JSON keys and their
//! types, the variables of a job, settings, metrics, API versions, HTTP and registry routes, Redis commands, alerts,
//! Helm values and the declarations of the package for Node.js. Prose may change, and anything may be added.
//!
//! `interface.txt` has one fact a line. After a release, add its new commands to the tours, and record its binary and
//! its checkout, both by absolute paths: `OTTLA_BIN=BINARY OTTLA_RECORD=CHECKOUT cargo test -p e2e the_last_release_is_whole`.
//! Declarations are compared as text, so edit the line of one that is widened.

mod facts;
mod files;
mod openapi;
mod options;
mod packages;
mod redis;
mod tour;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Context as _, Result};
use e2e::config;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use testkit::wait::TIMEOUT;
use testkit::{ClusterPlan, OttlaCli, Page, free_port, wait};

use self::facts::Facts;
use self::tour::RECORDS;

#[test]
fn the_interface_of_the_last_release_is_whole() -> Result<()> {
    let release_tree = std::env::var("OTTLA_RECORD").ok();
    let mut facts = Facts::default();
    packages::add_all(&mut facts, Path::new(release_tree.as_deref().unwrap_or(files::TREE)))?;
    options::add_all(&mut facts)?;
    std::thread::scope(|scope| -> Result<()> {
        // The mirror mostly waits for its timers.
        let mirror = scope.spawn(|| {
            let mut facts = Facts::default();
            add_registry_and_mirror(&mut facts).map(|()| facts)
        });
        add_node(&mut facts)?;
        add_cluster(&mut facts)?;
        facts.append(&mut mirror.join().expect("the tours do not panic")?);
        Ok(())
    })?;

    let recording = files::own("interface.txt");
    let released = files::read(&recording)?;
    if release_tree.is_some() {
        released.lines().for_each(|fact| facts.add(fact.to_owned()));
        #[expect(clippy::disallowed_methods, reason = "records a file of this test")]
        std::fs::write(recording, facts.to_text())?;
        return Ok(());
    }

    let missing: Vec<&str> = released.lines().filter(|fact| !fact.starts_with('#') && !facts.contains(fact)).collect();
    assert!(missing.is_empty(), "the last release had:\n{}", missing.join("\n"));
    Ok(())
}

fn add_registry_and_mirror(facts: &mut Facts) -> Result<()> {
    let plan = || ClusterPlan::combined(1).with_admin_pages().with_redis().setting("offsets.topic.num.partitions", 1);
    let mut source = plan().with_registry().start()?;
    tour::run(facts, source.node(1), "registry_tour.txt")?;
    tour::run(facts, source.node(1), "source_tour.txt")?;

    let mut target = plan().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    tour::run(facts, target.node(1), "mirror_tour.txt")?;

    source.node(1).kill()?;
    tour::run(facts, target.node(1), "failover_tour.txt")?;
    tour::run(facts, target.node(1), "offline_tour.txt")
}

fn add_cluster(facts: &mut Facts) -> Result<()> {
    let mut cluster = ClusterPlan::combined(4)
        .with_admin_pages()
        .with_redis()
        .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .setting("super.users", "User:ANONYMOUS")
        .setting("offsets.topic.num.partitions", 1)
        .setting("transaction.state.log.num.partitions", 1)
        .start()?;
    let cli = OttlaCli::new(cluster.node(1).bootstrap());
    cli.run(&["topic", "create", "payments", "--partitions", "3", "--replication-factor", "2"], b"")?;
    cli.run(&["produce", "payments", "--key-separator", ":"], RECORDS)?;
    cli.run(&["consume", "payments", "--group", "live", "--exit"], b"")?;
    let member = cli.spawn(&["consume", "payments", "--group", "live"])?;
    let producer: BaseProducer =
        config(&cluster.bootstrap(), &[("transactional.id", "open"), ("transaction.timeout.ms", "600000")]).create()?;
    producer.init_transactions(TIMEOUT)?;
    producer.begin_transaction()?;
    producer.send(BaseRecord::<(), str>::to("payments").payload("open")).map_err(|(error, _)| error)?;
    producer.flush(TIMEOUT)?;
    wait::until("the group is stable", || cli.run(&["group", "list"], b"").ok()?.contains("Stable").then_some(()));
    wait::until("the cluster is healthy", || cli.run(&["cluster", "describe"], b"").ok());

    let toured = tour::run(facts, cluster.node(1), "cluster_tour.txt");
    member.interrupt()?;
    member.end()?;
    toured?;
    for id in cluster.ids() {
        facts.add_metrics(&Page::get(cluster.node(id).admin_address(), "/metrics")?.body);
    }
    for api in cluster.node(1).client()?.api_versions()?.api_keys {
        (api.min_version..=api.max_version)
            .for_each(|version| facts.add(format!("api {}: version {version}", api.api_key)));
    }

    cluster.node(4).stop()?;
    tour::run(facts, cluster.node(1), "shrink_tour.txt")
}

fn add_node(facts: &mut Facts) -> Result<()> {
    let mut cluster = ClusterPlan::combined(1)
        .with_admin_pages()
        .with_redis()
        .setting("offsets.topic.num.partitions", 1)
        .setting("share.coordinator.state.topic.num.partitions", 1)
        .setting("group.share.min.heartbeat.interval.ms", 100)
        .setting("group.share.heartbeat.interval.ms", 100)
        .setting("console.access", "open")
        .start()?;
    let node = cluster.node(1);
    let cli = OttlaCli::new(node.bootstrap());
    cli.run(&["queue", "create", "idle"], b"")?;
    let worker = cli.spawn(&["queue", "work", "idle", "--", "true"])?;
    cli.run(&["queue", "add", "idle", "job"], b"")?;
    wait::until("the worker has finished a job", || {
        cli.run(&["queue", "describe", "idle", "--json"], b"").ok()?.contains(r#""accepted":1"#).then_some(())
    });
    let toured = tour::run(facts, node, "node_tour.txt");
    worker.interrupt()?;
    worker.end()?;
    toured?;
    facts.add_metrics(&wait::until("the queues are measured", || {
        let page = Page::get(node.admin_address(), "/metrics").ok()?.body;
        (page.contains("ottla_queue_accepted_jobs_total{") && page.contains("ottla_queue_dead_jobs{")).then_some(page)
    }));
    openapi::add_routes(facts, &Page::get(node.admin_address(), "/api/v1/openapi.json")?.json()?);
    redis::add_names(facts, &mut node.redis_client()?)?;
    add_relay(facts, &cli)
}

/// Adds the metrics of an outbox relay that waits for its database.
fn add_relay(facts: &mut Facts, cli: &OttlaCli) -> Result<()> {
    let no_socket = tempfile::tempdir()?;
    let database = format!("postgres:///shop?host={}&user=tour", no_socket.path().display());
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?));
    let relay = cli.spawn(&["outbox", "run", &database, "--metrics", &address.to_string()])?;
    let page = wait::for_up_to(TIMEOUT, || Page::get(address, "/metrics").ok());
    relay.interrupt()?;
    let output = relay.end()?;
    facts.add_metrics(&page.with_context(|| format!("the relay serves no metrics: {output:?}"))?.body);
    Ok(())
}
