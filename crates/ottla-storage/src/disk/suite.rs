//! Behaviour tests for every [`Disk`]: the operating system's and the simulated one must behave the same.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use proptest::prelude::*;

use super::sim::{SimDisk, SimOptions};
use super::*;

struct Bench {
    disk: Arc<dyn Disk>,
    has_maps: bool,
    root: PathBuf,
    _folder: Option<tempfile::TempDir>,
}

impl Bench {
    fn simulated(options: SimOptions) -> Bench {
        let disk = SimDisk::new(options);
        ensure_dir(&*disk, Path::new("/data")).expect("an empty disk");
        Bench { disk, has_maps: options.has_maps, root: "/data".into(), _folder: None }
    }

    /// Maps a file; `None` if the disk has no maps.
    fn map(&self, file: &dyn File, len: u64) -> Option<Map> {
        let map = file.map(len).expect("a disk without maps is no error");
        assert_eq!(map.is_some(), self.has_maps);
        map
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    fn open(&self, name: &str, how: Open) -> Arc<dyn File> {
        self.disk.open(&self.path(name), how).expect("it opens")
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Arc<dyn File> {
        let file = self.open(name, Open::CreateNew);
        file.write_all_at(&[IoSlice::new(bytes)], 0).expect("the disk has space");
        file
    }

    fn read(&self, name: &str) -> Option<Vec<u8>> {
        read_file(&*self.disk, &self.path(name), 1 << 20).expect("it is short")
    }

    fn names(&self, name: &str) -> Vec<String> {
        self.disk.list(&self.path(name)).expect("it is a directory").into_iter().map(|entry| entry.name).collect()
    }
}

/// Generates a test of each behaviour for each disk.
macro_rules! behaviours {
    ($($name:ident),* $(,)?) => {
        mod os {
            $(#[test] fn $name() {
                let folder = tempfile::tempdir().expect("a temporary directory");
                let root = folder.path().to_owned();
                let disk = super::Arc::new(super::OsDisk);
                super::$name(&super::Bench { disk, has_maps: true, root, _folder: Some(folder) });
            })*
        }
        mod sim {
            $(#[test] fn $name() {
                super::$name(&super::Bench::simulated(super::SimOptions { has_maps: true, ..Default::default() }));
            })*
        }
        /// A disk that has only what every file system has.
        mod sim_of_few_calls {
            $(#[test] fn $name() {
                let (has_syncfs, has_allocate, has_maps) = (false, false, false);
                let options = super::SimOptions { has_syncfs, has_allocate, has_maps, ..Default::default() };
                super::$name(&super::Bench::simulated(options));
            })*
        }
    };
}

behaviours! {
    slices_are_written_one_after_the_other,
    a_gap_reads_as_zeros,
    cutting_and_lengthening_leaves_zeros,
    reads_past_the_end_are_short_or_fail,
    a_write_takes_more_slices_than_one_system_call,
    allocating_changes_no_length,
    open_modes_respect_existing_files,
    a_file_opened_for_reading_refuses_writes,
    names_are_listed_in_order,
    renaming_replaces_a_file,
    renaming_to_another_folder_is_refused,
    renaming_a_folder_takes_along_what_it_holds,
    a_removed_file_stays_readable_through_an_open_handle,
    folders_are_removed_when_empty,
    remove_tree_removes_everything,
    ensure_dir_creates_missing_parents,
    missing_paths_are_reported_as_not_found,
    files_and_folders_are_not_interchangeable,
    a_lock_is_held_until_it_is_dropped,
    everything_can_be_synced,
    atomic_write_replaces_a_file_and_a_leftover,
    read_file_refuses_a_file_longer_than_the_limit,
    a_file_system_reports_free_and_total_space,
    a_map_shows_later_writes,
    slices_are_not_copied_and_outlive_map_and_file,
    written_pages_are_resident_and_holes_are_not,
}

