//! `ottla start`: runs a node on the operating system's clock, entropy, threads, disk and network, until a signal stops it.

mod extra_listeners;
pub(super) mod identity;
mod mounts;
mod process;
mod screen;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_base::{OsEntropy, SystemClock, ThreadWorkers};
use ottla_net::timer;
use ottla_net::transport::Dialer;
use ottla_node::{DataThreads, Environment, ListenError, Node};
use ottla_settings::{Configuration, ConfigurationReader, MirrorSource, SecurityProtocol, Warning};
use ottla_storage::OpenError;
use ottla_storage::disk::{
    LockError, OsDisk, close_new_files_to_others, raise_open_files_limit, survive_file_length_limit,
};
use tokio::runtime::{Builder, Runtime};

use self::extra_listeners::ExtraListeners;
use self::process::Process;
use super::config::sources::Sources;
use super::terminal::stop_signal::StopSignal;
use crate::{limits, logging, readiness};

/// Time to wait for tasks that do not end with the node.
const RUNTIME_SHUTDOWN_MAX: Duration = Duration::from_millis(500);

/// Time that startup gets to complete after a signal. A node that waits for other nodes may never complete it.
const STARTUP_GRACE: Duration = Duration::from_secs(3);

/// Time that a failed node gets to end its tasks.
const KILL_MAX: Duration = Duration::from_secs(2);

/// The arguments of `ottla start`.
#[derive(Debug, Default, clap::Args)]
#[command(after_help = "Example:
    ottla start server.properties --override num.partitions=6
    ottla start --redis                  # also for Redis clients, on localhost:6379
    ottla start --registry               # with the schema registry, on localhost:8081
    ottla start --bucket s3://logs/prod  # with a continuous backup
    ottla start --bucket URL --restore   # after the loss of all disks
    OTTLA_LOG=debug ottla start          # the log level: error, warn, info, debug, or per module: info,ottla_net=debug
    OTTLA_LOG_FORMAT=json ottla start    # one JSON object per line")]
pub(super) struct Start {
    #[command(flatten)]
    sources: Sources,

    #[command(flatten)]
    extra_listeners: ExtraListeners,

    /// A cluster that `ottla mirror create` can copy from; short for the setting mirror.source.NAME.bootstrap.servers
    #[arg(long = "mirror-source", value_name = "NAME=HOST:PORT", value_parser = parse_mirror_source)]
    mirror_sources: Vec<String>,

    /// Back the cluster up to s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or file:///PATH; short for the setting
    /// bucket.url
    #[arg(long, value_name = "URL", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    bucket: Option<String>,

    /// In a new cluster, restore the newest point in the bucket while clients wait; later starts ignore it; short for the setting
    /// bucket.restore=true
    #[arg(long)]
    restore: bool,

    /// All disks were restored from a backup: pause deletion, and skip the ids that were issued since; short for the setting
    /// restored.from.backup=true
    #[arg(long)]
    restored: bool,
}

impl Start {
    /// Names the options in `errors` about the configuration, in place of the overrides that they are short for.
    fn name_options(&self, mut errors: String) -> String {
        if self.bucket.is_some() {
            errors = errors.replace("--override: bucket.url:", "--bucket:");
        }
        if self.restore {
            errors = errors.replace("--override: bucket.restore:", "--restore:");
        }
        self.extra_listeners.name_options(errors)
    }
}

/// Reads `NAME=HOST:PORT[,..]` as the setting that it is short for.
fn parse_mirror_source(text: &str) -> Result<String, &'static str> {
    let (name, servers) = text.split_once('=').ok_or("expected NAME=HOST:PORT, such as old=kafka:9092")?;
    MirrorSource::setting(name, servers)
}

pub(super) fn run(start: &Start) -> anyhow::Result<()> {
    let format = logging::Format::from_environment()?;
    start_node(start, format).inspect_err(|error| format.exit_if_json(error))
}

