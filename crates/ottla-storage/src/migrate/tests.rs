//! Tests of the migration on the simulated disk. The stored data of the releases is in `tests/e2e/data`.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use ottla_base::{Offset, SeededEntropy, Uuid};

use super::is_obsolete;
use crate::directory::stray_listing;
use crate::disk::sim::judge::{Judge, Promises, Verdict};
use crate::disk::sim::{Fate, SimDisk, SimOptions};
use crate::disk::{Disk, Open, OsDisk, ensure_dir, read_file, remove_tree};
use crate::manifest::fence::FENCE_FILE;
use crate::manifest::tests::{DATA, MARK, TOPIC, facts, filled, name, open, path, put, text};
use crate::manifest::{MANIFEST_FILES, Manifest};
use crate::{
    BALLAST_FILE, LogDirectory, LogDirectoryOptions, META_PROPERTIES_FILE, MetaProperties, StrayDeletion, delete_stray,
};

const ARCHIVES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/e2e/data");

/// Writes the hidden files with the facts of [`filled`], as 0.6 does for an older release.
fn lift_fence(disk: &SimDisk, directory: &LogDirectory) {
    let (topic, run, other, own) = (TOPIC.0, Uuid([9; 16]), Uuid([8; 16]), directory.id());
    let count = directory.manifest().header.revision.unwrap().count;
    let revisions =
        format!("0\n6\n{other} 0 1\n{other} 1 6\n{other} 2 1000\n{own} 0 1\n{own} 1 {count}\n{own} 2 1000\n");
    for (name, content) in [
        (".recovery_points.tmp", "0\n1\nt 3 100\n".to_owned()),
        (".log_start_limits.tmp", format!("0\n1\n{topic} 3 12\n")),
        (".held_partitions", format!("0\n1\n{topic} 3 10\n")),
        (".losses", format!("{topic} 3 20 25\n{topic} 3 30 31\n{topic} 3 0 0\n")),
        (".epoch_jumps", format!("{topic} 3 50 10001\n")),
        (".has_had_logs", "\n".to_owned()),
        (".runs", format!("0\n1\n{run} 0 1\n")),
        (".directory_counters", format!("0\n1\n{other} 0 1\n")),
        (".directory_revisions", revisions),
        (".departures", format!("{topic} 4 {other}\n")),
        (".old_copy", "the logs may lack their newest records\n".to_owned()),
        (".old_copy_count", "2\n".to_owned()),
        (".cluster_position", text(disk, "cluster_position").unwrap()),
        (".retention_defaults", "{}".to_owned()),
        (FENCE_FILE, format!("+{}\n", directory.start_counter())),
    ] {
        put(disk, name, &content);
    }
}

/// A directory on which an older release has run after 0.6, and the facts in it.
fn rolled_back() -> (Arc<SimDisk>, Manifest) {
    let disk = SimDisk::new(SimOptions::default());
    let directory = filled(&disk);
    lift_fence(&disk, &directory);
    put(&disk, FENCE_FILE, "2\n");
    (disk, facts(&directory))
}

fn names(disk: &SimDisk) -> Vec<String> {
    disk.list(Path::new(DATA)).unwrap().into_iter().map(|entry| entry.name).collect()
}

fn hidden_files(disk: &SimDisk) -> Vec<String> {
    names(disk).into_iter().filter(|name| name.starts_with('.')).collect()
}

#[test]
fn no_hidden_file_matters_unless_an_older_release_has_run() {
    for is_lifted in [false, true] {
        let disk = SimDisk::new(SimOptions::default());
        let directory = filled(&disk);
        let expected = facts(&directory);
        if is_lifted {
            lift_fence(&disk, &directory);
        }
        drop(directory);

        // As `cp -r old/*` leaves it.
        hidden_files(&disk).iter().for_each(|name| disk.remove_file(&path(name)).unwrap());
        let copy = open(&disk);
        assert_eq!((facts(&copy), copy.clean_shutdown()), (expected.clone(), Some(MARK)));

        // As `rm -r data/*; cp -r saved/* data` leaves it.
        let saved = [MANIFEST_FILES[0], MANIFEST_FILES[1], "cluster_position", "log-start-offset-checkpoint"]
            .map(|it| (it, text(&disk, it).unwrap()));
        copy.raise_start_counter(50).unwrap();
        copy.update_manifest(|manifest| manifest.rows.clear()).unwrap();
        put(&disk, "cluster_position", "42");
        if is_lifted {
            lift_fence(&disk, &copy);
        }
        drop(copy);
        saved.iter().for_each(|(name, content)| put(&disk, name, content));

        let reset = open(&disk);
        assert_eq!((facts(&reset), reset.start_counter()), (expected, 3));
        assert_eq!(text(&disk, "cluster_position").unwrap(), "41");
    }
}

