//! The `ottla` command.

use std::io::Write as _;
use std::process::ExitCode;

use clap::Parser;

/// jemalloc: it serves a reservation that is never touched (a forged array length, ADR 0002) and gives it back untouched.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// jemalloc's settings. A thread of its own returns freed memory to the system within a second or two, and sleeps while there is none.
/// Without it a thread returns freed memory only when it allocates again, so a node that had many connections would keep their memory.
#[expect(unsafe_code, reason = "jemalloc reads its settings from a symbol of this name")]
// SAFETY: no other symbol of the process has this name, and the string ends with a zero.
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_SETTINGS: Option<&u8> =
    c"background_thread:true,max_background_threads:1,dirty_decay_ms:1000,muzzy_decay_ms:0".to_bytes_with_nul().first();

fn main() -> ExitCode {
    ottla::exit_on_panic(std::panic::take_hook());
    if let Some(code) = ottla::cli::run_kafka_tool(&std::env::args_os().collect::<Vec<_>>()) {
        return code;
    }
    match ottla::cli::run(ottla::cli::Command::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Standard error may be closed, which is no reason to panic.
            let _ = writeln!(std::io::stderr(), "ottla: {error:#}");
            ottla::cli::exit_code(&error)
        }
    }
}