fn start_node(start: &Start, format: logging::Format) -> anyhow::Result<()> {
    let loggers = logging::init(format)?;
    tracing::info!("{}", screen::version());
    limits::follow_memory_limit();
    let mut overrides = start.mirror_sources.clone();
    overrides.extend(start.bucket.iter().map(|url| format!("bucket.url={url}")));
    if start.restore {
        overrides.push("bucket.restore=true".to_owned());
    }
    if start.restored {
        overrides.push("restored.from.backup=true".to_owned());
    }
    let examination = start.extra_listeners.examine(&start.sources, &overrides)?;
    Warning::lines(&examination.warnings).iter().for_each(|line| tracing::warn!(code = "config-warning", "{line}"));
    let mut loaded =
        examination.into_configuration().map_err(|errors| anyhow!(start.name_options(errors.to_string())))?;
    mounts::check(&loaded.broker)?;
    identity::find_metadata_log(&OsDisk, &mut loaded.broker);
    identity::adopt_cluster_id(&OsDisk, &mut loaded.broker)?;

    let (listeners, sources) = (start.extra_listeners.clone(), start.sources.clone());
    let read_again = move || listeners.examine(&sources, &overrides).ok()?.into_configuration().ok();
    let configuration_reader = Some(ConfigurationReader(Arc::new(read_again)));
    in_environment(&loaded, |environment, control| {
        let outcome = control.block_on(run_node(
            Environment { loggers: Some(loggers), configuration_reader, ..environment },
            loaded.clone(),
        ));
        outcome.map_err(|error| start.extra_listeners.blame_option(error))
    })
}

/// The configuration of a stopped node, for a command that works on its data.
pub(super) fn load_for_tool(sources: &Sources) -> anyhow::Result<Configuration> {
    let mut loaded = sources.examine()?.into_configuration()?;
    identity::find_metadata_log(&OsDisk, &mut loaded.broker);
    Ok(loaded)
}

/// Runs `work` with the operating system's clock, entropy, threads, disk and network.
pub(super) fn in_environment<T>(
    loaded: &Configuration,
    work: impl FnOnce(Environment, &Runtime) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    close_new_files_to_others();
    survive_file_length_limit();
    let open_files_max = raise_open_files_limit();
    limits::warn_about_limits(open_files_max);
    let data = DataThreads::start()?;
    let control = Builder::new_current_thread().enable_all().build().context("start the runtime")?;
    let environment = Environment {
        clock: Arc::new(SystemClock::new()),
        entropy: Arc::new(OsEntropy),
        workers: Arc::new(ThreadWorkers::for_directories(
            loaded.broker.storage.log_dirs.len(),
            loaded.broker.storage.num_recovery_threads_per_data_dir,
        )),
        disk: Arc::new(OsDisk),
        open_files_max,
        buffer_sizes: ottla_storage::BufferSizes::default(),
        loggers: None,
        configuration_reader: None,
        store: None,
        transport: Arc::new(Dialer::of_system()),
        data: data.handles(),
        on_demand: data.starter(),
        control: control.handle().clone(),
    };
    let outcome = work(environment, &control).map_err(explain_conflict);
    if data.stop(RUNTIME_SHUTDOWN_MAX) {
        control.shutdown_timeout(RUNTIME_SHUTDOWN_MAX);
    } else {
        // A data thread may still poll a timer of this runtime, which would panic after its shutdown.
        std::mem::forget(control);
    }
    outcome
}

/// Runs a node until SIGTERM or SIGINT, or until it fails.
async fn run_node(environment: Environment, loaded: Configuration) -> anyhow::Result<()> {
    // This comes before the start, so that a signal during the start stops the node once it is up.
    let mut stop = StopSignal::listen()?;
    let others = loaded.broker.controller_listeners().chain(loaded.broker.resp_listeners());
    let other_listeners: Vec<String> = others.map(ToString::to_string).collect();
    let is_plaintext = |listener: &str| loaded.broker.protocol(listener) == Some(SecurityProtocol::Plaintext);
    let is_open = loaded.broker.client_listeners().all(|endpoint| is_plaintext(&endpoint.listener));
    let is_open_for_redis =
        (loaded.broker.resp_logins.iter()).all(|(name, login)| !login.is_required && !loaded.broker.has_tls(name));
    let mut start = Node::start(environment, loaded);
    let node = tokio::select! {
        biased;
        () = stop.received() => match timer::timeout(STARTUP_GRACE, start).await {
            Ok(started) => {
                started?.stop().await;
                return Ok(());
            }
            Err(_) => {
                tracing::info!("shut down before startup completed");
                return Ok(());
            }
        },
        started = &mut start => started?,
    };
    let serve = async {
        node.restored().await;
        readiness::notify();
        // The first steps would not work with TLS or SASL, and their setting would turn both off.
        if is_open {
            screen::first_steps(node.addresses(), &other_listeners).iter().for_each(|step| tracing::info!("{step}"));
        }
        if let Some(address) = node.redis_addresses().first().filter(|_| is_open_for_redis) {
            tracing::info!("{}", screen::first_redis_step(*address));
        }
        std::future::pending().await
    };
    let failure = tokio::select! {
        biased;
        never = serve => never,
        () = stop.received() => None,
        failure = node.failed() => Some(failure),
    };
    match failure {
        None => {
            node.stop().await;
            Ok(())
        }
        Some(failure) => {
            node.save_removed_segments().await;
            // A task that is stuck in a failed disk never ends: the process ends without it.
            let _ = timer::timeout(KILL_MAX, node.kill()).await;
            Err(failure)
        }
    }
}

