//! Tests of log directories on a simulated disk: those that fit together, and those that are rejected.

use ottla_base::{BrokerEpoch, Offset, PartitionIndex, SeededEntropy, Timestamp, TopicName, TopicPartition};
use ottla_settings::load;
use ottla_storage::disk::sim::{SimDisk, SimOptions};
use ottla_storage::disk::{Open, atomic_write, ensure_dir, read_file};
use ottla_storage::manifest::MANIFEST_FILES;
use ottla_storage::{CLEAN_SHUTDOWN_FILE, CleanShutdown, META_PROPERTIES_FILE};

use super::*;

const MARK: CleanShutdown = CleanShutdown { broker_epoch: Some(BrokerEpoch(5)) };

fn disk() -> Arc<SimDisk> {
    SimDisk::new(SimOptions::default())
}

fn try_open(disk: &Arc<SimDisk>, settings: &[&str]) -> anyhow::Result<LogDirectories> {
    let settings: Vec<String> = settings.iter().map(|setting| (*setting).to_owned()).collect();
    let settings = load(None, &settings).unwrap().broker;
    let entropy = SeededEntropy::new(disk.io_count());
    let disk: Arc<dyn Disk> = disk.clone();
    LogDirectories::open(&disk, &settings, &entropy)
}

fn open(disk: &Arc<SimDisk>, log_dirs: &str) -> LogDirectories {
    try_open(disk, &[&format!("log.dirs={log_dirs}")]).unwrap()
}

fn refusal(disk: &Arc<SimDisk>, settings: &[&str]) -> String {
    try_open(disk, settings).unwrap_err().to_string()
}

/// A node that bootstrapped its cluster, with its metadata log in the first of `log_dirs`, and stopped in order.
fn run(disk: &Arc<SimDisk>, log_dirs: &str) -> Vec<DirectoryId> {
    let directories = open(disk, log_dirs);
    ensure_dir(&**disk, &directories.metadata().path().join(QUORUM_FOLDER)).unwrap();
    directories.adopt_cluster("cluster").unwrap();
    directories.data().iter().for_each(|directory| directory.mark_clean_shutdown(MARK).unwrap());
    directories.online()
}

#[test]
fn every_directory_has_its_identity_and_all_count_the_same_starts() {
    let disk = disk();
    let ids = run(&disk, "/a,/b");
    assert_ne!(ids[0], ids[1]);
    run(&disk, "/a,/b");

    let directories = open(&disk, "/a,/b,/c");
    assert_eq!((&directories.online()[..2], directories.online().len()), (&ids[..], 3));
    assert_eq!(directories.start_counter(), 3);
    assert!(directories.data().iter().all(|directory| directory.start_counter() == 3), "the new one counts on");
    assert_eq!(directories.metadata().id(), ids[0]);
    assert!(directories.was_clean(), "a new directory has nothing that could be unclean");
}

#[test]
fn a_new_directory_of_a_known_cluster_keeps_its_id_over_a_crash() {
    let disk = disk();
    run(&disk, "/a");
    let ids = open(&disk, "/a,/b").online();
    assert_eq!(open(&disk.crash(3), "/a,/b").online(), ids);
}

#[test]
fn one_unclean_stop_makes_the_run_an_unclean_one() {
    let disk = disk();
    run(&disk, "/a,/b");
    disk.remove_file(&Path::new("/b").join(CLEAN_SHUTDOWN_FILE)).unwrap();
    let directories = open(&disk, "/a,/b");
    assert!(!directories.was_clean());
    assert_eq!(directories.data()[0].clean_shutdown(), Some(MARK), "its logs were closed all the same");
    drop(directories);

    run(&disk, "/a,/b");
    let of_another_stop = CleanShutdown { broker_epoch: Some(BrokerEpoch(9)) };
    try_open(&disk, &["log.dirs=/b", "metadata.log.dir=/a"]).unwrap().data()[0]
        .mark_clean_shutdown(of_another_stop)
        .unwrap();
    assert!(!open(&disk, "/a,/b").was_clean());
}

