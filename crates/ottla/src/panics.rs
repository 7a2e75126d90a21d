//! The process's response to a panic.

use std::panic::PanicHookInfo;

/// Exit code after a panic, which is that of Rust's own runtime.
const EXIT_CODE: i32 = 101;

/// Makes every panic call `report` and exit the process. A panic means that an invariant is broken: continuing could lose or invent data,
/// while a restart recovers from what is on disk. Without this only one task or worker would end, and its waiters would hang.
pub fn exit_on_panic(report: impl Fn(&PanicHookInfo<'_>) + Send + Sync + 'static) {
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(EXIT_CODE);
    }));
}