/// Explains an address or a log directory that another process uses: the error names the process, and the setting that avoids it. An
/// address of another machine, such as the public one of a cloud, is explained too. Other errors stay as they are.
fn explain_conflict(error: anyhow::Error) -> anyhow::Error {
    if let Some(ListenError { address, setting, source }) = error.downcast_ref()
        && source.kind() == io::ErrorKind::AddrNotAvailable
    {
        return anyhow!(
            "{} is not an address of this machine ({setting}): omit the host to listen on all interfaces, and set advertised.listeners \
             to the address that clients use",
            address.ip()
        );
    }
    if let Some(taken @ ListenError { address, setting, .. }) = error.downcast_ref()
        && taken.is_taken()
    {
        let owner = Process::listening_on(*address);
        if owner.as_ref().is_some_and(Process::is_this) {
            return anyhow!(
                "{address} is in use by another listener of this node: give each listener its own port ({setting})"
            );
        }
        let owner = owner.map_or_else(|| "another process".to_owned(), |process| process.to_string());
        return anyhow!("{address} is in use by {owner}: stop it, or choose another port ({setting})");
    }
    if let Some(OpenError::Locked { path, cause: LockError::Held { process_id } }) = error.downcast_ref() {
        let path = path.display();
        if *process_id == Some(std::process::id()) {
            return anyhow!("log directory {path} appears twice in log.dirs: two paths resolve to it");
        }
        let owner = process_id.map(Process::with_id);
        let owner = owner.map_or_else(|| "another process".to_owned(), |process| process.to_string());
        return anyhow!(
            "log directory {path} is in use by {owner}: stop it, or choose another directory (log.dirs={path})"
        );
    }
    error
}

#[cfg(test)]
mod tests {
    use ottla_net::transport::Transport as _;

    use super::*;

    #[test]
    fn an_error_names_the_option_only_if_it_was_given() {
        let error = || "--override: bucket.url: expected s3://BUCKET/PREFIX".to_owned();
        let with_bucket = Start { bucket: Some("a".to_owned()), ..Start::default() };
        assert_eq!(with_bucket.name_options(error()), "--bucket: expected s3://BUCKET/PREFIX");
        assert_eq!(Start::default().name_options(error()), error());
    }

    /// The settings are checked for that, but two host names can lead to one address.
    #[tokio::test]
    async fn an_address_of_another_listener_of_this_node_blames_the_settings() {
        let listener = Dialer::of_system().bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.local_address();
        let setting = "listeners=B://this-machine:1".to_owned();
        let error = explain_conflict(ListenError { address, setting, source: io::ErrorKind::AddrInUse.into() }.into());
        let expected = format!("{address} is in use by another listener of this node: give each listener its own port");
        assert!(error.to_string().starts_with(&expected), "{error}");
    }

    #[test]
    fn an_address_of_another_machine_leads_to_the_advertised_listeners() {
        let error = ListenError {
            address: "203.0.113.7:9092".parse().unwrap(),
            setting: "listeners=PLAINTEXT://203.0.113.7:9092".to_owned(),
            source: io::ErrorKind::AddrNotAvailable.into(),
        };
        let expected =
            "203.0.113.7 is not an address of this machine (listeners=PLAINTEXT://203.0.113.7:9092): omit the host";
        assert!(explain_conflict(error.into()).to_string().starts_with(expected));
    }
}