#[test]
fn a_start_that_fails_in_one_directory_leaves_the_others_clean() {
    let disk = disk();
    run(&disk, "/a,/b");
    disk.fail_reads(Path::new("/b/.start_counter"), 0..1).unwrap();
    assert!(refusal(&disk, &["log.dirs=/a,/b"]).contains("/b/.start_counter"));

    let disk = disk.crash(1);
    assert!(open(&disk, "/a,/b").was_clean());
}

#[test]
fn a_metadata_directory_of_its_own_is_locked_and_holds_no_partitions() {
    let disk = disk();
    let directories = try_open(&disk, &["log.dirs=/a,/b", "metadata.log.dir=/meta"]).unwrap();
    assert_eq!((directories.data().len(), directories.all().count(), directories.online().len()), (2, 3, 2));
    assert_eq!(directories.metadata().path(), Path::new("/meta"));
    assert!(refusal(&disk, &["log.dirs=/meta"]).contains("/meta cannot be locked"));
    directories.adopt_cluster("cluster").unwrap();
    assert!(disk.entry(&Path::new("/meta").join(META_PROPERTIES_FILE)).unwrap().is_some());
}

#[test]
fn a_directory_that_was_copied_is_rejected() {
    let disk = disk();
    run(&disk, "/a");
    ensure_dir(&*disk, Path::new("/b")).unwrap();
    for name in [".start_counter", META_PROPERTIES_FILE] {
        let bytes = read_file(&*disk, &Path::new("/a").join(name), 1 << 10).unwrap().unwrap();
        atomic_write(&*disk, &Path::new("/b").join(name), &bytes).unwrap();
    }
    assert!(refusal(&disk, &["log.dirs=/a,/b"]).contains("/a and /b have the same id"));
}

#[test]
fn a_directory_that_is_named_twice_is_rejected() {
    assert_eq!(refusal(&disk(), &["log.dirs=/a,/b,/a/"]), "log.dirs names /a/ twice");
}

#[test]
fn a_directory_that_another_one_would_take_for_a_partition_is_rejected() {
    for setting in ["log.dirs=/a,/a/disk-2", "log.dirs=/a/disk-2/logs,/a"] {
        assert!(refusal(&disk(), &[setting]).contains("would be taken for a partition of log directory /a:"));
    }
}

#[test]
fn directories_of_two_clusters_are_rejected() {
    let disk = disk();
    run(&disk, "/a");
    let other = open(&disk, "/b");
    other.adopt_cluster("other").unwrap();
    drop(other);
    let message = refusal(&disk, &["log.dirs=/a,/b"]);
    assert_eq!(
        message,
        "log directory /a belongs to cluster cluster, and /b to cluster other: check which disks are mounted, and name only \
         directories of one cluster in log.dirs and metadata.log.dir"
    );
}

#[test]
fn a_missing_metadata_log_is_rejected_and_founds_no_second_cluster() {
    let disk = disk();
    run(&disk, "/a,/b");
    for elsewhere in ["log.dirs=/b,/a", "log.dirs=/c,/a"] {
        let message = refusal(&disk, &[elsewhere]);
        assert!(message.ends_with("but in /a: set metadata.log.dir=/a"), "{message}");
    }
    assert!(refusal(&disk, &["log.dirs=/b"]).contains("there is no metadata log in /b"));
    let directories = try_open(&disk, &["log.dirs=/b,/a", "metadata.log.dir=/a"]).unwrap();
    assert_eq!(directories.metadata().path(), Path::new("/a"));
}

