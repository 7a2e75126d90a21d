//! [`DirectoryHealth`]: the state of a log directory, in service or offline, and the room on its disk. Listeners are notified when the
//! directory goes offline and when its disk is full.

use std::fmt;
use std::sync::Arc;

use ottla_base::Timestamp;
use parking_lot::Mutex;

use crate::directory::disk_space::DiskSpace;
use crate::disk::{self, FileSystem};
use crate::error::DirectoryFailure;

/// A callback that runs once, with the reason, when the directory goes offline. It may take a partition's lock, and must not wait for I/O.
pub type FailureListener = Box<dyn FnOnce(&DirectoryFailure) + Send>;

/// A callback that runs each time the disk is found full. It may run in any thread, and must neither wait nor take a partition's lock.
pub type FullDiskListener = Arc<dyn Fn() + Send + Sync>;

/// The state of one log directory. Clones share it.
#[derive(Clone, Default)]
pub struct DirectoryHealth {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    failure: Option<DirectoryFailure>,
    listeners: Vec<FailureListener>,
    room: DiskSpace,
    /// True while [`DirectoryHealth::measure_disk_space`] waits for the file system.
    is_measuring: bool,
    full_disk_listener: Option<FullDiskListener>,
}

impl DirectoryHealth {
    /// Takes the directory offline and notifies the listeners. If it is offline already, the first reason is kept.
    ///
    /// Must not be called while holding a partition's lock, because the listeners take it; use [`DirectoryHealth::mark_failed`] there.
    pub fn fail(&self, failure: DirectoryFailure) {
        self.mark_failed(failure);
        self.notify_listeners();
    }

    /// Takes the directory offline without notifying the listeners; the next [`DirectoryHealth::notify_listeners`] does that. May be called
    /// while holding any lock.
    pub fn mark_failed(&self, failure: DirectoryFailure) {
        self.state.lock().failure.get_or_insert(failure);
    }

    /// If the directory is offline, notifies the listeners that were not notified yet. Must not be called while holding a partition's lock.
    pub fn notify_listeners(&self) {
        let mut state = self.state.lock();
        let Some(failure) = state.failure.clone() else {
            return;
        };
        let listeners = std::mem::take(&mut state.listeners);
        drop(state);
        for listener in listeners {
            listener(&failure);
        }
    }

    /// The reason that the directory is offline; `None` while it is in service.
    pub fn failure(&self) -> Option<DirectoryFailure> {
        self.state.lock().failure.clone()
    }

    /// Notes that a write found no room on the disk. That does not take the directory offline: the disk counts as full until
    /// [`DirectoryHealth::measure_disk_space`] finds room.
    pub fn report_full_disk(&self, error: &disk::Error, now: Timestamp) {
        self.update_room(|room| room.on_refused(error, now));
    }

    /// Measures the space of `file_system`, the directory's, and returns the new state. Blocks. If the directory is offline or another
    /// thread measures at the same time, returns the last known state at once: on a disk that hangs, only one thread waits.
    pub fn measure_disk_space(&self, file_system: &dyn FileSystem, now: Timestamp) -> disk::Result<DiskSpace> {
        {
            let mut state = self.state.lock();
            if state.failure.is_some() || state.is_measuring {
                return Ok(state.room.clone());
            }
            state.is_measuring = true;
        }
        let space = file_system.space();
        self.state.lock().is_measuring = false;
        let space = space?;
        self.update_room(|room| room.on_measured(space, now));
        Ok(self.room())
    }

    /// Sets `log.dir.min.free.bytes` for the measurements from now on.
    pub(crate) fn keep_free(&self, bytes: Option<u64>) {
        self.state.lock().room.min_free_bytes = bytes;
    }

    /// The room on the disk, as it was last known.
    pub fn room(&self) -> DiskSpace {
        self.state.lock().room.clone()
    }

    /// Sets the listener that runs whenever the disk is found full and did not count as full before.
    pub fn on_full_disk(&self, listener: FullDiskListener) {
        self.state.lock().full_disk_listener = Some(listener);
    }

    fn update_room(&self, update: impl FnOnce(&mut DiskSpace) -> bool) {
        let mut state = self.state.lock();
        let listener = if update(&mut state.room) { state.full_disk_listener.clone() } else { None };
        drop(state);
        if let Some(listener) = listener {
            listener();
        }
    }