#[test]
fn every_fact_in_the_hidden_files_reaches_the_manifest() {
    let (disk, expected) = rolled_back();
    put(&disk, ".cluster_position", "42");
    put(&disk, ".cluster_position-42", "42");
    put(&disk, "cluster_position.41", "41");

    let directory = open(&disk);

    assert!(directory.manifest().header.is_imported);
    assert_eq!((facts(&directory), directory.clean_shutdown(), directory.start_counter()), (expected, Some(MARK), 3));
    assert_eq!(["cluster_position", "cluster_position.42"].map(|name| text(&disk, name).unwrap()), ["42"; 2]);
    assert_eq!(text(&disk, "cluster_position.41"), None);
    assert!(hidden_files(&disk).iter().all(|name| [".lock", FENCE_FILE].contains(&name.as_str())));
    assert!(text(&disk, FENCE_FILE).unwrap().starts_with("3 v3:"), "0.6 accepts this, and older releases reject it");
}

#[test]
fn a_migration_finds_the_topic_of_a_vanished_partition_and_no_other_topics_log_start() {
    let (disk, _) = rolled_back();
    put(&disk, "log-start-offset-checkpoint", "0\n1\nt 3 80\n");
    remove_tree(&*disk, &path("t-3")).unwrap();

    let manifest = open(&disk).manifest();

    assert_eq!(manifest.row(&name(), TOPIC).map(|row| row.log_start), Some(Some(Offset(12))));
}

#[test]
fn the_retention_defaults_are_removed_and_an_expired_copy_is_a_plain_stray() {
    let disk = SimDisk::new(SimOptions::default());
    drop(filled(&disk));
    let copy = format!("t-3.{}-stray", "07".repeat(16));
    ensure_dir(&*disk, &path(&copy)).unwrap();
    put(&disk, &format!("{copy}/00000000000000000000.log"), "records");
    put(&disk, &format!("{copy}/expired"), "1000\n");
    put(&disk, "retention_defaults", "{}");

    drop(open(&disk));

    assert_eq!(text(&disk, "retention_defaults"), None);
    let [stray] = &stray_listing::directories(&*disk, Path::new(DATA)).unwrap()[..] else { panic!("not one stray") };
    assert_eq!((&stray.reason, stray.awaits_bucket), (&None, false));
    delete_stray(&*disk, &stray.path, StrayDeletion::Operator).unwrap();
    assert!(!names(&disk).contains(&copy));
}

#[test]
fn a_directory_that_was_rolled_back_survives_a_crash_at_each_step() {
    judge(&rolled_back().0, 16).assert_kept(50);
}

#[test]
fn the_directories_of_all_releases_survive_a_crash_at_each_step() {
    let archives = OsDisk.list(Path::new(ARCHIVES)).unwrap().into_iter().map(|entry| entry.name);
    let archives = Vec::from_iter(archives.filter(|name| name.starts_with("format-") || name.starts_with("release-")));
    assert!(archives.len() >= 2, "{archives:?}");

    for archive in archives {
        let root = tempfile::tempdir().unwrap();
        let tar = Command::new("tar").arg("-xzf").arg(Path::new(ARCHIVES).join(&archive)).current_dir(&root).status();
        assert!(tar.unwrap().success(), "{archive}");

        let directories = log_directories(root.path());
        assert!(!directories.is_empty(), "{archive}");
        for directory in directories {
            eprintln!("{archive}: {}", directory.strip_prefix(&root).unwrap().display());
            let disk = SimDisk::new(SimOptions::default());
            load(&directory, &disk, Path::new(DATA));
            judge(&disk, 4).assert_kept(5);
        }
    }
}