fn slices_are_written_one_after_the_other(bench: &Bench) {
    let file = bench.open("a", Open::CreateNew);
    file.write_all_at(&[IoSlice::new(b""), IoSlice::new(b"one"), IoSlice::new(b""), IoSlice::new(b"two")], 2)
        .expect("the disk has space");
    file.write_all_at(&[], 100).expect("nothing to write");
    assert_eq!(bench.read("a"), Some(b"\0\0onetwo".to_vec()));
    assert_eq!(file.len(), Ok(8));
}

fn a_gap_reads_as_zeros(bench: &Bench) {
    let file = bench.open("a", Open::CreateNew);
    file.write_all_at(&[IoSlice::new(b"x")], 10_000).expect("the disk has space");
    let mut expected = vec![0; 10_001];
    expected[10_000] = b'x';
    assert_eq!(bench.read("a"), Some(expected));
}

fn cutting_and_lengthening_leaves_zeros(bench: &Bench) {
    let file = bench.write("a", &[7; 9000]);
    file.set_len(5000).expect("it is truncated");
    file.set_len(9000).expect("it is lengthened");
    let mut expected = vec![7; 5000];
    expected.resize(9000, 0);
    assert_eq!(bench.read("a"), Some(expected));
}

fn reads_past_the_end_are_short_or_fail(bench: &Bench) {
    let file = bench.write("a", b"abc");
    let mut buffer = [9; 4];
    assert_eq!(file.read_at(&mut buffer, 1), Ok(2));
    assert_eq!(buffer, [b'b', b'c', 9, 9]);
    assert_eq!(file.read_at(&mut buffer, 3), Ok(0));
    assert_eq!(file.read_at(&mut buffer, 100), Ok(0));
    let error = file.read_exact_at(&mut buffer, 1).expect_err("two bytes are missing");
    assert_eq!((error.cause(), error.path()), (Cause::UnexpectedEnd, bench.path("a").as_path()));
}

fn a_write_takes_more_slices_than_one_system_call(bench: &Bench) {
    let file = bench.open("a", Open::CreateNew);
    let bytes: Vec<[u8; 3]> = (0..3000_u32).map(|n| [n as u8, (n >> 8) as u8, 1]).collect();
    let slices: Vec<_> = bytes.iter().map(|slice| IoSlice::new(slice)).collect();
    file.write_all_at(&slices, 0).expect("the disk has space");
    assert_eq!(bench.read("a"), Some(bytes.concat()));
}

fn allocating_changes_no_length(bench: &Bench) {
    let file = bench.write("a", b"abc");
    for len in [1 << 16, 0] {
        match file.allocate(0..len).map_err(|error| error.cause()) {
            Ok(()) | Err(Cause::Os(libc::EOPNOTSUPP)) => {}
            Err(cause) => panic!("{cause}"),
        }
    }
    assert_eq!(bench.read("a"), Some(b"abc".to_vec()));
}

fn open_modes_respect_existing_files(bench: &Bench) {
    bench.write("a", b"abc");
    assert!(bench.disk.open(&bench.path("a"), Open::CreateNew).expect_err("it exists").is_already_exists());
    assert!(bench.disk.open(&bench.path("b"), Open::Write).expect_err("it is missing").is_not_found());
    assert_eq!(bench.open("a", Open::CreateIfMissing).len(), Ok(3));
    assert_eq!(bench.open("b", Open::CreateIfMissing).len(), Ok(0));
    assert_eq!(bench.disk.entry(&bench.path("a")), Ok(Some(EntryKind::File { len: 3 })));
}

fn a_file_opened_for_reading_refuses_writes(bench: &Bench) {
    bench.write("a", b"abc");
    let file = bench.open("a", Open::Read);
    assert!(file.write_all_at(&[IoSlice::new(b"x")], 0).is_err());
    assert!(file.set_len(0).is_err());
    assert_eq!(bench.read("a"), Some(b"abc".to_vec()));
}

fn names_are_listed_in_order(bench: &Bench) {
    bench.write("b", b"");
    bench.write("a", b"");
    bench.disk.create_dir(&bench.path("ab")).expect("the name is free");
    let entry = |name: &str, is_dir| Entry { name: name.to_owned(), is_dir };
    assert_eq!(bench.disk.list(&bench.root), Ok(vec![entry("a", false), entry("ab", true), entry("b", false)]));
}

