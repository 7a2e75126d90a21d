//! The commands name all that a mirror leaves behind.

use anyhow::Result;
use testkit::{Broker, Launcher};

use super::operator::Operator;

const BEFORE: &str = r#"
    original topic create t1 --partitions 1
    echo one | original produce t1
    echo '"int"' | original schema register theirs-value - --format avro
    echo '"string"' | copy schema register ours-value - --format avro"#;

const CREATE: &str = "copy mirror create old --topic-pattern 't.*' --topic-pattern 'pay*' --group typo --schemas";

/// The source deletes the offset 1 of `t1` before it is copied.
const GAP: &str = r#"
    copy mirror pause old
    printf 'two\nthree\n' | original produce t1
    original topic delete-records t1 --before 2 --yes"#;

#[test]
fn mistyped_options_taken_names_and_gaps_are_never_silent() -> Result<()> {
    let source = Broker::start_default()?;
    let copy = Launcher::default().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    operator.run(BEFORE);
    assert_has(&operator.run(&format!("{CREATE} --dry-run")), &["matches 'pay*'", "matches 'typo'", "ours-value"]);

    operator.run(&format!("{CREATE}; copy topic create t2; original topic create t2"));
    let has = |kind: &'static str| move |mirror: &serde_json::Value| mirror["problems"].to_string().contains(kind);
    operator
        .wait_for("old", |mirror| mirror["lag"] == 0 && has("topic_exists")(mirror) && has("schema_rejected")(mirror));
    operator.run("copy schema delete ours-value --yes; copy schema delete ours-value --permanent --yes");

    operator.run(GAP);
    let verified = operator.attempt("copy mirror verify old").expect_err("records are missing");
    assert_has(&verified, &["t2: not compared: the topic is not mirrored", "deleted the offsets from 1 to before 2"]);

    operator.run("copy mirror resume old");
    operator.wait_for("old", |mirror| has("topic_exists")(mirror) && !has("schema_rejected")(mirror));
    testkit::wait::until("the schema is copied", || operator.attempt("copy schema get theirs-value").ok());
    assert_has(&operator.run("copy mirror failover old --yes"), &["topic t2: the name is taken"]);
    operator.wait_for("old", has("1 topic without a copy here (t2)"));
    Ok(())
}

#[track_caller]
fn assert_has(output: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| output.contains(part)), "{parts:?} in\n{output}");
}
