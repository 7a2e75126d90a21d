//! The tests that client libraries ship in their packages, run unchanged. All tests must pass that pass on one node of Apache Kafka and
//! need only what Ottla supports; `tests/suites/expected` lists the others with reasons.

use testkit::{ClientSuite, proof, wait};

/// Runs `suite`. Asserts that exactly the listed tests do not pass, and that `passing` tests do. The number reveals tests that disappear,
/// and has to change whenever the list grows.
fn assert_all_but_the_listed_pass(suite: ClientSuite, passing: usize) {
    let _ports = crate::default_ports();
    let mut broker = suite.start_broker().expect("the broker starts");
    let started = wait::now();
    let outcomes = suite.run(&broker.bootstrap()).expect("the suite runs");
    println!("{} took {:?}; its words are in {}", suite.name(), started.elapsed(), suite.log_path().display());
    proof::report(&format!("{} passed", suite.name()), outcomes.passed() as u128);
    proof::report(&format!("{} listed", suite.name()), outcomes.not_passed() as u128);
    if let Err(error) = outcomes.check_against_list(suite) {
        panic!("{error:#}");
    }
    assert_eq!(outcomes.passed(), passing, "tests that pass");
    broker.stop().expect("it stops as it should");
}

#[test]
fn kafka_python() {
    assert_all_but_the_listed_pass(ClientSuite::KafkaPython, 66);
}

// CI has no time for these, since each builds librdkafka first.

#[test]
#[ignore = "builds librdkafka: `cargo xtask soak suites` runs it"]
fn rdkafka() {
    assert_all_but_the_listed_pass(ClientSuite::Rdkafka, 49);
}

#[test]
#[ignore = "builds librdkafka: `cargo xtask soak suites` runs it"]
fn rskafka() {
    assert_all_but_the_listed_pass(ClientSuite::Rskafka, 58);
}

#[test]
#[ignore = "builds librdkafka: `cargo xtask soak suites` runs it"]
fn node_rdkafka() {
    assert_all_but_the_listed_pass(ClientSuite::NodeRdkafka, 43);
}