#[test]
fn a_node_among_others_starts_again_without_a_metadata_log() {
    let disk = disk();
    let broker = ["log.dirs=/a", "process.roles=broker", "controller.quorum.voters=2@two:9093"];
    let several = "controller.quorum.voters=1@one:9093,2@two:9093";
    let voter = ["log.dirs=/b", several, "listeners=PLAINTEXT://:9092,CONTROLLER://:9093"];
    for settings in [broker, voter] {
        try_open(&disk, &settings).unwrap().adopt_cluster("cluster").unwrap();
        assert_eq!(try_open(&disk, &settings).unwrap().start_counter(), 2, "{settings:?}");
    }
}

#[test]
fn an_unreadable_directory_stops_the_start_and_is_named() {
    let disk = disk();
    run(&disk, "/a");
    disk.open(Path::new("/file"), Open::CreateNew).unwrap();
    let message = refusal(&disk, &["log.dirs=/a,/file"]);
    assert!(message.contains("/file"), "{message}");
    assert!(open(&disk, "/a").was_clean(), "the other is as it was");
}

/// Copies the manifest of `/b`, and returns a function that puts it back.
fn copy_of_b(disk: &SimDisk) -> impl Fn(&SimDisk) + use<> {
    let paths = MANIFEST_FILES.map(|name| Path::new("/b").join(name));
    let bytes = read_file(disk, &paths[0], 4096).unwrap().unwrap();
    move |disk| paths.iter().for_each(|path| atomic_write(disk, path, &bytes).unwrap())
}

/// Does what a node does with its directories before it serves.
fn begin_run(all: &[Arc<LogDirectory>]) {
    all.iter().for_each(|directory| directory.begin_revisions(Timestamp(1)).unwrap());
    all.iter().for_each(|directory| directory.note_siblings(all).unwrap());
}

#[test]
fn an_old_copy_is_told_from_a_directory_that_was_absent() {
    let disk = disk();
    run(&disk, "/a,/b");
    let old_copies = |log_dirs| {
        let directories = open(&disk, log_dirs);
        directories.data().iter().map(|directory| directory.is_old_copy()).collect::<Vec<_>>()
    };
    assert_eq!(old_copies("/a,/b"), [false, false]);
    let restore = copy_of_b(&disk);
    assert_eq!(old_copies("/a"), [false]);
    assert_eq!(old_copies("/a,/b"), [false, false]);

    restore(&disk);
    assert_eq!(old_copies("/a,/b"), [false, true]);
    assert_eq!(old_copies("/a,/b"), [false, true], "no log has recorded its loss yet");
}

#[test]
fn a_copy_from_the_latest_run_is_old_if_its_logs_have_changed_since() {
    for (has_changed, is_restored) in [(true, true), (true, false), (false, true)] {
        let disk = disk();
        run(&disk, "/a,/b");
        let directories = open(&disk, "/a,/b");
        let all = directories.data();
        begin_run(all);
        let restore = copy_of_b(&disk);
        if has_changed {
            let name = TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(0));
            all[1].update_manifest(|it| it.rows.entry(name).or_default().recovery_point = Some(Offset(1))).unwrap();
        }
        all[0].note_siblings(all).unwrap();
        assert!(!all.iter().any(|directory| directory.has_unnoted_siblings(all)));

        let disk = disk.crash(1);
        if is_restored {
            restore(&disk);
        }
        let old_copies = Vec::from_iter(open(&disk, "/a,/b").data().iter().map(|it| it.is_old_copy()));
        assert_eq!(old_copies, [false, has_changed && is_restored]);
    }
}

#[test]
fn a_directory_is_old_once_a_copy_has_served_in_its_place() {
    let disk = disk();
    run(&disk, "/a,/b");
    begin_run(open(&disk, "/a,/b").data());
    let restore = copy_of_b(&disk);

    // Each restore learns from the other directory that it is not the first.
    for count in 1..=2 {
        begin_run(open(&disk, "/a,/b").data());
        restore(&disk);

        let copy = open(&disk, "/a,/b").data()[1].clone();
        assert_eq!((copy.is_old_copy(), copy.old_copy_count()), (true, count));
    }
}
