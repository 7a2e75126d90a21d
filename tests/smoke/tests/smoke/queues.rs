//! A queue, with the command line as producer and worker.

use anyhow::Result;
use testkit::{Broker, OttlaCli};

#[test]
fn a_worker_runs_each_job_once() -> Result<()> {
    let broker = Broker::start_default()?;
    let bootstrap = broker.bootstrap();
    let cli = OttlaCli::new(&bootstrap);
    cli.run(&["queue", "create", "mail"], b"")?;
    cli.run(&["queue", "add", "mail", "ada"], b"")?;

    let work = ["queue", "work", "mail", "--bootstrap-server", &bootstrap, "--exit", "--", "cat"];
    assert_eq!(OttlaCli::offline().run(&work, b"")?.trim_end(), "ada");
    assert_eq!(OttlaCli::offline().run(&work, b"")?, "");
    Ok(())
}