fn log_directories(folder: &Path) -> Vec<PathBuf> {
    let entries = OsDisk.list(folder).unwrap();
    if entries.iter().any(|entry| entry.name == META_PROPERTIES_FILE) {
        return vec![folder.to_owned()];
    }
    entries.iter().filter(|entry| entry.is_dir).flat_map(|entry| log_directories(&folder.join(&entry.name))).collect()
}

/// Copies the real folder `from` to the simulated one `to`.
fn load(from: &Path, disk: &SimDisk, to: &Path) {
    disk.create_dir(to).unwrap();
    for entry in OsDisk.list(from).unwrap().iter().filter(|entry| entry.name != BALLAST_FILE) {
        let (from, to) = (from.join(&entry.name), to.join(&entry.name));
        if entry.is_dir {
            load(&from, disk, &to);
        } else {
            let bytes = read_file(&OsDisk, &from, u64::MAX).unwrap().unwrap();
            disk.open(&to, Open::CreateNew).unwrap().write_all_at(&[IoSlice::new(&bytes)], 0).unwrap();
        }
    }
}

/// Cuts the power at each I/O of the first start on `stored`. The next start must leave the same manifest as an undisturbed one, and
/// the same bytes in all other files: segments, markers, journals.
fn judge(stored: &SimDisk, tries_per_point: usize) -> Verdict {
    let copy = || SimDisk::from_image(stored.crash_point().image_of(Fate::Kept), stored.options());
    let undisturbed = copy();
    let expected = start(&undisturbed).unwrap();
    let expected_files = other_files(&undisturbed);
    assert!(!names(&undisturbed).iter().any(|name| is_obsolete(name)));

    let (old_fence, old_files) = (text(stored, FENCE_FILE), hidden_files(stored));
    let check = |disk: Arc<SimDisk>, (): &()| {
        let is_open_to_older = text(&disk, FENCE_FILE) == old_fence;
        if is_open_to_older && old_files.iter().any(|name| is_obsolete(name) && !names(&disk).contains(name)) {
            return Err("an older release would start without its files".to_owned());
        }

        // If the first start has come far enough to count, its crash counts too.
        let found = start(&disk)?;
        let (counter, mark) = (found.start_counter(), found.clean_shutdown());
        let is_first = (counter, mark) == (expected.start_counter(), expected.clean_shutdown());
        let is_second = (counter, mark) == (expected.start_counter() + 1, None);
        if !is_first && !is_second {
            return Err(format!("start {counter} has found the mark {mark:?}"));
        }

        if facts(&found) != facts(&expected) {
            return Err(format!("{:?}, not {:?}", facts(&found), facts(&expected)));
        }
        if other_files(&disk) != expected_files {
            return Err(format!("other files, or other bytes in them: {:?}", names(&disk)));
        }
        Ok(())
    };
    let first_start = |disk: &Arc<SimDisk>, _: &Promises<()>| drop(start(disk).unwrap());
    Judge { seed: 5, tries_per_point }.run(&copy(), (), first_start, check)
}

fn start(disk: &Arc<SimDisk>) -> Result<LogDirectory, String> {
    let node_id = MetaProperties::decode(text(disk, META_PROPERTIES_FILE).unwrap().as_bytes()).unwrap().node_id;
    let options = LogDirectoryOptions { path: DATA.into(), node_id, ballast_bytes: 0 };
    LogDirectory::open(disk.clone(), options, None, &SeededEntropy::new(1)).map_err(|error| error.to_string())
}

/// Removes the files that count the starts, and returns a fingerprint of the names and bytes of all others.
fn other_files(disk: &SimDisk) -> u64 {
    MANIFEST_FILES.into_iter().chain([FENCE_FILE]).for_each(|name| disk.remove_file(&path(name)).unwrap());
    disk.crash_point().image_of(Fate::Kept).fingerprint()
}
