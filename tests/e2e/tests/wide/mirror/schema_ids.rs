//! A mirrored record is never shown as the schema that has its id in the copy's own registry.

use anyhow::Result;
use testkit::{Broker, HttpClient, Launcher, wait};

use super::operator::Operator;

/// Both registries assign the id 1. The subject is the same, but not the schema.
const CLASH: &str = r#"
    schema() { echo '{"type":"record","name":"R","fields":[{"name":"'$1'","type":"int"}]}'; }
    schema cents | original schema register orders-value - --format avro
    schema meters | copy schema register orders-value - --format avro
    original topic create orders --partitions 1
    echo '{"cents":9}' | original produce orders --encode
    copy mirror create old"#;

/// Both registries assign the id 1 to the same schema.
const TWINS: &str = r#"
    for cluster in original copy; do echo '"int"' | $cluster schema register orders-value - --format avro; done
    original topic create orders --partitions 1
    echo 57 | original produce orders --encode
    copy mirror create old"#;

/// The command fails if it prints a record undecoded.
const CONSUME: &str = "copy consume orders --from beginning --decode --exit || true";

fn start(commands: &str) -> Result<(Broker, Broker, Operator)> {
    let source = Broker::start_default()?;
    let copy = Launcher::default().setting("mirror.source.old.bootstrap.servers", source.bootstrap());
    let copy = copy.setting("console.access", "open").admin()?.start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    operator.run(commands);
    operator.wait_for("old", |mirror| mirror["topics"][0]["partitions"][0]["high_watermark"] == 1);
    Ok((source, copy, operator))
}

#[test]
fn only_records_from_after_the_promotion_are_decoded_with_the_copys_own_schemas() -> Result<()> {
    let (_source, copy, operator) = start(CLASH)?;
    let http = HttpClient::new(copy.admin_address());
    let shown = || {
        let page = http.get("/api/v1/topics/orders/records?decode=true").expect("a response");
        [operator.run(CONSUME), page.body]
    };
    for text in shown() {
        assert!(text.contains("a mirror has copied it") && !text.contains("meters"), "{text}");
    }

    operator.run(r#"copy mirror failover old --yes; echo '{"meters":7}' | copy produce orders --encode"#);
    let texts = wait::until("the new record is decoded", || {
        Some(shown()).filter(|texts| texts.iter().all(|text| text.contains(r#"{"meters":7}"#)))
    });
    assert!(texts.iter().all(|text| !text.contains(r#""meters":9"#)), "{texts:?}");

    operator.run(r#"echo '"long"' | copy schema register later-value - --format avro"#);
    let id = operator.json("copy schema get later-value")["id"].as_i64();
    assert!(id > Some(10_000), "the source may have assigned {id:?}");
    Ok(())
}

#[test]
fn an_import_confirms_the_ids_that_both_registries_share() -> Result<()> {
    let (_source, _copy, operator) = start(TWINS)?;
    assert!(!operator.run(CONSUME).contains("57"));
    operator.run("original schema export schemas.json; copy schema import schemas.json");
    assert!(operator.run(CONSUME).contains("57"));
    Ok(())
}
