//! The serializers of three languages register and evolve schemas, and read each other's records.

use std::net::SocketAddr;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use testkit::certificates::Authority;
use testkit::{Broker, ClientProgram, Launcher, OttlaCli, RunningSerializers, Serializers, free_port};

use super::schemas::{FORMATS, Version, user};
use crate::security::sasl::support::PASSWORD;

const HEADER: &str = "__value_schema_id";

#[test]
fn serializers_share_every_format() -> Result<()> {
    let mut clients = Clients { programs: start_programs()?, registry: Value::Null };
    for format in FORMATS {
        let broker = Launcher::default().registry()?.start()?;
        clients.registry = json!({"url": format!("http://{}", broker.registry_address())});
        // The first to register a schema decides which text is stored, so each client is the first once.
        for _ in Serializers::ALL {
            clients.evolve(&broker, format)?;
            clients.programs.rotate_left(1);
        }
    }
    Ok(())
}

#[test]
fn serializers_log_in_over_tls() -> Result<()> {
    let programs = start_programs()?;
    let authority = Authority::new();
    let [open, tls] = [free_port()?, free_port()?].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let launcher = Launcher::default()
        .listen_at(open)
        .setting("listeners", format!("PLAINTEXT://{open},SASL_SSL://{tls}"))
        .setting("ssl.keystore.type", "PEM")
        .setting("ssl.keystore.location", authority.issue("node").keystore.display())
        .setting("sasl.enabled.mechanisms", "SCRAM-SHA-256")
        .setting("sasl.scram.initial.users", format!("SCRAM-SHA-256=[name=alice,password={PASSWORD}]"));
    let broker = launcher.registry()?.start()?;
    let url = format!("https://{}", broker.registry_address());
    let registry = json!({"url": url, "authority": authority.path(), "user": "alice", "password": PASSWORD});
    let mut clients = Clients { programs, registry };
    FORMATS.into_iter().try_for_each(|format| clients.evolve(&broker, format))?;

    clients.registry["password"] = "wrong".into();
    let request = clients.write_request("denied", "AVRO", Version::First)?;
    for program in &mut clients.programs {
        let response = program.ask(&request)?;
        assert_eq!(response["status"], 401, "{:?}: {response}", program.client);
    }
    Ok(())
}

/// The running programs, and the registry that they use.
struct Clients {
    programs: Vec<RunningSerializers>,
    registry: Value,
}

fn start_programs() -> Result<Vec<RunningSerializers>> {
    Serializers::ALL.into_iter().try_for_each(Serializers::install)?;
    Serializers::ALL.into_iter().map(Serializers::start).collect()
}

impl Clients {
    /// Each client writes the first version with a prefix and the second with a header, fails to register a third, and
    /// reads all records.
    fn evolve(&mut self, broker: &Broker, format: &str) -> Result<()> {
        let topic = format!("{format}_{:?}", self.programs[0].client);
        let first = self.write_request(&topic, format, Version::First)?;
        let second = self.write_request(&topic, format, Version::Compatible)?;
        let mut written = self.ask_all(&first)?;
        written.extend(self.ask_all(&second)?);
        assert!(written.iter().all(|record| record["value"].is_string()), "{topic}: {written:?}");

        let incompatible = self.write_request(&topic, format, Version::Incompatible)?;
        for response in self.ask_all(&incompatible)? {
            assert_eq!(response["status"], 409, "{topic}: {response}");
            assert!(response["message"].to_string().contains(".plan"), "{topic}: {response}");
        }
        // All clients have found the same two versions.
        let versions = self.ask_go(&json!({"command": "versions", "registry": self.registry, "topic": topic}))?;
        assert_eq!(versions["versions"], json!([1, 2]), "{topic}");

        let expected = [&first, &second].map(|request| vec![&request["record"]; self.programs.len()]).concat();
        for (stored, expected) in through_topic(broker, &topic, &written)?.iter().zip(&expected) {
            let mut request = second.clone();
            request["command"] = "read".into();
            request["value"] = stored["value"].clone();
            request["header"] = stored["headers"][0][1].clone();
            for response in self.ask_all(&request)? {
                assert_eq!(response, json!({"record": expected}), "{topic}");
            }
        }
        Ok(())
    }

    fn write_request(&mut self, topic: &str, format: &str, version: Version) -> Result<Value> {
        let mut request = user(format, topic, version);
        if format == "PROTOBUF" {
            request["command"] = "compile".into();
            request["descriptors"] = self.ask_go(&request)?["descriptors"].take();
        }
        request["command"] = "write".into();
        request["registry"] = self.registry.clone();
        request["topic"] = topic.into();
        request["inHeader"] = (version == Version::Compatible).into();
        Ok(request)
    }

    fn ask_all(&mut self, request: &Value) -> Result<Vec<Value>> {
        self.programs.iter_mut().map(|program| program.ask(request)).collect()
    }

    fn ask_go(&mut self, request: &Value) -> Result<Value> {
        self.programs.iter_mut().find(|program| program.client == Serializers::Go).context("it runs")?.ask(request)
    }
}

/// Produces the records to a new topic whose broker checks them against their schemas, and consumes them.
fn through_topic(broker: &Broker, topic: &str, written: &[Value]) -> Result<Vec<Value>> {
    let bootstrap = broker.bootstrap();
    let create = ["topic", "create", topic, "--config", "confluent.value.schema.validation=true"];
    OttlaCli::new(&bootstrap).run(&create, b"")?;
    let line = |record: &Value| {
        let headers = Vec::from_iter(record["header"].as_str().map(|header| [HEADER, header]));
        format!("{}\n", json!({"value": record["value"], "headers": headers, "timestamp": 1_700_000_000_000_i64}))
    };
    let lines: String = written.iter().map(line).collect();
    ClientProgram::FranzGo.run(&["produce", &bootstrap, &format!("{topic}=none")], lines.as_bytes())?;
    let consumed = ClientProgram::FranzGo.run(&["consume", &bootstrap, &format!("{topic}={}", written.len())], b"")?;
    let records = consumed.lines().map(str::parse).collect::<Result<Vec<Value>, _>>()?;
    assert_eq!(records.len(), written.len());
    Ok(records)
}