fn renaming_replaces_a_file(bench: &Bench) {
    bench.write("a", b"new");
    let old = bench.write("b", b"old");
    bench.disk.rename(&bench.path("a"), &bench.path("b")).expect("it is renamed");
    assert_eq!((bench.read("a"), bench.read("b")), (None, Some(b"new".to_vec())));
    let mut buffer = [0; 3];
    old.read_exact_at(&mut buffer, 0).expect("it is still open");
    assert_eq!(&buffer, b"old");
}

fn renaming_to_another_folder_is_refused(bench: &Bench) {
    bench.write("a", b"");
    bench.disk.create_dir(&bench.path("folder")).expect("the name is free");
    let error = bench.disk.rename(&bench.path("a"), &bench.path("folder/a")).expect_err("it is another directory");
    assert_eq!(error.cause(), Cause::OtherFolder);
}

fn renaming_a_folder_takes_along_what_it_holds(bench: &Bench) {
    bench.disk.create_dir(&bench.path("old")).expect("the name is free");
    let file = bench.write("old/a", b"abc");
    bench.disk.rename(&bench.path("old"), &bench.path("new")).expect("it is renamed");
    file.write_all_at(&[IoSlice::new(b"d")], 3).expect("it is still open");
    assert_eq!(bench.read("new/a"), Some(b"abcd".to_vec()));
    assert_eq!(bench.disk.entry(&bench.path("old")), Ok(None));

    bench.disk.create_dir(&bench.path("full")).expect("the name is free");
    bench.write("full/a", b"");
    assert!(bench.disk.rename(&bench.path("new"), &bench.path("full")).is_err());
}

fn a_removed_file_stays_readable_through_an_open_handle(bench: &Bench) {
    let file = bench.write("a", b"abc");
    bench.disk.remove_file(&bench.path("a")).expect("it is removed");
    bench.write("a", b"other");
    let mut buffer = [0; 3];
    file.read_exact_at(&mut buffer, 0).expect("it is still open");
    assert_eq!(&buffer, b"abc");
    file.sync_data().expect("it is still open");
}

fn folders_are_removed_when_empty(bench: &Bench) {
    bench.disk.create_dir(&bench.path("folder")).expect("the name is free");
    assert!(bench.disk.create_dir(&bench.path("folder")).expect_err("it exists").is_already_exists());
    bench.write("folder/a", b"");
    assert!(bench.disk.remove_dir(&bench.path("folder")).is_err());
    bench.disk.remove_file(&bench.path("folder/a")).expect("it is removed");
    bench.disk.remove_dir(&bench.path("folder")).expect("it is empty");
    assert!(bench.names("").is_empty());
}

fn remove_tree_removes_everything(bench: &Bench) {
    ensure_dir(&*bench.disk, &bench.path("tree/branch")).expect("the names are free");
    bench.write("tree/a", b"");
    bench.write("tree/branch/b", b"");
    remove_tree(&*bench.disk, &bench.path("tree")).expect("it is removed");
    remove_tree(&*bench.disk, &bench.path("tree")).expect("there is nothing to remove");
    assert!(bench.names("").is_empty());
}

fn ensure_dir_creates_missing_parents(bench: &Bench) {
    ensure_dir(&*bench.disk, &bench.path("a/b/c")).expect("the names are free");
    ensure_dir(&*bench.disk, &bench.path("a/b/d")).expect("the names are free");
    ensure_dir(&*bench.disk, &bench.path("a/b/d")).expect("it is there");
    assert_eq!(bench.names("a/b"), ["c", "d"]);
    bench.write("file", b"");
    assert!(ensure_dir(&*bench.disk, &bench.path("file/a")).is_err());
}

