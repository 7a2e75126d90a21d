//! Queues adopt the letters that `GROUP.redrive` had not marked as redriven or removed. `data/recorder/dead-jobs.sh` has stored these:
//!
//! | queue | dead | no longer dead |
//! |---|---|---|
//! | `mail` | `m1`, `m2`, `m4` and `m5` untracked, `m6` tracked | `m0` and `m3` untracked, `m7` tracked |
//! | `audit`, whose letters are among those of `mail` | `a0` untracked | |
//! | `wide`, with three partitions | 600 untracked | |
//! | `pay`, whose topic was recreated and has `new0` and `new1` | `p1` of the former topic | `p0` |
//!
//! `audit.redrive` is the consumer group of a user.

use anyhow::Result;
use serde_json::Value;
use testkit::{Launcher, OttlaCli, wait};

use super::fixture::shell;
use crate::queues::support::ottla;

#[test]
fn untracked_dead_jobs_are_adopted_and_run_once() -> Result<()> {
    let folder = tempfile::tempdir()?;
    shell(folder.path(), &format!("tar -xmzf '{}/data/dead-jobs.tar.gz'", env!("CARGO_MANIFEST_DIR")))?;
    let mut node = Launcher::default().data_dir(folder.path()).setting("log.retention.ms", -1).start()?;
    let bootstrap = node.bootstrap();
    let run = |line: &str| ottla(&bootstrap, line, "");
    let json = |line: &str| Ok::<Value, anyhow::Error>(run(&format!("{line} --json"))?.parse()?);
    let dead =
        || ["mail", "audit", "wide", "pay"].map(|it| json(&format!("queue describe {it}")).unwrap()["dead"].take());

    assert_eq!(dead(), [5, 1, 600, 1]);
    assert_eq!(json("queue job mail:0:2")?["letter"]["offset"], 2);
    wait::until("only the user's group is left", || {
        let groups = run("group list").ok()?;
        (groups.matches(".redrive").count() == 1 && groups.contains("audit.redrive")).then_some(())
    });

    run("queue remove mail:0:1")?;
    node.kill()?;
    node.start()?;
    assert_eq!(dead(), [4, 1, 600, 1]);

    let redrive = |queue: &str| -> Result<Vec<String>> {
        run(&format!("queue redrive {queue}"))?;
        let work = ["queue", "work", queue, "--exit", "--bootstrap-server", &bootstrap, "--", "awk", "1"];
        let mut jobs = Vec::from_iter(OttlaCli::offline().run(&work, b"")?.lines().map(str::to_owned));
        jobs.sort();
        Ok(jobs)
    };
    assert_eq!(redrive("mail")?, ["m2", "m4", "m5", "m6"]);
    assert_eq!(redrive("audit")?, ["a0"]);
    assert_eq!(redrive("pay")?, ["new0", "new1", "p1"]);
    assert_eq!(json("queue redrive wide")?["reopened"], 600);
    assert_eq!(dead(), [0, 0, 0, 0]);
    Ok(())
}
