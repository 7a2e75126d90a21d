//! [`ObjectStore`]: MinIO or Azurite on loopback, with one bucket. Each is installed once into the target directory.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::home::{Home, make_folder, run};
use crate::{Page, free_port, wait};

const MINIO: &str = "minio-server=2025.01.20.14.49.07";
const AZURITE: &str = r#"{"private": true, "dependencies": {"azurite": "3.37.0", "@azure/storage-blob": "^12"}}"#;

const CREATE_CONTAINER: &str = "const { ContainerClient, StorageSharedKeyCredential } = require('@azure/storage-blob');
const [url, account, key] = process.argv.slice(1);
new ContainerClient(url, new StorageSharedKeyCredential(account, key)).create();";

/// A running store. Dropping it kills the process.
#[derive(Debug)]
pub struct ObjectStore {
    command: Command,
    child: Child,
    /// The value for `bucket.url`.
    pub url: &'static str,
    /// The value for `bucket.endpoint`.
    pub endpoint: String,
    _data: TempDir,
}

impl ObjectStore {
    /// The name of the only account.
    pub const KEY_ID: &str = "testaccount";
    /// Its key.
    pub const SECRET: &str = "b25seS1mb3ItdGVzdHMh";

    /// Starts MinIO, with its data in a temporary directory in `parent`.
    pub fn minio(parent: &Path) -> Result<ObjectStore> {
        let program = Home::new("stores", "minio").conda_packages(&[MINIO], "MinIO")?.join("minio");
        let (data, address) = (tempfile::tempdir_in(parent)?, free_address()?);
        make_folder(&data.path().join("buckets/backups"))?;

        let mut command = Command::new(program);
        command.args(["server", "--quiet", "--address", &address.to_string(), "buckets"]).env("HOME", data.path());
        command.envs([("MINIO_ROOT_USER", Self::KEY_ID), ("MINIO_ROOT_PASSWORD", Self::SECRET)]);
        command.envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off"), ("MINIO_CI_CD", "on")]);
        let store = ObjectStore::spawn(command, "s3://backups/prod", format!("http://{address}"), data)?;
        wait::until("MinIO serves", || {
            Page::get(address, "/minio/health/cluster").ok().filter(|page| page.status == 200)
        });
        Ok(store)
    }

    /// Starts Azurite.
    pub fn azurite() -> Result<ObjectStore> {
        let (home, files) = (Home::new("stores", "azurite"), [("package.json".into(), AZURITE.to_owned())]);
        home.install(&files, || {
            home.copy(&files)?;
            run(Command::new("npm")
                .args(["install", "--ignore-scripts", "--no-audit", "--no-fund"])
                .current_dir(&home.path))
        })?;

        let address = free_address()?;
        let mut command = Command::new(home.path.join("node_modules/.bin/azurite-blob"));
        command.args([
            "--disableTelemetry",
            "--skipApiVersionCheck",
            "--silent",
            "--blobHost",
            "127.0.0.1",
            "--blobPort",
        ]);
        command.arg(address.port().to_string()).env("AZURITE_ACCOUNTS", [Self::KEY_ID, Self::SECRET].join(":"));
        let endpoint = format!("http://{address}/{}", Self::KEY_ID);
        let store = ObjectStore::spawn(command, "az://backups/prod", endpoint, tempfile::tempdir()?)?;
        wait::until("Azurite serves", || Page::get(address, "/").ok());

        let container = format!("{}/backups", store.endpoint);
        run(Command::new("node")
            .args(["-e", CREATE_CONTAINER, &container, Self::KEY_ID, Self::SECRET])
            .current_dir(&home.path))?;
        Ok(store)
    }

    fn spawn(mut command: Command, url: &'static str, endpoint: String, data: TempDir) -> Result<ObjectStore> {
        let child = command.current_dir(data.path()).stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        Ok(ObjectStore { child: child.context("run the object store")?, command, url, endpoint, _data: data })
    }

    /// The settings of a broker that uses the bucket, each as `name=value`.
    pub fn settings(&self) -> Vec<String> {
        vec![
            format!("bucket.url={}", self.url),
            format!("bucket.endpoint={}", self.endpoint),
            format!("bucket.access.key.id={}", Self::KEY_ID),
            format!("bucket.secret.access.key={}", Self::SECRET),
        ]
    }

    /// The id of its process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills the store.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        Ok(self.child.wait().map(drop)?)
    }

    /// Starts a killed store with its data and its address, and does not wait for it.
    pub fn start_again(&mut self) -> Result<()> {
        self.child = self.command.spawn().context("run the object store")?;
        Ok(())
    }

    /// Has the store hang, or continue.
    pub fn set_paused(&self, is_paused: bool) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), if is_paused { Signal::STOP } else { Signal::CONT })?)
    }
}

impl Drop for ObjectStore {
    fn drop(&mut self) {
        // The process may have ended by itself; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn free_address() -> Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, free_port()?).into())
}
