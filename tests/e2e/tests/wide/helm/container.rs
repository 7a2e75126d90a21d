//! [`Container`]: the container of a pod, without a container runtime. It has the image's files as a read-only root, and the user, the
//! variables and the volumes that the pod's spec names.

use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use tempfile::TempDir;

use super::api_server::ApiServer;
use super::json::{list, number, text};

/// The paths on the machine of which a container is made.
pub(super) struct Sources<'a> {
    pub(super) image: &'a Path,
    pub(super) hosts: &'a Path,
    /// The volume of the pod's claim, which is provisioned if it does not exist.
    pub(super) claim: &'a Path,
}

/// The environment in which a pod's commands run.
pub(super) struct Container {
    /// The shell script that enters the container.
    entry: String,
    variables: Vec<String>,
    _volumes: TempDir,
}

impl Container {
    /// Prepares the container of `pod`. Pods share the test's network, so `address` is given to it as `LISTEN_HOST`.
    pub(super) fn new(api: &ApiServer, pod: &Value, address: Ipv4Addr, sources: &Sources<'_>) -> Container {
        let (spec, context) = (&pod["spec"]["containers"][0], &pod["spec"]["securityContext"]);
        assert_eq!(spec["securityContext"]["readOnlyRootFilesystem"], true);
        let [user, group, fs_group] = ["runAsUser", "runAsGroup", "fsGroup"].map(|id| number(&context[id]));
        let (root, volumes) = (sources.image.display(), tempfile::tempdir().expect("a temporary directory"));

        let mut entry = format!("mount --bind -o ro {root} {root}; mount -t proc proc {root}/proc\n");
        entry += &format!("mount --bind -o ro {} {root}/etc/hosts\n", sources.hosts.display());
        for mount in list(&spec["volumeMounts"]) {
            let (name, target) = (text(&mount["name"]), text(&mount["mountPath"]));
            let volume = list(&pod["spec"]["volumes"]).iter().find(|it| it["name"] == name).expect("the pod has it");
            let source = match volume.get("persistentVolumeClaim") {
                Some(_) => provision(sources.claim, fs_group),
                None => project(api, volume, &volumes.path().join(name), fs_group),
            };
            fs::create_dir_all(format!("{root}{target}")).expect("create the mount point");
            let mode = if mount["readOnly"] == true { "ro" } else { "rw" };
            entry += &format!("mount --bind -o {mode} {} {root}{target}\n", source.display());
        }
        entry += &format!("exec chroot --userspec={user}:{group} --groups={fs_group} {root} /bin/env -i \"$@\"");

        let mut variables = vec!["PATH=/usr/bin:/bin".to_owned(), format!("LISTEN_HOST={address}")];
        variables.extend(list(&spec["env"]).iter().map(|it| format!("{}={}", text(&it["name"]), value(api, pod, it))));
        Container { entry, variables, _volumes: volumes }
    }

    /// The command that runs `words` in the container.
    pub(super) fn command<'a>(&self, words: impl IntoIterator<Item = &'a str>) -> Command {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-ec", &self.entry, "sh"]).args(&self.variables).args(words);
        command
    }
}

/// Creates a volume like a new ext4 file system: root owns it, only `fs_group` may write besides, and it contains `lost+found`.
fn provision(path: &Path, fs_group: u32) -> PathBuf {
    if !path.exists() {
        fs::create_dir_all(path.join("lost+found")).expect("create the volume");
        set_access(&path.join("lost+found"), 0, 0o700);
        set_access(path, fs_group, 0o2770);
    }
    path.to_owned()
}

/// Writes the files of a ConfigMap or a Secret to `path`.
fn project(api: &ApiServer, volume: &Value, path: &Path, fs_group: u32) -> PathBuf {
    let (object, mode) = match (&volume["configMap"], &volume["secret"]) {
        (Value::Null, secret) => (format!("secret/{}", text(&secret["secretName"])), &secret["defaultMode"]),
        (map, _) => (format!("configmap/{}", text(&map["name"])), &map["defaultMode"]),
    };
    let object = api.get(&object);
    fs::create_dir(path).expect("create the volume");
    set_access(path, fs_group, 0o755);
    for key in object["data"].as_object().expect("the object has data").keys() {
        fs::write(path.join(key), content(&object, key)).expect("write the file");
        set_access(&path.join(key), fs_group, number(mode));
    }
    path.to_owned()
}

fn set_access(path: &Path, group: u32, mode: u32) {
    chown(path, Some(0), Some(group)).expect("the test runs as root");
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("root owns the file");
}

/// The value of an entry of a container's `env`.
fn value(api: &ApiServer, pod: &Value, variable: &Value) -> String {
    if let Some(secret) = variable["valueFrom"].get("secretKeyRef") {
        return content(&api.get(&format!("secret/{}", text(&secret["name"]))), text(&secret["key"]));
    }
    let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
        None => &variable["value"],
        Some("metadata.name") => &pod["metadata"]["name"],
        Some(field) => &pod["metadata"]["labels"][field.split('\'').nth(1).expect("the field is a label")],
    };
    value.as_str().unwrap_or_default().to_owned()
}

/// The value of `key` in a ConfigMap or a Secret.
fn content(object: &Value, key: &str) -> String {
    let stored = text(&object["data"][key]);
    match text(&object["kind"]) {
        "Secret" => String::from_utf8(BASE64_STANDARD.decode(stored).expect("base64")).expect("UTF-8"),
        _ => stored.to_owned(),
    }
}