    /// True if `other` is the state of the same directory.
    pub fn is_same(&self, other: &DirectoryHealth) -> bool {
        Arc::ptr_eq(&self.state, &other.state)
    }

    /// Registers `listener` for the moment when the directory goes offline. If it is offline already, the listener runs at once.
    pub fn on_failure(&self, listener: FailureListener) {
        self.state.lock().listeners.push(listener);
        self.notify_listeners();
    }
}

impl fmt::Debug for DirectoryHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DirectoryHealth").field(&self.failure()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use std::path::Path;

    use super::*;
    use crate::disk::sim::{SimDisk, SimOptions};
    use crate::disk::{Disk, Space};

    #[test]
    fn the_first_failure_is_kept_and_every_listener_runs_once() {
        let health = DirectoryHealth::default();
        let failures = Arc::new(Mutex::new(Vec::new()));
        let listen = || {
            let failures = failures.clone();
            health.on_failure(Box::new(move |failure| failures.lock().push(failure.clone())));
        };
        let first = DirectoryFailure::SyncOverdue(Duration::from_secs(30));
        listen();
        health.fail(first.clone());
        health.fail(DirectoryFailure::SyncOverdue(Duration::from_secs(60)));
        listen();
        assert_eq!(health.failure(), Some(first.clone()));
        assert_eq!(*failures.lock(), [first.clone(), first]);
    }

    #[test]
    fn the_listener_runs_once_for_each_time_that_the_disk_is_full() {
        let health = DirectoryHealth::default();
        let count = Arc::new(Mutex::new(0));
        let counter = count.clone();
        health.on_full_disk(Arc::new(move || *counter.lock() += 1));
        let disk = SimDisk::new(SimOptions { capacity: Some(0), ..SimOptions::default() });
        let file_system = disk.file_system(Path::new("/")).unwrap();
        let measure = || health.measure_disk_space(&*file_system, Timestamp(0)).unwrap().full.is_some();
        for expected in 1..3 {
            disk.set_capacity(Some(0));
            assert!(measure() && measure());
            assert_eq!(*count.lock(), expected);
            disk.set_capacity(Some(10 << 20));
            assert!(!measure());
        }
        assert_eq!(health.failure(), None);
    }

    /// Has its room measured once more while it measures.
    #[derive(Debug)]
    struct BusyFileSystem(DirectoryHealth);

    impl FileSystem for BusyFileSystem {
        fn contains(&self, _: disk::FileId) -> bool {
            true
        }

        fn can_sync(&self) -> bool {
            false
        }

        fn sync(&self) -> disk::Result<()> {
            Ok(())
        }

        fn space(&self) -> disk::Result<Space> {
            assert_eq!(self.0.measure_disk_space(self, Timestamp(0))?, self.0.room());
            assert_eq!(self.0.failure(), None);
            Ok(Space { free: 10 << 20, total: 20 << 20 })
        }
    }

    #[test]
    fn one_thread_measures_the_room_of_a_directory_in_service() {
        let health = DirectoryHealth::default();
        let file_system = BusyFileSystem(health.clone());
        let measure = || health.measure_disk_space(&file_system, Timestamp(0)).unwrap();
        let room = measure();
        assert_eq!(room.space.map(|space| space.free), Some(10 << 20));
        assert_eq!(measure(), room);
        health.fail(DirectoryFailure::SyncOverdue(Duration::from_secs(30)));
        assert_eq!(measure(), room);
    }

    #[test]
    fn mark_failed_defers_the_listeners_to_notify_listeners() {
        let health = DirectoryHealth::default();
        let lock = Arc::new(Mutex::new(0));
        health.on_failure(Box::new({
            let lock = lock.clone();
            move |_| *lock.lock() += 1
        }));
        let failure = DirectoryFailure::SyncOverdue(Duration::from_secs(30));
        let guard = lock.lock();
        health.mark_failed(failure.clone());
        assert_eq!(health.failure(), Some(failure));
        drop(guard);
        health.notify_listeners();
        health.notify_listeners();
        assert_eq!(*lock.lock(), 1);
    }
}
