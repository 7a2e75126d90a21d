//! [`Clock`]: the time of the machine that the nodes run on. A preloaded library shifts it for them.
#![expect(clippy::disallowed_methods, reason = "controls the clock of the processes under test")]

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use ottla_base::Timestamp;
use testkit::Launcher;

/// An hour in seconds.
pub(super) const HOUR: i64 = 3600;

/// The shifts are the target of the link `SHIFTS`, which is read with one call and replaced atomically.
const LIBRARY: &str = r#"
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    int is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    char shifts[64] = {0}, *rest;
    if (result == 0 && (is_wall || clock == CLOCK_BOOTTIME) && readlink(SHIFTS, shifts, sizeof shifts - 1) > 0) {
        long slept = strtol(shifts, &rest, 10);
        time->tv_sec += slept + (is_wall ? strtol(rest, NULL, 10) : 0);
    }
    return result;
}
"#;

/// A clock that runs like the real one, and can jump.
pub(super) struct Clock {
    directory: PathBuf,
    slept_seconds: i64,
    stepped_seconds: i64,
}

impl Clock {
    /// Compiles the library into `directory`.
    pub(super) fn new(directory: &Path) -> Result<Clock> {
        fs::write(directory.join("clock.c"), LIBRARY)?;
        let mut compile = Command::new("cc");
        compile.args(["-shared", "-fPIC", "-o", "clock.so", "clock.c"]).current_dir(directory);
        compile.arg(format!("-DSHIFTS=\"{}\"", directory.join("shifts").display()));
        ensure!(compile.status().context("run cc")?.success(), "the clock's library does not compile");

        Ok(Clock { directory: directory.to_owned(), slept_seconds: 0, stepped_seconds: 0 })
    }

    /// Gives this clock to the node of `launcher`.
    pub(super) fn install(&self, launcher: Launcher) -> Launcher {
        launcher.variable("LD_PRELOAD", &self.directory.join("clock.so").to_string_lossy())
    }

    /// The wall time that the nodes see.
    pub(super) fn now(&self) -> Timestamp {
        let real = SystemTime::now().duration_since(UNIX_EPOCH).expect("the real time is after 1970");
        let shift_ms = (self.slept_seconds + self.stepped_seconds) * 1000;
        Timestamp(real.as_millis() as i64 + shift_ms)
    }

    /// Lets time pass as while Linux is suspended: for the wall time and the boot time, but not for the monotonic time.
    pub(super) fn sleep(&mut self, seconds: i64) -> Result<()> {
        self.slept_seconds += seconds;
        self.publish()
    }

    /// Shifts only the wall time, as NTP does.
    pub(super) fn step(&mut self, seconds: i64) -> Result<()> {
        self.stepped_seconds += seconds;
        self.publish()
    }

    fn publish(&self) -> Result<()> {
        let next = self.directory.join("shifts.next");
        symlink(format!("{} {}", self.slept_seconds, self.stepped_seconds), &next)?;
        Ok(fs::rename(next, self.directory.join("shifts"))?)
    }
}
