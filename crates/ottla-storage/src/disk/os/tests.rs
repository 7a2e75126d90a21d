//! Behaviour that only the operating system's disk has: maps, lock files with a process id, error numbers.
#![expect(clippy::disallowed_methods, reason = "the seam's own tests")]

use super::*;

fn folder() -> tempfile::TempDir {
    tempfile::tempdir().expect("a temporary folder")
}

fn file_with(folder: &tempfile::TempDir, bytes: &[u8]) -> Arc<dyn File> {
    let file = OsDisk.open(&folder.path().join("a"), Open::CreateNew).expect("the name is free");
    file.write_all_at(&[IoSlice::new(bytes)], 0).expect("there is room");
    file
}

/// A call that a signal interrupts `times` times before it succeeds.
fn interrupted(times: usize) -> impl FnMut() -> rustix::io::Result<&'static str> {
    let mut left = times;
    move || match left.checked_sub(1) {
        Some(fewer) => {
            left = fewer;
            Err(Errno::INTR)
        }
        None => Ok("done"),
    }
}

#[test]
fn an_interrupted_call_is_made_again() {
    assert_eq!(call("sync", Path::new("/a"), interrupted(3)), Ok("done"));
}

#[test]
fn a_full_quota_and_a_file_of_the_largest_length_are_a_full_disk() {
    for (errno, is_no_space) in [(libc::ENOSPC, true), (libc::EDQUOT, true), (libc::EFBIG, true), (libc::EIO, false)] {
        let error = call("write", Path::new("/a"), || Err::<(), _>(io::Error::from_raw_os_error(errno)));
        assert_eq!(error.expect_err("it is one").is_no_space(), is_no_space, "{errno}");
    }
}

/// A file that has no maps, as all files of some FUSE and network file systems.
#[test]
fn a_file_without_maps_is_no_error() {
    let file = OsDisk.open(Path::new("/proc/self/cmdline"), Open::Read).expect("Linux has it");
    assert!(file.map(4096).expect("the caller reads without a map").is_none());
}

#[test]
fn map_returns_none_without_address_space_or_bytes() {
    let folder = folder();
    let file = file_with(&folder, b"one");
    assert!(file.map(1 << 60).expect("the address space is too small, which is no error").is_none());
    assert!(file.map(0).expect("nothing to map, which is no error").is_none());
}

#[test]
fn a_lock_names_its_holder() {
    let folder = folder();
    let path = folder.path().join(".lock");
    let _lock = OsDisk.lock(&path).expect("it is free");
    let id = std::process::id();
    let error = OsDisk.lock(&path).expect_err("it is taken");
    assert_eq!(error, LockError::Held { process_id: Some(id) });
    assert_eq!(error.to_string(), format!("it is in use by process {id}"));
}

#[test]
fn errors_keep_their_number_and_name_the_file() {
    let error = OsDisk.open(Path::new("/nowhere/a"), Open::Read).expect_err("it is missing");
    assert_eq!(error.cause(), Cause::Os(libc::ENOENT));
    assert_eq!(error.to_string(), "open /nowhere/a: No such file or directory (os error 2)");
}

#[test]
fn list_skips_names_that_are_not_utf8() {
    use std::os::unix::ffi::OsStrExt;
    let folder = folder();
    file_with(&folder, b"");
    fs::write(folder.path().join(std::ffi::OsStr::from_bytes(b"\xff")), b"").expect("there is room");
    let names: Vec<_> = OsDisk.list(folder.path()).expect("a folder").into_iter().map(|entry| entry.name).collect();
    assert_eq!(names, ["a"]);
}

#[test]
fn syncfs_is_used_from_kernel_5_8_on() {
    let check = |release: &str, expected| assert_eq!(reports_sync_errors(release), expected, "{release}");
    check("5.7.19-generic", false);
    check("4.19.0-26-amd64", false);
    check("5.8.0", true);
    check("5.10.0-30-amd64", true);
    check("6.18.5", true);
    check("rubbish", false);
}

#[test]
fn open_files_limit_is_raised_to_the_hard_limit() {
    assert!(raise_open_files_limit() >= 256);
    assert_eq!(raise_open_files_limit(), raise_open_files_limit());
}

/// Has the kernel forget the file's pages, as it does when memory is short.
fn forget_pages(file: &dyn File, path: &Path) {
    file.sync_data().expect("the disk is well");
    let file = fs::File::open(path).expect("it is there");
    rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).expect("it is a hint");
}

#[test]
fn pages_that_have_left_memory_can_be_loaded() {
    let folder = folder();
    let file = file_with(&folder, &vec![7; 3 << 20]);
    let bytes = file.map(3 << 20).expect("no error").expect("this system has maps").slice(5000..3 << 20);
    assert!(is_in_memory(&bytes) && is_in_memory(&[]));
    forget_pages(&*file, &folder.path().join("a"));
    if is_in_memory(&bytes) {
        // A file system in memory forgets nothing.
        return;
    }
    load(&bytes).expect("the disk is well");
    assert!(is_in_memory(&bytes));
}

#[test]
fn a_prefetch_succeeds_only_if_all_bytes_are_in_memory() {
    let folder = folder();
    let file = file_with(&folder, &vec![7; 1 << 20]);
    forget_pages(&*file, &folder.path().join("a"));
    assert!(file.prefetch(5000..1 << 20));
    assert!(file.map(1 << 20).expect("no error").expect("this system has maps").is_resident(5000..1 << 20));
    assert!(!file.prefetch(5000..2 << 20));
}

