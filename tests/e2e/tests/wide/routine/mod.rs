//! Ordinary life needs no operator: tables of routine operations, on one node and on three.
//!
//! The rows of a table run one after another on one [`Site`], and the [`judge`] checks it after each. A row finds all nodes running, and
//! leaves them so. It must not depend on earlier rows, because a new site follows a row that fails.

mod clock;
pub(crate) mod judge;
mod ledger;
mod node;
mod rows;
mod site;
mod wire;

use anyhow::{Result, ensure};

use self::rows::{directories, files, members, restarts, settings, time, topics};
use self::site::Site;

/// An operation's name, and its steps.
type Row = (&'static str, fn(&mut Site) -> Result<()>);

const ONE_DIRECTORY: &[&str] = &["data"];
const TWO_DIRECTORIES: &[&str] = &["first", "second"];

#[test]
fn one_node_restarts_and_sleeps() -> Result<()> {
    const ROWS: &[Row] = &[
        ("a clean restart", restarts::clean),
        ("kill -9", restarts::kill_one),
        ("kill -9, and again right after the start", restarts::kill_twice),
        ("a night's sleep", time::sleep_for_a_night),
        ("a second night's sleep, and a restart", time::sleep_and_restart),
        ("a night off", time::off_for_a_night),
        ("a weekend off, after a crash", time::off_for_a_weekend),
        ("the clock steps ahead a little", time::step_ahead),
        ("the clock steps back a little", time::step_back),
    ];
    run(1, ONE_DIRECTORY, ROWS)
}

#[test]
fn one_node_has_its_files_moved_and_copied() -> Result<()> {
    const ROWS: &[Row] = &[
        ("mv", files::rename),
        ("cp -a", files::copy_with_attributes),
        ("cp -r", files::copy),
        ("cp -r old/* new/", files::copy_visible),
        ("mv old/* new/", files::move_visible),
        ("cp -a after a crash", files::copy_after_a_crash),
        ("tar, and untar in the same place", files::archive_and_unpack),
        ("a backup of hard links", files::link_a_backup),
        ("touch and chmod", files::change_attributes),
        ("a directory backup-2026", files::add_a_backup_directory),
        ("lost+found, a README and .DS_Store", files::add_foreign_files),
        ("a reset to a saved directory", files::reset),
        ("a reset with rm -r data/*; cp -r saved/* data/", files::reset_visible),
        ("a fresh start with rm -r data/*", files::start_afresh),
        ("the log directory becomes a symbolic link", files::link),
    ];
    run(1, ONE_DIRECTORY, ROWS)
}

#[test]
fn one_node_has_several_log_directories() -> Result<()> {
    const ROWS: &[Row] = &[
        ("kill -9", restarts::kill_one),
        ("cp -a of the last directory", files::copy_with_attributes),
        ("cp -r old/* new/ of the last directory", files::copy_visible),
        ("cp -r old/* new/ of the first directory", files::copy_visible_of_the_first),
        ("partitions move by command", directories::relocate),
        ("a partition moves by hand", directories::move_by_hand),
        ("a directory is added, used and retired", directories::add_and_retire),
        ("a directory is added", directories::add),
        ("log.dirs is reordered", directories::reorder),
    ];
    run(1, TWO_DIRECTORIES, ROWS)
}

#[test]
fn one_node_has_its_settings_and_topics_changed() -> Result<()> {
    const ROWS: &[Row] = &[
        ("other ports", settings::change_all_ports),
        ("a shorter retention in another unit", settings::shorten_retention_in_hours),
        ("a longer retention in another unit", settings::lengthen_retention_in_minutes),
        ("other segment sizes", settings::change_segment_size),
        ("a topic is deleted and created again", topics::recreate),
        ("a crash right after a topic's deletion", topics::delete_and_crash),
        ("delete-records, and a crash", topics::delete_records),
        ("compaction, and a crash", topics::compact),
    ];
    run(1, ONE_DIRECTORY, ROWS)
}

#[test]
fn three_nodes_restart_and_sleep() -> Result<()> {
    const ROWS: &[Row] = &[
        ("a rolling restart", restarts::clean),
        ("kill -9 of one", restarts::kill_one),
        ("kill -9 of all", restarts::kill_all),
        ("the first to stop is the first to start", restarts::in_the_same_order),
        ("the last to stop is the first to start", restarts::in_reverse_order),
        ("one is suspended until it is fenced", restarts::suspend_one),
        ("a night's sleep of all", time::sleep_for_a_night),
        ("one is off for a night", time::one_off_for_a_night),
        ("all are off for a night", time::off_for_a_night),
    ];
    run(3, ONE_DIRECTORY, ROWS)
}

#[test]
fn three_nodes_have_their_files_and_settings_changed() -> Result<()> {
    const ROWS: &[Row] = &[
        ("cp -a of one", files::copy_with_attributes),
        ("cp -r old/* new/ of one", files::copy_visible),
        ("a directory backup-2026", files::add_a_backup_directory),
        ("a directory is added, used and retired", directories::add_and_retire),
        ("a shorter retention in another unit", settings::shorten_retention_in_hours),
        ("another port for the clients of one", settings::change_a_client_port),
        ("other ports for all", settings::change_all_ports),
    ];
    run(3, ONE_DIRECTORY, ROWS)
}

#[test]
fn three_nodes_have_their_topics_and_members_changed() -> Result<()> {
    const ROWS: &[Row] = &[
        ("a topic is deleted while one is down", topics::delete_while_down),
        ("a topic is deleted and created again while one is down", topics::recreate_while_down),
        ("partitions are added while one is down", topics::grow_while_down),
        ("delete-records while one is down", topics::delete_records_while_down),
        ("a reassignment", topics::reassign),
        ("a reassignment away from one that is down", topics::reassign_while_down),
        ("a lost node is replaced, with the same id", members::replace_with_the_same_id),
        ("a broker is added and decommissioned", members::add_and_decommission),
        // This one is the last, because other rows name node 3.
        ("a lost node is replaced, with a new id", members::replace_with_a_new_id),
    ];
    run(3, ONE_DIRECTORY, ROWS)
}

/// Runs `rows` on as many `nodes`. Errors: the names of all rows that have failed; the reasons and logs are printed.
fn run(nodes: u8, log_dirs: &[&str], rows: &[Row]) -> Result<()> {
    let mut failed = Vec::new();
    let mut sound_site = None;
    for (name, operation) in rows {
        let mut site = sound_site.take().map_or_else(|| Site::start(nodes, log_dirs), Ok)?;
        site.expected_warnings.clear();

        let began_at = testkit::wait::now();
        match operation(&mut site).and_then(|()| judge::check(&mut site)) {
            Ok(()) => {
                println!("{name}: {:.1?}", began_at.elapsed());
                sound_site = Some(site);
            }
            Err(error) => {
                println!("{name}: FAILED: {error:#}\n{}", site.logs());
                failed.push(name);
            }
        }
    }

    ensure!(failed.is_empty(), "these routine operations have failed: {failed:#?}");
    Ok(())
}
