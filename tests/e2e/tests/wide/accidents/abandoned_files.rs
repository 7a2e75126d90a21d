//! Files from before a restore return after the cluster has continued without them.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use testkit::{Broker, Launcher, OttlaCli};

use super::losses::wait_for_description;
use crate::queues::support::ottla;

#[test]
fn an_abandoned_disk_directory_or_segment_is_a_loss_until_it_is_acknowledged() -> Result<()> {
    for returned in ["b", "b/t-0", "b/t-0/00000000000000000000.log"] {
        let root = tempfile::tempdir()?;
        let live = root.path().join("live").display().to_string();
        let launcher = || Launcher::default().setting("log.dirs", format!("{live}/a,{live}/b"));
        let mut broker = launcher().start()?;
        produce(&broker, "first")?;
        ottla(&broker.bootstrap(), &format!("partition relocate t --broker 1 --to {live}/b"), "")?;
        broker.stop()?;
        shell(root.path(), "cp -a live backup")?;
        broker.start()?;
        produce(&broker, "old")?;
        broker.stop()?;

        shell(root.path(), "mv live abandoned && mv backup live")?;
        let mut restored = launcher().setting("restored.from.backup", true).start()?;
        ottla(&restored.bootstrap(), "cluster resume-deletion --yes", "")?;
        produce(&restored, "new")?;
        restored.stop()?;
        shell(root.path(), &format!("rm -r live/{returned} && mv abandoned/{returned} live/{returned}"))?;

        let mut broker = launcher().start()?;
        let cli = OttlaCli::new(broker.bootstrap());
        broker.stop().and_then(|()| broker.start())?;
        wait_for_description(&cli, 1, "t-0 at offsets");
        cli.run(&["partition", "acknowledge-loss", "t"], b"")?;
        broker.stop().and_then(|()| broker.start())?;
        wait_for_description(&cli, 0, "cluster");
    }
    Ok(())
}

fn produce(broker: &Broker, value: &str) -> Result<String> {
    ottla(&broker.bootstrap(), "produce t --partition 0", value)
}

fn shell(directory: &Path, script: &str) -> Result<()> {
    ensure!(Command::new("sh").args(["-c", script]).current_dir(directory).status()?.success(), "{script}");
    Ok(())
}
