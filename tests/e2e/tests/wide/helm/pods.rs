//! [`Pods`]: the pods of the StatefulSet `ottla`. It stands in for the StatefulSet controller, the kubelet and the DNS.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{Client, Page, wait};

use super::api_server::{ApiServer, NAMESPACE};
use super::container::{Container, Sources};
use super::json::{list, number, text};
use super::process::{Process, run};

const READY_TIMEOUT: Duration = Duration::from_secs(90);

/// The running pods, by ordinal.
pub(super) struct Pods<'a> {
    api: &'a ApiServer,
    running: BTreeMap<u8, Pod>,
    /// The number of pods that have started, from which each gets a new address.
    started: u8,
    hosts: &'a Path,
    /// The image and the volumes.
    directory: TempDir,
}

struct Pod {
    process: Process,
    container: Container,
    spec: Value,
    address: Ipv4Addr,
}

impl<'a> Pods<'a> {
    /// Builds the image's file system from the binary under test. Names are published in the file `hosts`.
    pub(super) fn new(api: &'a ApiServer, hosts: &'a Path) -> Pods<'a> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut build = Command::new(testkit::build::workspace_dir().join("packaging/image/context.sh"));
        run(build.arg(testkit::binary()).arg(directory.path()), "").expect("the image is built");
        fs::create_dir(directory.path().join("image/proc")).expect("create the mount point");
        fs::write(directory.path().join("image/etc/hosts"), "").expect("create the mount point");
        fs::set_permissions(hosts, Permissions::from_mode(0o644)).expect("the pods may read the names");
        Pods { api, running: BTreeMap::new(), started: 0, hosts, directory }
    }

    /// The pod that the StatefulSet controller would create from the current template.
    pub(super) fn manifest(&self, ordinal: u8) -> Value {
        let (set, name) = (self.api.get("statefulset/ottla"), format!("ottla-{ordinal}"));
        let mut pod = set["spec"]["template"].clone();
        (pod["apiVersion"], pod["kind"]) = (json!("v1"), json!("Pod"));
        pod["metadata"]["name"] = json!(name);
        pod["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"] = json!(name);
        // Kubernetes copies this label from the machine when it schedules the pod.
        pod["metadata"]["labels"]["topology.kubernetes.io/zone"] = json!(format!("zone-{}", ordinal % 3));
        (pod["spec"]["hostname"], pod["spec"]["subdomain"]) = (json!(name), set["spec"]["serviceName"].clone());
        let claim = text(&set["spec"]["volumeClaimTemplates"][0]["metadata"]["name"]);
        let volume = json!({ "name": claim, "persistentVolumeClaim": { "claimName": format!("{claim}-{name}") } });
        pod["spec"]["volumes"].as_array_mut().expect("a list").push(volume);
        pod
    }

    /// Submits a pod, and runs it as the API server has admitted it. Its name does not lead to it before [`Pods::update_dns`].
    pub(super) fn start(&mut self, ordinal: u8) {
        let name = format!("ottla-{ordinal}");
        self.started += 1;
        self.api.create(&self.manifest(ordinal)).expect("the pod is admitted");

        let (pod, address) = (self.api.get(&format!("pod/{name}")), Ipv4Addr::new(127, 0, 1, self.started));
        let [image, claim] = ["image", &name].map(|name| self.directory.path().join(name));
        let sources = Sources { image: &image, hosts: self.hosts, claim: &claim };
        let container = Container::new(self.api, &pod, address, &sources);
        let command = container.command(list(&pod["spec"]["containers"][0]["command"]).iter().map(text));
        let pod = Pod { process: Process::spawn(&name, command), container, spec: pod["spec"].clone(), address };
        wait::until("the liveness probe passes", || pod.is_live().then_some(()));
        self.running.insert(ordinal, pod);
    }

    /// Terminates a pod within its grace period, and deletes it. Its volume stays.
    pub(super) fn stop(&mut self, ordinal: u8) {
        let pod = self.running.remove(&ordinal).expect("the pod runs");
        pod.process.terminate(Duration::from_secs(number(&pod.spec["terminationGracePeriodSeconds"]).into()));
        self.api.kubectl(&format!("delete pod ottla-{ordinal} --force"), "").expect("the pod exists");
    }

    /// Deletes the volume of a pod that is stopped.
    pub(super) fn delete_volume(&self, ordinal: u8) {
        fs::remove_dir_all(self.directory.path().join(format!("ottla-{ordinal}"))).expect("the volume exists");
    }

    /// Publishes the names that the headless Service gives the running pods, and an external name for each.
    pub(super) fn update_dns(&self) {
        let line = |(ordinal, pod): (&u8, &Pod)| {
            let (host, service) = (text(&pod.spec["hostname"]), text(&pod.spec["subdomain"]));
            let service_spec = &self.api.get(&format!("service/{service}"))["spec"];
            assert_eq!(service_spec["clusterIP"], "None");
            assert_eq!(service_spec["publishNotReadyAddresses"], true);
            format!("{} {host}.{service}.{NAMESPACE}.svc.cluster.local node-{ordinal}.example.test\n", pod.address)
        };
        fs::write(self.hosts, self.running.iter().map(line).collect::<String>()).expect("write the names");
    }

    /// Returns true if the pod's readiness probe passes. Panics if its liveness probe fails.
    pub(super) fn is_ready(&self, ordinal: u8) -> bool {
        let pod = &self.running[&ordinal];
        assert!(pod.is_live(), "the liveness probe of pod {ordinal} has failed");
        let probe = &pod.spec["containers"][0]["readinessProbe"]["httpGet"];
        Page::get(pod.socket(&probe["port"]), text(&probe["path"])).is_ok_and(|page| page.status == 200)
    }

    pub(super) fn wait_until_ready(&self, ordinal: u8) {
        let is_ready = wait::for_up_to(READY_TIMEOUT, || self.is_ready(ordinal).then_some(()));
        assert!(is_ready.is_some(), "pod {ordinal} is not ready after {READY_TIMEOUT:?}");
    }

    /// The addresses to which a Service routes its port `name`.
    pub(super) fn endpoints(&self, service: &str, name: &str) -> Vec<SocketAddr> {
        let spec = &self.api.get(&format!("service/{service}"))["spec"];
        let port = list(&spec["ports"]).iter().find(|port| port["name"] == name).expect("the Service has the port");
        let selected = self.api.select("pods", &spec["selector"]);
        let pods = self.running.values().filter(|pod| selected.iter().any(|name| pod.spec["hostname"] == **name));
        pods.map(|pod| pod.socket(&port["targetPort"])).collect()
    }

    /// The command that `kubectl exec` would run.
    pub(super) fn command(&self, ordinal: u8, command: &str) -> Command {
        self.running[&ordinal].container.command(command.split_whitespace())
    }

    /// Runs a command in the first pod, and returns its output. Panics if it fails.
    #[track_caller]
    pub(super) fn exec(&self, command: &str) -> String {
        run(&mut self.command(0, command), "").unwrap_or_else(|output| panic!("{command}: {output}"))
    }
}

impl Pod {
    fn is_live(&self) -> bool {
        Client::connect(self.socket(&self.spec["containers"][0]["livenessProbe"]["tcpSocket"]["port"])).is_ok()
    }

    /// The address of the container's port `name`.
    fn socket(&self, name: &Value) -> SocketAddr {
        let port = list(&self.spec["containers"][0]["ports"]).iter().find(|port| port["name"] == *name);
        let port = number(&port.expect("the container has the port")["containerPort"]);
        (self.address, port.try_into().expect("a port")).into()
    }
}
