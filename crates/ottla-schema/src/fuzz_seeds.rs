//! Replays the seeds of the fuzz targets, so that every test run covers them without a fuzzer.

use std::path::Path;

use ottla_protocol::registry::Format;

#[expect(unreachable_pub, reason = "the fuzz package exports it")]
#[path = "../../../tests/fuzz/src/schema.rs"]
mod target;

#[test]
#[expect(clippy::disallowed_methods, reason = "the seeds are the test's own input")]
fn every_seed_of_the_fuzz_targets_holds() {
    let seeds = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fuzz/seeds");
    for (name, format) in [("avro", Format::Avro), ("protobuf", Format::Protobuf), ("json_schema", Format::Json)] {
        let mut replayed = 0;
        for entry in std::fs::read_dir(seeds.join(name)).expect("the seeds are checked in") {
            let seed = std::fs::read(entry.expect("the directory is readable").path()).expect("a seed is a file");
            target::check(format, &seed);
            replayed += 1;
        }
        assert!(replayed >= 3, "only {replayed} seeds for {name}");
    }
}
