//! The Helm chart, installed into a real API server. No kubelet runs, so the tests run the admitted pods themselves, on loopback addresses.
#![expect(clippy::disallowed_methods, reason = "files of the processes under test, outside of any simulation")]

mod api_server;
mod container;
mod json;
mod pods;
mod process;

use std::time::Duration;
use std::{fs, thread};

use e2e::{Load, PARTITIONS, TOPIC};
use serde_json::{Value, json};
use testkit::certificates::Authority;
use testkit::network::in_own_network_with_hosts;
use testkit::{KubernetesTools, OttlaCli, Page, wait};

use api_server::{ApiServer, NAMESPACE};
use json::{list, text};
use pods::Pods;
use process::Process;

const ALL_OPTIONS: &str = "--values tests/e2e/tests/wide/helm/all-options.yaml";

/// The time until the name of a new pod resolves: usually, and at worst with the default cache of CoreDNS.
const DNS_DELAY: Duration = Duration::from_secs(2);
const DNS_DELAY_MAX: Duration = Duration::from_secs(30);

/// Contains characters that have a meaning in the settings and in the shell.
const ADMIN_PASSWORD: &str = "a,b]c=$d e;#/+";

#[test]
#[ignore = "installs Kubernetes, and takes minutes: `cargo xtask soak helm`"]
fn the_chart_without_values_fails_no_delivery() {
    in_own_network_with_hosts(install_tools, |hosts| {
        let api = ApiServer::start();
        api.helm("lint --strict packaging/helm").expect("the chart passes");
        api.helm("install ottla packaging/helm").expect("the chart installs");
        invalid_values_are_rejected(&api);
        let mut pods = Pods::new(&api, hosts);
        a_privileged_pod_is_rejected(&api, &pods);

        bootstrap(&mut pods, 3);
        let budget = api.get("poddisruptionbudget/ottla");
        assert_eq!(api.select("pods", &budget["spec"]["selector"]["matchLabels"]).len(), 3);
        assert!(pods.exec("ottla cluster describe").contains("zone-2"), "the zones are the racks");
        pods.exec(&format!("ottla topic create {TOPIC} --partitions {PARTITIONS}"));

        let servers = Vec::from_iter(pods.endpoints("ottla", "tcp-clients").iter().map(ToString::to_string));
        let names = (0..3).map(|id| format!("ottla-{id}.ottla-nodes.{NAMESPACE}.svc.cluster.local:9092"));
        OttlaCli::new(servers.join(",")).run(&["health"], b"").expect("the Service leads to the nodes");
        let load = Load::new(Vec::from_iter(names).join(","), TOPIC.into(), PARTITIONS);
        thread::scope(|scope| {
            let workers = load.start(scope);
            let mut during = |name: &str, operation: fn(&ApiServer, &mut Pods<'_>)| {
                load.wait_for_work(200, 0);
                load.recorder().fault(name);
                operation(&api, &mut pods);
            };
            during("a rolling restart", update_the_config);
            during("a replaced volume", replace_a_volume);
            during("scaling", add_and_remove_a_broker);
            load.wait_for_work(200, 0);
            load.stop(workers);
        });
        assert_eq!(load.failed(), 0, "records whose delivery failed");
        let recorded = load.drain();
        for wait in history::waits::waits(&recorded.history) {
            println!("{}: clients waited up to {:?}", wait.fault, wait.longest);
        }
        recorded.assert_clean("helm");
        wait_until_healthy(&pods);
    });
}