fn missing_paths_are_reported_as_not_found(bench: &Bench) {
    let missing = bench.path("missing");
    assert!(bench.disk.open(&missing, Open::Read).expect_err("it is missing").is_not_found());
    assert!(bench.disk.open(&missing.join("a"), Open::CreateNew).expect_err("it is missing").is_not_found());
    assert!(bench.disk.list(&missing).expect_err("it is missing").is_not_found());
    assert!(bench.disk.remove_file(&missing).expect_err("it is missing").is_not_found());
    assert!(bench.disk.remove_dir(&missing).expect_err("it is missing").is_not_found());
    assert!(bench.disk.rename(&missing, &bench.path("a")).expect_err("it is missing").is_not_found());
    assert!(bench.disk.create_dir(&missing.join("a")).expect_err("it is missing").is_not_found());
    assert!(bench.disk.sync_dir(&missing).expect_err("it is missing").is_not_found());
    assert!(bench.disk.file_system(&missing).expect_err("it is missing").is_not_found());
    assert_eq!(bench.disk.entry(&missing), Ok(None));
    assert_eq!(bench.read("missing"), None);
}

fn files_and_folders_are_not_interchangeable(bench: &Bench) {
    bench.disk.create_dir(&bench.path("folder")).expect("the name is free");
    bench.write("file", b"");
    assert!(bench.disk.open(&bench.path("folder"), Open::Write).is_err());
    assert!(bench.disk.open(&bench.path("file/a"), Open::CreateNew).is_err());
    assert!(bench.disk.list(&bench.path("file")).is_err());
    assert!(bench.disk.remove_file(&bench.path("folder")).is_err());
    assert!(bench.disk.remove_dir(&bench.path("file")).is_err());
    assert_eq!(bench.disk.entry(&bench.path("folder")), Ok(Some(EntryKind::Directory)));
}

fn a_lock_is_held_until_it_is_dropped(bench: &Bench) {
    let path = bench.path(".lock");
    let lock = bench.disk.lock(&path).expect("it is free");
    assert!(matches!(bench.disk.lock(&path), Err(LockError::Held { .. })));
    drop(lock);
    bench.disk.lock(&path).expect("it is free again");
}

fn everything_can_be_synced(bench: &Bench) {
    let file_system = bench.disk.file_system(&bench.root).expect("it is a directory");
    let file = bench.write("a", b"abc");
    file.start_write_back(0..3).expect("it is a hint");
    file.sync_data().expect("it is synced");
    bench.disk.sync_dir(&bench.root).expect("it is synced");
    if file_system.can_sync() {
        file_system.sync().expect("it is synced");
    }
}

fn atomic_write_replaces_a_file_and_a_leftover(bench: &Bench) {
    atomic_write(&*bench.disk, &bench.path("a"), &[1; 10_000]).expect("the disk has space");
    bench.write(&format!("a{TEMPORARY_SUFFIX}"), &[3; 5000]); // A leftover of a crash.
    atomic_write(&*bench.disk, &bench.path("a"), b"new").expect("the disk has space");
    assert_eq!(bench.read("a"), Some(b"new".to_vec()));
    assert_eq!(bench.names(""), ["a"]);
}

fn read_file_refuses_a_file_longer_than_the_limit(bench: &Bench) {
    bench.write("a", b"abc");
    let error = read_file(&*bench.disk, &bench.path("a"), 2).expect_err("it is longer");
    assert_eq!(error.cause(), Cause::TooLarge { len: 3, len_max: 2 });
}

fn a_file_system_reports_free_and_total_space(bench: &Bench) {
    let space = bench.disk.file_system(&bench.root).and_then(|system| system.space()).expect("it is a directory");
    assert!(space.free > 0 && space.free <= space.total);
}

fn a_map_shows_later_writes(bench: &Bench) {
    let file = bench.write("a", b"one");
    let Some(map) = bench.map(&*file, 1 << 30) else { return };
    assert_eq!((map.len(), &map.slice(0..3)[..]), (1 << 30, &b"one"[..]));
    // Writes within the last page, across its end, and far behind it.
    for (bytes, position) in [(vec![2; 10], 3), (vec![3; 9000], 13), (vec![4; 100], 1 << 20)] {
        file.write_all_at(&[IoSlice::new(&bytes)], position).expect("the disk has space");
        assert_eq!(map.slice(position..position + bytes.len() as u64), bytes);
    }
}

