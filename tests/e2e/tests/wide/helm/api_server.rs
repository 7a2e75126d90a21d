//! [`ApiServer`]: kube-apiserver with its etcd on loopback, and Helm and kubectl as its clients. No controller, scheduler or kubelet runs.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::certificates::Authority;
use testkit::{KubernetesTools, free_port, wait};

use super::json::{list, text};
use super::process::{Process, run};

/// The namespace of `cluster.yaml`, which enforces the `restricted` profile.
pub(super) const NAMESPACE: &str = "streaming";

const START_TIMEOUT: Duration = Duration::from_secs(180);
const TOKEN: &str = "token-of-the-test";

/// A running API server. Its clients have a home directory and a kubeconfig of their own.
pub(super) struct ApiServer {
    _processes: [Process; 2],
    tools: KubernetesTools,
    authority: Authority,
    home: TempDir,
}

impl ApiServer {
    /// Starts the server, and creates the objects of `cluster.yaml`.
    pub(super) fn start() -> ApiServer {
        let tools = KubernetesTools::get().expect("the tools are installed");
        let (authority, home) = (Authority::new(), tempfile::tempdir().expect("a temporary directory"));
        let [port, etcd_port, peer_port] = [(); 3].map(|()| free_port().expect("a free port"));
        let (etcd_url, peer_url) = (format!("http://127.0.0.1:{etcd_port}"), format!("http://127.0.0.1:{peer_port}"));

        let mut etcd = tools.command("etcd");
        etcd.current_dir(&home).env("HOME", home.path()).arg("--unsafe-no-fsync");
        etcd.args(["--listen-client-urls", &etcd_url, "--advertise-client-urls", &etcd_url]);
        etcd.args(["--listen-peer-urls", &peer_url]);

        let (serving, signing) = (authority.issue("api-server"), authority.issue("service-accounts"));
        fs::write(home.path().join("tokens"), format!("{TOKEN},test,1,system:masters\n")).expect("write the token");
        let mut server = tools.command("kube-apiserver");
        server.current_dir(&home).env("HOME", home.path());
        server.args(["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"]);
        server.args([format!("--secure-port={port}"), format!("--etcd-servers={etcd_url}")]);
        server.arg("--tls-cert-file").arg(&serving.certificate).arg("--tls-private-key-file").arg(&serving.key);
        server.args(["--token-auth-file=tokens", "--authorization-mode=RBAC", "--service-account-issuer=test"]);
        server.arg("--service-account-key-file").arg(&signing.certificate);
        server.arg("--service-account-signing-key-file").arg(&signing.key);
        // Otherwise, the server would reject a privileged pod before the namespace's profile does.
        server.args(["--allow-privileged", "--service-cluster-ip-range=10.96.0.0/24"]);

        let processes = [Process::spawn("kube-apiserver", server), Process::spawn("etcd", etcd)];
        let api = ApiServer { _processes: processes, tools, authority, home };
        api.write_kubeconfig(port);
        let is_ready = wait::for_up_to(START_TIMEOUT, || api.kubectl("get --raw /readyz", "").ok());
        assert!(is_ready.is_some(), "the API server is not ready after {START_TIMEOUT:?}");
        api.kubectl("create --filename -", include_str!("cluster.yaml")).expect("the objects are valid");
        api.kubectl("wait crd --all --for condition=Established", "").expect("ServiceMonitors are served");
        api
    }

    fn write_kubeconfig(&self, port: u16) {
        let cluster =
            json!({ "server": format!("https://127.0.0.1:{port}"), "certificate-authority": self.authority.path() });
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{ "name": "test", "cluster": cluster }],
            "users": [{ "name": "test", "user": { "token": TOKEN } }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test", "namespace": NAMESPACE } }],
            "current-context": "test",
        });
        fs::write(self.home.path().join("kubeconfig"), config.to_string()).expect("write the kubeconfig");
    }

    /// Runs Helm in the root of the repository. Returns its output, or its error message.
    pub(super) fn helm(&self, arguments: &str) -> Result<String, String> {
        run(self.client("helm", arguments).current_dir(testkit::build::workspace_dir()), "")
    }

    /// Runs kubectl with `input`. Returns its output, or its error message.
    pub(super) fn kubectl(&self, arguments: &str, input: &str) -> Result<String, String> {
        run(&mut self.client("kubectl", arguments), input)
    }

    /// Returns an object, such as `statefulset/ottla`.
    pub(super) fn get(&self, object: &str) -> Value {
        let json = self.kubectl(&format!("get {object} --output json"), "").expect("the object exists");
        json.parse().expect("kubectl prints JSON")
    }

    /// Returns the names of the objects of `kind` that have all `labels`.
    pub(super) fn select(&self, kind: &str, labels: &Value) -> Vec<String> {
        let labels = labels.as_object().expect("a map").iter().map(|(name, value)| format!("{name}={}", text(value)));
        let found = self.get(&format!("{kind} --selector {}", Vec::from_iter(labels).join(",")));
        list(&found["items"]).iter().map(|object| text(&object["metadata"]["name"]).to_owned()).collect()
    }

    /// Creates an object, or returns the reason for its rejection.
    pub(super) fn create(&self, object: &Value) -> Result<String, String> {
        self.kubectl("create --filename -", &object.to_string())
    }

    fn client(&self, program: &str, arguments: &str) -> Command {
        let mut command = self.tools.command(program);
        command.env("HOME", self.home.path()).env("KUBECONFIG", self.home.path().join("kubeconfig"));
        command.args(arguments.split_whitespace());
        command
    }
}
