//! [`KubernetesTools`]: Helm, kubectl, kube-apiserver and etcd. micromamba installs them once into the target directory.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::home::Home;

/// Packages of conda-forge.
const PACKAGES: [&str; 4] =
    ["kubernetes-helm=4.2.0", "kubernetes-client=1.34.3", "kubernetes-server=1.34.3", "etcd=3.4.16"];

/// The directory with the programs.
#[derive(Debug)]
pub struct KubernetesTools {
    bin: PathBuf,
}

impl KubernetesTools {
    /// Returns the tools, after installing them if necessary. Errors: micromamba is missing, or has failed.
    pub fn get() -> Result<Self> {
        let home = Home::new("kubernetes", "tools");
        Ok(Self { bin: home.conda_packages(&PACKAGES, "Helm, kubectl, kube-apiserver and etcd")? })
    }

    /// The command for `program`. Its environment is empty, so that it finds no cluster of the person who runs the tests.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.bin.join(program));
        command.env_clear();
        command
    }
}
