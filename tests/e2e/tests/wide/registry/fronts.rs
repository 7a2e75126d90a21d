//! Values mean the same on the command line, in the API, in the REST proxy and in the console.

use anyhow::Result;
use serde_json::json;
use testkit::{Broker, HttpClient, Launcher, OttlaCli, Serializers, binary, proof};

fn start(settings: &[&str]) -> Result<Broker> {
    Launcher::default().setting("console.access", "open").settings(settings.iter().copied()).admin()?.start()
}

/// `tests/clients/confluent-serializers/fronts.py` has the values and the comparison.
#[test]
fn each_pair_of_fronts_keeps_the_values_of_fastavro_and_protobuf() -> Result<()> {
    let mut program = Serializers::Python.start()?;
    let broker = start(&[])?;
    let url = format!("http://{}", broker.admin_address());

    for seed in proof::cases(2) {
        let request =
            json!({"command": "fronts", "binary": binary(), "bootstrap": broker.bootstrap(), "url": url, "seed": seed});
        // Three formats, nine pairs, and twelve records.
        assert_eq!(program.ask(&request)?["compared"], 3 * 9 * 12);
    }
    Ok(())
}

#[test]
fn a_search_compares_values_and_a_setting_chooses_the_reading_of_decimals() -> Result<()> {
    let broker = start(&["console.rest.proxy.decimal.strings=bytes"])?;
    let (cli, http) = (OttlaCli::new(broker.bootstrap()), HttpClient::new(broker.admin_address()));
    let finds = |topic: &str, path: &str| -> Result<bool> {
        let path = path.replace(' ', "").replace('"', "%22").replace('>', "%3E");
        let found = http.get(&format!("/api/v1/topics/{topic}/search?match=json_path&decode=true&q={path}"))?.json()?;
        Ok(!found["records"][0].is_null())
    };

    let bill = r#"syntax = "proto3"; message Bill { int64 cents = 1; bool sent = 2; string code = 3; }"#;
    cli.run(&["schema", "register", "bills-value", "-", "--format", "protobuf"], bill.as_bytes())?;
    cli.run(&["produce", "bills", "--encode"], br#"{"cents": 1230, "code": "7"}"#)?;
    cli.run(&["produce", "entries", "--header", "ottla-format=json"], br#"{"amount":"12.5"}"#)?;
    cli.run(&["produce", "plain"], br#"{"amount":"12.5"}"#)?;

    let price = json!({"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}).to_string();
    let proxy = http.header("Content-Type", "application/vnd.kafka.avro.v2+json");
    proxy
        .call("POST", "/topics/prices", json!({"value_schema": price, "records": [{"value": "1"}]}).to_string())?
        .json()?;

    for (topic, path, expected) in [
        ("bills", "cents > 200", true),
        ("bills", r#"cents == "1230""#, true),
        ("bills", "sent == false", true),
        ("bills", "sent", false),
        ("bills", "code == 7", false),
        ("entries", "amount > 9", true),
        ("plain", "amount > 9", false),
        ("prices", "$ == 0.49", true),
    ] {
        assert_eq!(finds(topic, path)?, expected, "{path} in {topic}");
    }
    Ok(())
}