fn slices_are_not_copied_and_outlive_map_and_file(bench: &Bench) {
    let file = bench.write("a", b"onetwo");
    let Some(map) = bench.map(&*file, 6) else { return };
    let (all, two) = (map.slice(0..6), map.slice(3..6));
    assert_eq!(all[3..].as_ptr(), two.as_ptr());
    drop((map, all, file));
    bench.disk.remove_file(&bench.path("a")).expect("it is there");
    assert_eq!(&two[..], b"two");
}

fn written_pages_are_resident_and_holes_are_not(bench: &Bench) {
    let file = bench.write("a", &vec![1; 3 << 20]);
    file.set_len(16 << 20).expect("it is lengthened");
    let Some(map) = bench.map(&*file, 16 << 20) else { return };
    assert!(map.is_resident(0..3 << 20));
    assert!(map.is_resident(4095..4097));
    assert!(map.is_resident(5..5), "nothing is always there");
    assert!(!map.is_resident(0..16 << 20));
}

/// An operation on files and folders, given by their index in [`NAMES`].
#[derive(Clone, Debug)]
enum Step {
    CreateDir(usize),
    RemoveDir(usize),
    RemoveFile(usize),
    Rename(usize, usize),
    SetLen(usize, u64),
    Write(usize, u64, usize),
    Sync(usize),
}

/// Names of files and folders, some inside others, so that the steps also produce every kind of invalid path.
const NAMES: [&str; 6] = ["a", "b", "c", "a/d", "b/e", "a/d/f"];

fn step() -> impl Strategy<Value = Step> {
    let name = || 0..NAMES.len();
    prop_oneof![
        name().prop_map(Step::CreateDir),
        name().prop_map(Step::RemoveDir),
        name().prop_map(Step::RemoveFile),
        (name(), name()).prop_map(|(from, to)| Step::Rename(from, to)),
        (name(), 0..9000_u64).prop_map(|(file, len)| Step::SetLen(file, len)),
        (name(), 0..9000_u64, 0..9000_usize).prop_map(|(file, position, len)| Step::Write(file, position, len)),
        name().prop_map(Step::Sync),
    ]
}

/// Runs a step and returns its error without the path.
fn run(bench: &Bench, step: &Step) -> std::result::Result<(), Cause> {
    let path = |name: &usize| bench.path(NAMES[*name]);
    let open = |name: &usize| bench.disk.open(&path(name), Open::CreateIfMissing);
    let done = match step {
        Step::CreateDir(name) => bench.disk.create_dir(&path(name)),
        Step::RemoveDir(name) => bench.disk.remove_dir(&path(name)),
        Step::RemoveFile(name) => bench.disk.remove_file(&path(name)),
        // Renaming to an existing folder is undefined, so it is skipped.
        Step::Rename(_, to) if bench.disk.entry(&path(to)) == Ok(Some(EntryKind::Directory)) => Ok(()),
        Step::Rename(from, to) => bench.disk.rename(&path(from), &path(to)),
        Step::SetLen(name, len) => open(name).and_then(|file| file.set_len(*len)),
        Step::Write(name, position, len) => {
            open(name).and_then(|file| file.write_all_at(&[IoSlice::new(&vec![*len as u8; *len])], *position))
        }
        Step::Sync(name) => open(name).and_then(|file| file.sync_data()),
    };
    done.map_err(|error| error.cause())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(50))]

    #[test]
    fn both_disks_behave_the_same(steps in prop::collection::vec(step(), 1..40)) {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let real = Bench { disk: Arc::new(OsDisk), has_maps: true, root: folder.path().to_owned(), _folder: None };
        let simulated = Bench::simulated(SimOptions::default());
        for step in &steps {
            prop_assert_eq!(run(&real, step), run(&simulated, step), "{:?}", step);
        }
        for name in NAMES {
            let kind = real.disk.entry(&real.path(name)).map_err(|error| error.cause());
            prop_assert_eq!(kind, simulated.disk.entry(&simulated.path(name)).map_err(|error| error.cause()), "{}", name);
            if let Ok(Some(EntryKind::File { .. })) = kind {
                prop_assert_eq!(real.read(name), simulated.read(name), "{}", name);
            }
        }
    }
}
