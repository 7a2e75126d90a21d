//! A stopped node's log directory is moved, copied or reset with the tools of a shell, or shared with other files. It is node 1's last
//! one, unless the name says otherwise.

use anyhow::Result;

use crate::routine::judge;
use crate::routine::ledger::Ledger;
use crate::routine::site::Site;

const COPY_VISIBLE: &str = "mkdir $new; cp -r $old/* $new/";

pub(in crate::routine) fn rename(site: &mut Site) -> Result<()> {
    replace_last(site, "mv $old $new")
}

pub(in crate::routine) fn copy_with_attributes(site: &mut Site) -> Result<()> {
    replace_last(site, "cp -a $old $new")
}

pub(in crate::routine) fn copy(site: &mut Site) -> Result<()> {
    replace_last(site, "cp -r $old $new")
}

pub(in crate::routine) fn copy_visible(site: &mut Site) -> Result<()> {
    replace_last(site, COPY_VISIBLE)
}

pub(in crate::routine) fn copy_visible_of_the_first(site: &mut Site) -> Result<()> {
    site.while_stopped(1, |site| replace(site, 0, COPY_VISIBLE))
}

pub(in crate::routine) fn move_visible(site: &mut Site) -> Result<()> {
    replace_last(site, "mkdir $new; mv $old/* $new/")
}

pub(in crate::routine) fn copy_after_a_crash(site: &mut Site) -> Result<()> {
    site.produce_to_all()?;
    site.node(1).kill()?;
    let last = site.node(1).log_dirs.len() - 1;
    replace(site, last, "cp -a $old $new")?;
    site.start_nodes(&[1])
}

pub(in crate::routine) fn archive_and_unpack(site: &mut Site) -> Result<()> {
    change(site, "tar -cSf data.tar $data; rm -r $data; tar -xf data.tar")
}

pub(in crate::routine) fn link_a_backup(site: &mut Site) -> Result<()> {
    change(site, "cp -al $data linked")
}

pub(in crate::routine) fn change_attributes(site: &mut Site) -> Result<()> {
    change(site, "find $data -exec touch {} +; chmod -R g+rwX $data")
}

pub(in crate::routine) fn link(site: &mut Site) -> Result<()> {
    change(site, "mv $data volume; ln -s volume $data")
}

/// The name looks like that of partition 2026 of a topic.
pub(in crate::routine) fn add_a_backup_directory(site: &mut Site) -> Result<()> {
    change(site, "mkdir $data/backup-2026; echo notes > $data/backup-2026/notes.txt")?;
    judge::check(site)?;
    shell(site, r#"test "$(ls -A $data/backup-2026)" = notes.txt"#)
}

pub(in crate::routine) fn add_foreign_files(site: &mut Site) -> Result<()> {
    change(site, "cd $data; mkdir lost+found; echo notes > README; echo icons | tee .DS_Store > orders-0/.DS_Store")?;
    judge::check(site)?;
    shell(site, "cd $data; ls -d lost+found README .DS_Store orders-0/.DS_Store")
}

pub(in crate::routine) fn reset(site: &mut Site) -> Result<()> {
    save_and_reset(site, "rm -r $data; cp -a saved $data")
}

pub(in crate::routine) fn reset_visible(site: &mut Site) -> Result<()> {
    save_and_reset(site, "rm -r $data/*; cp -r saved/* $data/")
}

/// Does what a test suite does with its fixture: saves a single node's data, uses the node, and goes back with `script`.
fn save_and_reset(site: &mut Site, script: &str) -> Result<()> {
    change(site, "rm -rf saved; cp -r $data saved")?;
    let saved = site.ledger.clone();

    site.create_topic("scratch", 1, "")?;
    judge::check(site)?;

    site.ledger = saved;
    change(site, script)
}

pub(in crate::routine) fn start_afresh(site: &mut Site) -> Result<()> {
    site.expected_warnings.push("log-dirs-emptied");
    change(site, "rm -r $data/*")?;
    site.ledger = Ledger::default();
    site.populate()
}

fn replace_last(site: &mut Site, script: &str) -> Result<()> {
    let last = site.node(1).log_dirs.len() - 1;
    site.while_stopped(1, |site| replace(site, last, script))
}

/// Has `script` make the directory `$new` from `$old`, and puts that into `log.dirs` at `index`.
fn replace(site: &mut Site, index: usize, script: &str) -> Result<()> {
    let new = site.unique_name("disk");
    let node = site.node(1);
    node.shell(&format!("old={}; new={new}; {script}", node.log_dirs[index]))?;
    node.log_dirs[index] = new;
    Ok(())
}

/// Runs `script` while the node is stopped.
fn change(site: &mut Site, script: &str) -> Result<()> {
    site.while_stopped(1, |site| shell(site, script))
}

/// Runs `script`, in which `$data` is the log directory.
fn shell(site: &mut Site, script: &str) -> Result<()> {
    let node = site.node(1);
    let data = node.log_dirs.last().expect("a node has a log directory");
    node.shell(&format!("data={data}; {script}"))
}
