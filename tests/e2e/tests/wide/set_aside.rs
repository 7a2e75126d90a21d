//! Set-aside data and corrupt replicas, as an operator sees and handles them.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;

use anyhow::Result;
use testkit::{Broker, Launcher, OttlaCli, Page, wait};

const SEGMENT: &str = "00000000000000000000.log";
const RECORDS: &str = r#"{"offset":0,"timestamp":5,"key_base64":"/g==","value":null,"headers":[{"key":"h","value":null}]}
{"offset":1,"timestamp":6,"key":null,"value_base64":"/wo=","headers":[{"key":"h","value_base64":"/w=="}]}
"#;

#[test]
fn a_stray_directory_is_reported_exported_and_deleted_while_the_node_runs() -> Result<()> {
    let broker = Launcher::default().admin()?.start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    let offline = |arguments: &[&str]| OttlaCli::offline().run(&[&["log", "stray"], arguments].concat(), b"");
    cli.run(&["produce", "t", "--partition", "0", "--from-json"], RECORDS.as_bytes())?;
    cli.refusal(&["produce", "t", "--from-json"], br#"{"key":"no tombstone by mistake"}"#)?;
    let data = broker.data_dir().display().to_string();
    let stray = format!("{data}/t-0.{:032}-stray", 0);
    let cut = format!("{data}/t-0/{:020}.cut", 2);
    let live = format!("{data}/t-0/{SEGMENT}");
    let bytes = [b"corrupt".to_vec(), fs::read(&live)?].concat();
    fs::create_dir(&stray)?;
    fs::write(format!("{stray}/{SEGMENT}"), &bytes)?;
    fs::write(&cut, "torn")?;

    let gauge = format!("kind=\"unassigned\"}} {}\n", bytes.len());
    wait::until(&gauge, || Page::get(broker.admin_address(), "/metrics").ok().filter(|it| it.body.contains(&gauge)));
    wait_for_description(&cli, 0, "1 stray directory");
    fs::write(format!("{stray}/reason"), "truncated by a test\n")?;
    wait_for_description(&cli, 1, "truncated by a test");
    let list = offline(&["list", "--override", &format!("log.dirs={data}")])?;
    assert!([&stray, &cut, "truncated by a test"].iter().all(|part| list.contains(part)), "{list}");
    assert_eq!(offline(&["export", &stray])?, RECORDS);

    offline(&["delete", &stray]).expect_err("nobody has confirmed");
    for other in [&data, &live, &format!("{data}/t-0"), &format!("{stray}/..")] {
        offline(&["delete", "--yes", &stray, other]).expect_err(other);
    }
    let link = format!("{data}/t-0.{:032}-stray", 1);
    std::os::unix::fs::symlink("t-0", &link)?;
    offline(&["delete", "--yes", &stray, &cut, &format!("{link}/")])?;
    assert_eq!(offline(&["list", "--log-dir", &data, "--json"])?, "[]\n");
    assert_eq!(offline(&["export", &live])?, RECORDS);
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

#[test]
fn a_single_replica_that_rejects_writes_is_a_problem() -> Result<()> {
    const MAGIC_POSITION: usize = 16;
    let mut broker = Broker::start_default()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["produce", "t", "--partition", "0"], b"a\n")?;
    broker.stop()?;
    let segment = broker.data_dir().join("t-0").join(SEGMENT);
    let mut bytes = fs::read(&segment)?;
    bytes[MAGIC_POSITION] ^= 4;
    fs::write(&segment, bytes)?;
    broker.start()?;
    wait_for_description(&cli, 1, "rejects writes to 1 corrupt replica (t-0 from offset 0)");
    Ok(())
}

#[track_caller]
fn wait_for_description(cli: &OttlaCli, code: i32, text: &str) {
    let describe = || cli.run_to_end(&["cluster", "describe"], b"").ok();
    wait::until(text, || describe().filter(|output| output.code == Some(code) && output.stdout.contains(text)));
}
