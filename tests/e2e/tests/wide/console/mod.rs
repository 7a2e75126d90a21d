//! Chromium uses every page and every action of the console. This module starts the nodes and checks that no page was left out; the steps
//! are in `tests/clients/console`.

use std::thread;

use anyhow::Result;
use testkit::certificates::Authority;
use testkit::{Browser, ClusterPlan, Launcher, OttlaCli, free_port, requests};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/ottla-http/assets/console.js");
const PREFIX: &str = "/ops/ottla";

#[test]
fn chromium_uses_every_page_and_action() -> Result<()> {
    let browser = Browser::get()?;
    // The cluster's run waits for a rebalance and a failover, and the others use that time.
    let (alone, cluster) = thread::scope(|scope| {
        let cluster = scope.spawn(|| on_three_nodes_with_one_killed(&browser));
        let alone = on_one_node(&browser)
            .and_then(|open| Ok((open, behind_a_login(&browser)? + &with_schemas_and_a_mirror(&browser)?)));
        (alone, cluster.join().expect("a run ends with a result"))
    });
    let ((open, others), cluster) = (alone?, cluster?);
    assert_eq!(unvisited(&format!("{open}{others}")), [""; 0], "on one node");
    assert_eq!(unvisited(&format!("{cluster}{others}")), [""; 0], "on three nodes");
    Ok(())
}

#[test]
fn the_script_has_no_type_errors() -> Result<()> {
    Browser::get()?.run(&["check-types", SCRIPT]).map(drop)
}

fn on_one_node(browser: &Browser) -> Result<String> {
    let launcher = Launcher::default().settings(["console.access=open", "group.initial.rebalance.delay.ms=0"]);
    let broker = launcher.admin()?.start()?;
    browser.run(&["one-node", &format!("http://{}", broker.admin_address()), &broker.bootstrap()])
}

fn on_three_nodes_with_one_killed(browser: &Browser) -> Result<String> {
    let plan = ClusterPlan::combined(3).with_admin_pages().setting("console.access", "open");
    let plan = plan.setting("offsets.topic.num.partitions", 3).setting("transaction.state.log.num.partitions", 3);
    let plan = plan.setting("share.coordinator.state.topic.num.partitions", 3);
    let mut cluster = plan.setting("group.initial.rebalance.delay.ms", 0).start()?;
    let (url, victim) = (format!("http://{}", cluster.node(1).admin_address()), cluster.node(3).pid().to_string());
    browser.run(&["three-nodes", &url, &cluster.node(1).bootstrap(), &victim])
}

fn behind_a_login(browser: &Browser) -> Result<String> {
    let (authority, plain, secure) = (Authority::new(), format!("127.0.0.1:{}", free_port()?), free_port()?);
    let launcher = Launcher::default()
        .listen_at(plain.parse()?)
        .setting("listeners", format!("PLAINTEXT://{plain},SASL_SSL://127.0.0.1:{secure}"))
        .settings(authority.issue("node").settings())
        .setting("sasl.enabled.mechanisms", "SCRAM-SHA-256")
        .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        // The program adds users and ACLs through the listener without a login.
        .setting("super.users", "User:ANONYMOUS;User:admin")
        .setting("console.access", "login")
        .setting("console.path.prefix", PREFIX);
    let broker = launcher.admin()?.start()?;
    browser.run(&["login", &format!("https://{}{PREFIX}", broker.admin_address()), &plain])
}

fn with_schemas_and_a_mirror(browser: &Browser) -> Result<String> {
    let source = Launcher::default().start()?;
    requests::make_topic(&mut source.client()?, "copied", 2, &[]);
    let registry = format!("http://127.0.0.1:{}", free_port()?);
    let launcher = Launcher::default().setting("console.access", "open").setting("registry.listeners", &registry);
    let broker = launcher.setting("mirror.source.old.bootstrap.servers", source.bootstrap()).admin()?.start()?;
    OttlaCli::new(broker.bootstrap()).run(&["mirror", "create", "old"], b"")?;
    browser.run(&["schemas-and-mirrors", &format!("http://{}", broker.admin_address()), &broker.bootstrap(), &registry])
}

/// The page routes that none of `visits` matches. Each is a line with a method and a path.
fn unvisited(visits: &str) -> Vec<String> {
    let matches = |route: &str, visit: &str| {
        let mut pairs = route.split('/').zip(visit.split('/'));
        route.split('/').count() == visit.split('/').count()
            && pairs.all(|(wanted, found)| wanted == found || wanted.starts_with('{'))
    };
    let pages = ottla_http::routes().into_iter().filter(ottla_http::Route::is_page);
    let pages = pages.map(|route| format!("{} {}", route.method, route.path));
    pages.filter(|route| !visits.lines().any(|visit| matches(route, visit))).collect()
}
