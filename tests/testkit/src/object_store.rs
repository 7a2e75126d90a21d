//! [`ObjectStore`]: MinIO, SeaweedFS or Azurite on loopback, with one bucket. Each is installed once into the target directory.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::certificates::Authority;
use crate::home::{Home, make_folder, read_file, run, write_file};
use crate::{Page, free_port, wait};

const MINIO: &str = "minio-server=2025.01.20.14.49.07";
const SEAWEEDFS: &str = "seaweedfs=4.18";
const AZURITE: &str = r#"{"private": true, "dependencies": {"azurite": "3.37.0", "@azure/storage-blob": "^12"}}"#;

const CREATE_CONTAINER: &str = "const { ContainerClient, StorageSharedKeyCredential } = require('@azure/storage-blob');
const [url, account, key] = process.argv.slice(1);
new ContainerClient(url, new StorageSharedKeyCredential(account, key)).create();";

const VERSIONING: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const OBJECT_LOCK: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>\
    <Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";

/// The means by which a bucket keeps deleted objects.
#[derive(Clone, Copy, Debug)]
pub enum Protection {
    /// A deletion only adds a marker.
    Versioning,
    /// Besides, each version is locked for a day, and each upload needs a checksum.
    ObjectLock,
}

/// A running store. Dropping it kills the process.
#[derive(Debug)]
pub struct ObjectStore {
    command: Command,
    child: Child,
    /// The value for `bucket.url`.
    pub url: &'static str,
    /// The value for `bucket.endpoint`.
    pub endpoint: String,
    /// The value for `bucket.ca.location`, with TLS.
    pub ca_location: Option<PathBuf>,
    _data: TempDir,
}

impl ObjectStore {
    /// The name of the only account.
    pub const KEY_ID: &str = "testaccount";
    /// Its key.
    pub const SECRET: &str = "b25seS1mb3ItdGVzdHMh";

    /// Starts MinIO, with its data in a temporary directory in `parent`.
    pub fn minio(parent: &Path) -> Result<ObjectStore> {
        let data = tempfile::tempdir_in(parent)?;
        make_folder(&data.path().join("buckets/backups"))?;

        let address = free_address()?;
        let store = ObjectStore::spawn_minio(data, "http", address)?;
        wait::until("MinIO serves", || {
            Page::get(address, "/minio/health/cluster").ok().filter(|page| page.status == 200)
        });
        Ok(store)
    }

    /// Starts MinIO with a certificate of `authority`, and a bucket that has `protection`.
    pub fn protected_minio(authority: &Authority, protection: Protection) -> Result<ObjectStore> {
        let data = tempfile::tempdir()?;
        let issued = authority.issue("minio");
        for (source, name) in [(&issued.certificate, "public.crt"), (&issued.key, "private.key")] {
            let pem = read_file(source).context("read the certificate")?;
            write_file(&data.path().join(".minio/certs").join(name), &pem)?;
        }
        let mut store = ObjectStore::spawn_minio(data, "https", free_address()?)?;
        store.ca_location = Some(authority.path());

        let (options, path, document): (&[_], _, _) = match protection {
            Protection::Versioning => (&[], "backups?versioning=", VERSIONING),
            Protection::ObjectLock => {
                (&["--header", "x-amz-bucket-object-lock-enabled: true"], "backups?object-lock=", OBJECT_LOCK)
            }
        };
        wait::until("MinIO creates a bucket", || store.put("backups", options).ok());
        store.put(path, &["--data", document])?;
        Ok(store)
    }

    fn spawn_minio(data: TempDir, scheme: &str, address: SocketAddr) -> Result<ObjectStore> {
        let mut command = Command::new(Home::new("stores", "minio").conda_packages(&[MINIO], "MinIO")?.join("minio"));
        command.args(["server", "--quiet", "--address", &address.to_string(), "buckets"]).env("HOME", data.path());
        command.envs([("MINIO_ROOT_USER", Self::KEY_ID), ("MINIO_ROOT_PASSWORD", Self::SECRET)]);
        command.envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off"), ("MINIO_CI_CD", "on")]);
        ObjectStore::spawn(command, "s3://backups/prod", format!("{scheme}://{address}"), data)
    }

    /// Installs SeaweedFS if necessary, and returns its program.
    pub fn install_seaweedfs() -> Result<PathBuf> {
        Ok(Home::new("stores", "seaweedfs").conda_packages(&[SEAWEEDFS], "SeaweedFS")?.join("weed"))
    }

    /// Starts SeaweedFS on its eight default ports, so the test needs a network of its own.
    pub fn seaweedfs() -> Result<ObjectStore> {
        let data = tempfile::tempdir()?;
        let mut command = Command::new(ObjectStore::install_seaweedfs()?);
        command.args(["server", "-dir=.", "-ip=127.0.0.1", "-master.peers=none", "-master.volumeSizeLimitMB=64"]);
        command.args(["-volume.max=100", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock"]);
        command.args(["-s3", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]);
        command.envs([("AWS_ACCESS_KEY_ID", Self::KEY_ID), ("AWS_SECRET_ACCESS_KEY", Self::SECRET)]);
        command.env("HOME", data.path()).stderr(Stdio::null());

        let store = ObjectStore::spawn(command, "s3://backups/prod", "http://127.0.0.1:8333".to_owned(), data)?;
        wait::until("SeaweedFS creates a bucket", || store.put("backups", &[]).ok());
        wait::until("SeaweedFS has a volume", || store.put("backups/first", &["--data", "x"]).ok());
        Ok(store)
    }

    /// Sends a PUT of S3, with further `options` of curl.
    fn put(&self, path: &str, options: &[&str]) -> Result<()> {
        let mut curl = Command::new("curl");
        curl.args(["--no-progress-meter", "--fail-with-body", "--noproxy", "*", "--request", "PUT"]);
        curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &[Self::KEY_ID, Self::SECRET].join(":")]);
        curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--header", "Content-Type: text/xml"]);
        if let Some(ca_location) = &self.ca_location {
            curl.arg("--cacert").arg(ca_location);
        }
        run(curl.args(options).arg(format!("{}/{path}", self.endpoint)))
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
        Ok(ObjectStore {
            child: child.context("run the object store")?,
            command,
            url,
            endpoint,
            ca_location: None,
            _data: data,
        })
    }

    /// The settings of a broker that uses the bucket, each as `name=value`.
    pub fn settings(&self) -> Vec<String> {
        let mut settings = vec![
            format!("bucket.url={}", self.url),
            format!("bucket.endpoint={}", self.endpoint),
            format!("bucket.access.key.id={}", Self::KEY_ID),
            format!("bucket.secret.access.key={}", Self::SECRET),
        ];
        settings.extend(self.ca_location.iter().map(|path| format!("bucket.ca.location={}", path.display())));
        settings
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