#[test]
#[ignore = "installs Kubernetes, and takes minutes: `cargo xtask soak helm`"]
fn the_chart_with_all_options_serves_authenticated_clients() {
    in_own_network_with_hosts(install_tools, |hosts| {
        let (api, authority) = (ApiServer::start(), Authority::new());
        create_secrets(&api, &authority);
        api.helm(&format!("lint --strict packaging/helm {ALL_OPTIONS}")).expect("the chart passes");
        api.helm(&format!("install events packaging/helm {ALL_OPTIONS}")).expect("the chart installs");
        let mut pods = Pods::new(&api, hosts);
        bootstrap(&mut pods, 4);

        let config = pods.exec("ottla config describe --broker 3 --changed");
        for expected in ["10485760", "72"] {
            assert!(config.split_whitespace().any(|word| word == expected), "{expected} is not in\n{config}");
        }
        assert!(
            pods.exec("cat /etc/ottla/server.properties").contains("super.users=User:admin;User:node;User:operator\n")
        );
        assert!(pods.exec("cat /etc/ottla/server.properties").contains("\nconsole.access=login\n"));
        for name in [
            "client.secret",
            "allowed.users",
            "allowed.domains",
            "allowed.groups",
            "linked.users",
            "groups.claim",
            "assume",
        ] {
            assert!(config.contains(&format!("console.oidc.{name}")), "{name} is not in\n{config}");
        }
        // A response, though not to plain HTTP, shows that the Service leads to the registry with its login.
        let ask = |target| Page::get(target, "/subjects").expect("the registry responds").body.contains("needs TLS");
        assert_eq!(Vec::from_iter(pods.endpoints("ottla", "tcp-registry").into_iter().map(ask)), [true; 4]);

        let listens = |target| testkit::RespClient::connect(target).is_ok();
        assert_eq!(Vec::from_iter(pods.endpoints("ottla", "tcp-redis").into_iter().map(listens)), [true; 4]);
        assert!(pods.exec("cat /extra/server.properties").contains("REDIS:RESP_SSL"), "the extra volume is mounted");
        let monitored = api.select("services", &api.get("servicemonitor/ottla")["spec"]["selector"]["matchLabels"]);
        assert_eq!(monitored, ["ottla-nodes"]);
        let port = &api.get("servicemonitor/ottla")["spec"]["endpoints"][0]["port"];
        let scrape = |target| Page::get(target, "/metrics").expect("the node responds").status;
        assert_eq!(Vec::from_iter(pods.endpoints("ottla-nodes", text(port)).into_iter().map(scrape)), [200; 4]);

        let [external] = pods.endpoints("ottla-3-external", "tcp-external")[..] else { panic!("not one endpoint") };
        let client = |protocol: &str, command: &str, input: &str| {
            let file = tempfile::NamedTempFile::new().expect("a temporary file");
            let login = format!("sasl.mechanism=SCRAM-SHA-512\nsasl.username=admin\nsasl.password={ADMIN_PASSWORD}");
            let settings =
                format!("security.protocol={protocol}\nssl.ca.location={}\n{login}", authority.path().display());
            fs::write(&file, settings).expect("write the settings");
            let command = format!("{command} --command-config {}", file.path().display());
            let cli = OttlaCli::new(format!("node-3.example.test:{}", external.port()));
            cli.run(&Vec::from_iter(command.split(' ')), input.as_bytes())
        };
        client("SASL_SSL", "topic create orders", "").expect("admin is a super user");
        client("SASL_SSL", "produce orders", "hello\n").expect("the leader is reachable");
        let brokers = client("SASL_SSL", "cluster describe", "").expect("the cluster is healthy");
        assert!(brokers.contains("node-0.example.test"), "{brokers}");
        client("SSL", "topic list", "").expect_err("an anonymous client is rejected");

        (0..4).rev().for_each(|ordinal| restart(&mut pods, ordinal, DNS_DELAY));
        assert_eq!(client("SASL_SSL", "consume orders --from beginning --exit", "").expect("it reads"), "hello\n");

        let node_ports =
            "--set external.serviceType=NodePort --set external.addresses={a:31000,a:31001,a:31002,a:31003}";
        api.helm(&format!("upgrade events packaging/helm {ALL_OPTIONS} {node_ports}")).expect("the chart upgrades");
        assert_eq!(api.get("service/ottla-3-external")["spec"]["ports"][0]["nodePort"], 31003);

        api.helm(&format!(
            "upgrade events packaging/helm {ALL_OPTIONS} --set backup.bucket=s3://logs/prod,backup.restore=true"
        ))
        .expect("the chart upgrades");
        assert!(
            api.get("configmap/ottla")["data"]
                .to_string()
                .contains(r"\nbucket.url=s3://logs/prod\nbucket.restore=true\n")
        );
    });
}

fn install_tools() {
    KubernetesTools::get().expect("the tools are installed");
}

fn invalid_values_are_rejected(api: &ApiServer) {
    for (values, message) in [
        ("replica=5", "replica"),
        ("voters=2", "voters"),
        ("replicas=2", "must be at least voters"),
        ("voters=1", "voters cannot change"),
        ("sasl.existingSecret=passwords", "uninstall first"),
        ("external.addresses={a:1}", "an address for each"),
        ("external.addresses={a:1,b:1,c:1}", "set sasl.existingSecret"),
        ("console.enabled=true", "needs TLS and SASL"),
        ("console.oidc.issuerUrl=https://login.example.test", "console.oidc needs its clientId"),
        (r"config.node\.id=7", "which the chart sets"),
    ] {
        let error = api.helm(&format!("upgrade ottla packaging/helm --set {values}")).expect_err(values);
        assert!(error.contains(message), "{values}: {error}");
    }
}

