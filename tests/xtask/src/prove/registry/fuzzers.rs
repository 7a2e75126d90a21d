//! The proofs that run a fuzzer.

use super::{Method, Proof};

pub(super) const PROOFS: &[Proof] = &[
    Proof {
        name: "fuzz-batch-validation",
        shows: "Any input is either accepted as a valid record batch or rejected, within a memory limit. A case is one second of fuzzing.",
        method: Method::Fuzz { target: "batch_validation" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
    Proof {
        name: "fuzz-frame",
        shows: "Any input from a client is either decoded as requests or rejected. A case is one second of fuzzing.",
        method: Method::Fuzz { target: "frame" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
    Proof {
        name: "fuzz-resp",
        shows: "Any input from a Redis client is either split into commands or rejected, in whatever pieces it arrives. A case is one \
                second of fuzzing.",
        method: Method::Fuzz { target: "resp" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
    Proof {
        name: "fuzz-recovery",
        shows: "A log with arbitrarily corrupted files opens without a panic, and either keeps the records before the corruption or \
                reports the loss. A case is one second of fuzzing.",
        method: Method::Fuzz { target: "recovery" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
    Proof {
        name: "fuzz-avro",
        shows: "Any input is either accepted or rejected as an Avro schema and as a record of it, and each text that the registry \
                returns is accepted again. A case is one second of fuzzing.",
        method: Method::Fuzz { target: "avro" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
    Proof {
        name: "fuzz-protobuf",
        shows: "Any input is either accepted or rejected as a Protobuf schema and as a record of it, and each text that the registry \
                returns is accepted again. A case is one second of fuzzing.",
        method: Method::Fuzz { target: "protobuf" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
    Proof {
        name: "fuzz-json-schema",
        shows: "Any input is either accepted or rejected as a JSON Schema and as a record of it, and each text that the registry \
                returns is accepted again. A case is one second of fuzzing.",
        method: Method::Fuzz { target: "json_schema" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
];
