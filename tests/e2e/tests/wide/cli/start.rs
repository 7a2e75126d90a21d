//! Commands without a broker to talk to, and starts that fail.

use std::fs::File;
use std::process::{Child, Command};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use testkit::{Broker, Launcher, OttlaCli, wait};

/// Waits until a process that refuses to start has ended, and returns its standard error.
fn stderr_of_failed_start(mut broker: Broker) -> String {
    wait::until("it gives up", || (!broker.is_running()).then_some(()));
    broker.stderr()
}

#[test]
fn a_closed_port_says_how_to_start_a_node() {
    let mut broker = Broker::start_default().expect("the broker starts");
    let address = broker.bootstrap();
    broker.stop().expect("it stops");
    let cli = OttlaCli::new(&address);
    let advice = format!(
        "ottla: nothing listens on {address}: start a node with `ottla`, or name another with --bootstrap-server\n"
    );
    for command in
        [&["health"][..], &["topic", "list"], &["produce", "any"], &["consume", "any"], &["cluster", "describe"]]
    {
        assert_eq!(cli.refusal(command, b"").expect("nobody listens"), advice, "{command:?}");
    }
    let stdout = cli.run_to_end(&["health", "--json"], b"").expect("it ends").stdout;
    assert!(stdout.starts_with(r#"{"healthy":false,"error":"nothing listens on "#), "{stdout}");
}

#[test]
fn a_taken_port_names_the_process_that_holds_it() {
    let holder = Broker::start_default().expect("the broker starts");
    let listeners = format!("PLAINTEXT://{}", holder.bootstrap());
    let stderr = stderr_of_failed_start(Launcher::default().setting("listeners", &listeners).spawn().expect("it runs"));
    let expected = format!(
        "ottla: {} is in use by process {} (ottla): stop it, or choose another port (listeners={listeners})",
        holder.bootstrap(),
        holder.pid()
    );
    assert!(stderr.contains(&expected), "{stderr}");
}

#[test]
fn a_locked_log_directory_names_the_process_that_holds_it() {
    let holder = Broker::start_default().expect("the broker starts");
    let stderr = stderr_of_failed_start(Launcher::default().data_dir(holder.data_dir()).spawn().expect("it runs"));
    let directory = holder.data_dir().display();
    let expected = format!(
        "ottla: log directory {directory} is in use by process {} (ottla): stop it, or choose another directory (log.dirs={directory})",
        holder.pid()
    );
    assert!(stderr.contains(&expected), "{stderr}");
}

#[test]
fn a_start_prints_the_version_and_how_to_write_a_first_record() {
    let broker = Broker::start_default().expect("the broker starts");
    let address = broker.bootstrap();
    let stderr = broker.wait_for_log("and read it:");
    for part in [
        "ottla 0.",
        &format!("listening on {address}"),
        &broker.data_dir().display().to_string(),
        &format!("echo hello | ottla produce greetings --bootstrap-server {address}\n"),
        &format!("ottla consume greetings --exit --bootstrap-server {address}\n"),
    ] {
        assert!(stderr.contains(part), "{part} is not in: {stderr}");
    }
    assert!(stderr.lines().count() < 24, "one screen: {stderr}");
}

/// The same happens when the disk of the log output is full or its reader has gone.
#[test]
#[expect(clippy::disallowed_methods, reason = "the process under test writes to a device")]
fn a_node_keeps_running_when_its_standard_error_is_full() {
    let folder = tempfile::tempdir().expect("a folder");
    let full = File::options().write(true).open("/dev/full").expect("Linux has it");
    // If the test runner ignores SIGHUP, as nohup does, the node would inherit that.
    let mut node = Command::new("env");
    node.arg("--default-signal=HUP").arg(testkit::binary());
    let arguments = ["listeners=PLAINTEXT://127.0.0.1:0", "admin.listeners=", "log.dirs=data"];
    node.arg("start").args(arguments.iter().flat_map(|setting| ["--override", setting]));
    let mut node = node.current_dir(folder.path()).stderr(full).spawn().expect("it runs");
    wait::observe(Duration::from_secs(2), || node.try_wait().expect("it is a child"));
    assert_eq!(node.try_wait().expect("it is a child"), None);
    hang_up(&node);
    let status = wait::until("the end of its terminal is a stop", || node.try_wait().expect("it is a child"));
    assert_eq!(status.code(), Some(0));
}

fn hang_up(node: &Child) {
    let pid = Pid::from_raw(node.id().try_into().expect("an id")).expect("it is not 0");
    kill_process(pid, Signal::HUP).expect("it runs");
}

#[test]
fn a_controller_that_others_cannot_reach_does_not_start() {
    let voters = "1@a:9093,2@b:9093,3@c:9093";
    let launcher = Launcher::default().variable("KAFKA_CONTROLLER_QUORUM_VOTERS", voters);
    let stderr = stderr_of_failed_start(launcher.spawn().expect("it runs"));
    assert!(stderr.contains("the other nodes need one to reach this controller: add CONTROLLER://:9093"), "{stderr}");
}

#[test]
fn every_shell_gets_its_completion() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = OttlaCli::offline().run(&["completion", shell], b"").expect("a script");
        assert!(script.contains("bootstrap-server") && script.contains("describe"), "{shell}");
    }
}