/// Shows that the namespace enforces the profile under which the chart's pods are admitted.
fn a_privileged_pod_is_rejected(api: &ApiServer, pods: &Pods<'_>) {
    let mut pod = pods.manifest(0);
    pod["spec"]["containers"][0]["securityContext"] = json!({ "privileged": true });
    let error = api.create(&pod).expect_err("the pod is rejected");
    assert!(error.contains("violates PodSecurity \"restricted:latest\""), "{error}");
}

fn create_secrets(api: &ApiServer, authority: &Authority) {
    let pods = format!("*.ottla-nodes.{NAMESPACE}.svc.cluster.local");
    let issued = authority.issue_for("nodes", &[&pods, "*.example.test"], 365);
    let [certificate, key, ca] =
        [issued.certificate, issued.key, authority.path()].map(|path| fs::read_to_string(path).expect("a PEM file"));
    for (name, data) in [
        ("tls", json!({ "tls.crt": certificate, "tls.key": key, "ca.crt": ca })),
        (
            "passwords",
            json!({ "admin-password": ADMIN_PASSWORD, "node-password": "f,g]h=$i j;#/+", "client-secret": "k,l $m" }),
        ),
    ] {
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "stringData": data });
        api.create(&secret).expect("the Secret is valid");
    }
}

/// Starts the pods in parallel. They are live, but not ready, until their names resolve.
fn bootstrap(pods: &mut Pods<'_>, replicas: u8) {
    (0..replicas).for_each(|ordinal| pods.start(ordinal));
    assert_eq!(wait::observe(DNS_DELAY, || (0..replicas).find(|ordinal| pods.is_ready(*ordinal))), None);
    pods.update_dns();
    (0..replicas).for_each(|ordinal| pods.wait_until_ready(ordinal));
}

fn restart(pods: &mut Pods<'_>, ordinal: u8, dns_delay: Duration) {
    pods.stop(ordinal);
    start(pods, ordinal, dns_delay);
}

/// Starts a pod whose name is missing or outdated for `dns_delay`, and waits until it is ready.
fn start(pods: &mut Pods<'_>, ordinal: u8, dns_delay: Duration) {
    pods.start(ordinal);
    wait::observe(dns_delay, || None::<()>);
    pods.update_dns();
    pods.wait_until_ready(ordinal);
}

/// Upgrades the release, and returns true if that changes the pod template, which starts a rolling update.
fn upgrade(api: &ApiServer, values: &str) -> bool {
    let template = || api.get("statefulset/ottla")["spec"]["template"].take();
    let before = template();
    api.helm(&format!("upgrade ottla packaging/helm --reuse-values --set {values}")).expect("the chart upgrades");
    template() != before
}

fn update_the_config(api: &ApiServer, pods: &mut Pods<'_>) {
    assert!(upgrade(api, r"config.log\.retention\.hours=4711"));
    for (ordinal, dns_delay) in [(2, DNS_DELAY), (1, DNS_DELAY_MAX), (0, DNS_DELAY)] {
        restart(pods, ordinal, dns_delay);
    }
    assert!(pods.exec("ottla config describe --broker 0 --changed").contains("4711"));
}

fn replace_a_volume(_: &ApiServer, pods: &mut Pods<'_>) {
    pods.stop(0);
    pods.delete_volume(0);
    start(pods, 0, DNS_DELAY);
    // With another voter down, the quorum depends on the vote of the replaced one.
    pods.stop(1);
    pods.exec("ottla topic create needs-a-quorum --replication-factor 2");
    start(pods, 1, DNS_DELAY);
}

fn add_and_remove_a_broker(api: &ApiServer, pods: &mut Pods<'_>) {
    assert!(!upgrade(api, "replicas=4"), "scaling restarts the other pods");
    start(pods, 3, DNS_DELAY);
    pods.exec("ottla cluster rebalance --yes");
    let has_replicas = || {
        let topic: Value = pods.exec(&format!("ottla topic describe {TOPIC} --json")).parse().expect("JSON");
        list(&topic[0]["partitions"]).iter().any(|partition| list(&partition["replicas"]).contains(&json!(3)))
    };
    assert!(has_replicas(), "the new broker is empty");
    pods.exec("ottla broker drain 3 --yes");
    wait::until("the broker is empty", || (!has_replicas()).then_some(()));
    let decommission = Process::spawn("decommission", pods.command(0, "ottla broker decommission 3 --yes"));
    assert!(!upgrade(api, "replicas=3"), "scaling restarts the other pods");
    pods.stop(3);
    pods.update_dns();
    decommission.succeed_within(wait::TIMEOUT);
}

fn wait_until_healthy(pods: &Pods<'_>) {
    wait::until("the cluster is healthy", || process::run(&mut pods.command(0, "ottla cluster describe"), "").ok());
}
