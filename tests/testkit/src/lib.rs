//! Launchers, clients and fixtures that the test crates share.
//!
//! - [`Broker`]: the real binary as a process with a folder of its own. It can be stopped, killed and started again.
//! - [`build`]: that binary, and other programs of the workspace.
//! - [`Cluster`]: several of them that form one cluster. [`network`]: hosts for them, and connections that can be cut.
//! - [`Client`]: Kafka's protocol over a plain socket, request by request or byte by byte. [`requests`] builds the common requests.
//! - [`certificates`]: keys and certificates for TLS. [`TlsClient`]: a [`Client`]'s use of them.
//! - [`HttpClient`]: HTTP and HTTPS, for the admin pages and the console. [`Page`]: a response.
//! - [`OttlaCli`]: the binary's command line. [`Kcat`], [`KafkaTools`]: other command-line clients. [`Kafka`]: Apache Kafka's broker.
//! - [`KafkaApplication`]: MirrorMaker, Connect, or a program on Kafka Streams.
//! - [`RespClient`]: Redis' protocol. [`Resp`]: a reply. [`Redis`]: the real Redis, with its tools.
//! - [`KubernetesTools`]: Helm, kubectl and an API server.
//! - [`ClientProgram`]: the programs under `tests/clients`, on client libraries in their own languages. [`Browser`]: the one on Chromium.
//! - [`Example`]: the workers under `examples`. [`ShareSession`]: a share consumer that costs next to nothing.
//! - [`RedisProgram`]: the programs on Redis' client libraries. [`typed_python`]: the environment of those and of examples in Python.
//! - [`ClientSuite`]: the tests that client libraries ship in their packages.
//! - [`slow_disk`], [`DelayingProxy`]: slow syncs and long round trips.
//! - [`Tmpfs`]: a small file system that can be filled. [`Overlay`]: a container's file system.
//! - [`ProcessUsage`], [`CpuTime`]: the kernel's figures of a process.
//! - [`page_cache`]: brings memory into the same state before each measurement. [`proof`]: cases, sizes and time limits.
//! - [`wait`]: the only code that waits. It waits for conditions, never for a fixed time.
//!
//! **Architecture invariant:** the testkit knows the broker from outside only: its command line, its port and its folder.

mod broker;
pub mod build;
pub mod certificates;
mod client;
mod client_program;
mod client_suite;
mod cluster;
mod cpu_time;
mod delays;
mod home;
mod http;
mod jvm;
mod kafka;
mod kafka_application;
mod kafka_tools;
mod kcat;
mod kubernetes_tools;
pub mod network;
mod object_store;
mod ottla_cli;
mod overlay;
pub mod page_cache;
mod port;
mod process_usage;
pub mod proof;
mod redis;
pub mod requests;
mod resp;
mod share_session;
mod tls_client;
mod tmpfs;
pub mod wait;

pub use broker::{Broker, Launcher};
pub use build::binary;
pub use client::{Client, Reply};
pub use client_program::{
    Browser, ClientProgram, Example, NodePackage, PythonPackage, RedisProgram, RunningSerializers, Serializers,
    Testcontainers, bullmq_program, typed_python,
};
pub use client_suite::{ClientSuite, Outcomes};
pub use cluster::{Cluster, ClusterPlan, PartitionState};
pub use cpu_time::CpuTime;
pub use delays::{DelayingProxy, slow_disk};
pub use http::{HttpClient, HttpConnection, Page};
pub use jvm::QUICK_JVM;
pub use kafka::Kafka;
pub use kafka_application::KafkaApplication;
pub use kafka_tools::KafkaTools;
pub use kcat::Kcat;
pub use kubernetes_tools::KubernetesTools;
pub use object_store::{ObjectStore, Protection};
pub use ottla_cli::{CommandOutput, OttlaCli, RunningCommand};
pub use overlay::Overlay;
pub use port::free_port;
pub use process_usage::ProcessUsage;
pub use redis::Redis;
pub use resp::{Resp, RespClient, StreamEntry, StreamId};
pub use share_session::ShareSession;
pub use tls_client::TlsClient;
pub use tmpfs::Tmpfs;
