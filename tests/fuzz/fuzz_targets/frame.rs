#![no_main]

/// The allocator of the real binary, which releases untouched what a forged array length has reserved (ADR 0002).
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

libfuzzer_sys::fuzz_target!(|data: &[u8]| ottla_fuzz::frame::check(data));