/// The kernel treats a page behind a file's end like one that the disk cannot read.
#[test]
fn pages_that_cannot_be_read_are_an_error_and_do_not_kill_the_process() {
    let folder = folder();
    let file = file_with(&folder, &vec![7; 1 << 20]);
    let bytes = file.map(1 << 20).expect("no error").expect("this system has maps").slice(0..1 << 20);
    file.set_len(1 << 19).expect("it is cut");
    for load in [load, map::load_by_copying] {
        assert_eq!(load(&bytes).expect_err("a half is gone").raw_os_error(), Some(libc::EIO));
        load(&bytes[..1 << 19]).expect("the rest is there");
    }
}

/// The limit applies to the whole process, so a second one runs this test under it.
#[test]
fn a_write_beyond_the_limit_of_file_lengths_finds_a_full_disk() {
    const IN_SECOND_PROCESS: &str = "OTTLA_TEST_FILE_LENGTH_LIMIT";
    let name = "disk::os::tests::a_write_beyond_the_limit_of_file_lengths_finds_a_full_disk";
    if std::env::var_os(IN_SECOND_PROCESS).is_none() {
        let itself = std::env::current_exe().expect("a test is a program");
        let output = std::process::Command::new(itself).args([name, "--exact"]).env(IN_SECOND_PROCESS, "1").output();
        let output = output.expect("it runs");
        return assert!(output.status.success(), "{output:?}");
    }
    survive_file_length_limit();
    let folder = folder();
    let file = file_with(&folder, &[1; 100]);
    let limit = rustix::process::Rlimit { current: Some(4096), maximum: None };
    rustix::process::setrlimit(rustix::process::Resource::Fsize, limit).expect("a limit can be lowered");
    let refused = file.write_all_at(&[IoSlice::new(&[1; 100])], 4096);
    assert!(refused.expect_err("the file would be too long").is_no_space());
}

#[test]
fn a_slice_of_a_map_tells_its_file_while_that_is_open() {
    let folder = tempfile::tempdir().unwrap();
    let file = OsDisk.open(&folder.path().join("log"), Open::CreateNew).unwrap();
    file.write_all_at(&[IoSlice::new(b"0123456789")], 0).unwrap();
    let slice = file.map(1 << 20).unwrap().unwrap().slice(4..8);
    load(&slice).unwrap();
    assert_eq!(file_of(&slice).map(|(file, position)| (file.metadata().unwrap().len(), position)), Some((10, 4)));
    assert!(file_of(&bytes::Bytes::copy_from_slice(&slice)).is_none());
    drop(file);
    assert!(file_of(&slice).is_none());
    assert_eq!(slice, b"4567"[..]);
}

#[test]
fn a_link_to_a_folder_is_listed_as_one() {
    let (data, elsewhere) = (folder(), folder());
    file_with(&elsewhere, b"records");
    let link = |name, target: &Path| std::os::unix::fs::symlink(target, data.path().join(name)).expect("it is free");
    link("file", &elsewhere.path().join("a"));
    link("t-0", elsewhere.path());
    link("t-1", &elsewhere.path().join("not mounted"));
    let kinds = |folder: &tempfile::TempDir| -> Vec<_> {
        OsDisk.list(folder.path()).expect("it is there").into_iter().map(|entry| entry.is_dir).collect()
    };
    assert_eq!(kinds(&data), [false, true, true]);
}

#[test]
fn a_link_within_a_removed_folder_is_not_followed() {
    let (data, elsewhere) = (folder(), folder());
    file_with(&elsewhere, b"kept");
    std::os::unix::fs::symlink(elsewhere.path(), data.path().join("link")).expect("the name is free");
    crate::disk::remove_tree(&OsDisk, data.path()).expect("it can go");
    assert!(!data.path().exists() && elsewhere.path().join("a").exists());
}

#[test]
fn a_file_system_does_not_contain_what_a_link_leads_to_on_another_one() {
    let data = folder();
    let file_system = OsDisk.file_system(data.path()).unwrap();
    let link = data.path().join("t-1");
    std::os::unix::fs::symlink("/proc", &link).unwrap();
    assert!(!file_system.contains(OsDisk.stat(&link).unwrap().id));
    assert!(file_system.contains(file_with(&data, b"one").id().unwrap()));
}

#[test]
fn a_copy_under_the_same_name_has_another_id() {
    let data = folder();
    let path = data.path().join("a");
    let file = file_with(&data, b"one");
    assert_eq!(OsDisk.stat(&path), Ok(Stat { id: file.id().unwrap(), len: 3 }));
    fs::remove_file(&path).unwrap();
    assert!(OsDisk.stat(&path).unwrap_err().is_not_found());
    fs::write(&path, b"one").unwrap();
    assert_ne!(OsDisk.stat(&path).unwrap().id, file.id().unwrap());
}

#[test]
fn a_file_that_bypasses_the_cache_takes_unaligned_writes_too() {
    let folder = folder();
    let file = file_with(&folder, b"one");
    file.bypass_cache();
    file.write_all_at(&[IoSlice::new(b" two")], 3).expect("it falls back to the page cache");
    assert_eq!(fs::read(folder.path().join("a")).expect("it is there"), b"one two");
}

#[test]
fn only_a_tmpfs_counts_as_memory() {
    let is_in_memory = |path| OsDisk.file_system(Path::new(path)).expect("Linux has it").is_in_memory();
    assert_eq!(["/dev/shm", "/proc"].map(is_in_memory), [true, false]);
}

#[test]
fn a_lock_outlasts_the_removal_of_its_file() {
    let folder = folder();
    let path = folder.path().join(".lock");
    let _lock = OsDisk.lock(&path).expect("it is free");
    OsDisk.remove_file(&path).expect("it exists");
    assert!(matches!(OsDisk.lock(&path), Err(LockError::Held { .. })));
}
