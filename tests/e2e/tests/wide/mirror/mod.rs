//! Mirrors from one node of Ottla, which demands TLS and a password, to another. `migration.rs` has Apache Kafka as the source.

mod changes;
mod cleanup;
pub(crate) mod history;
mod logs;
mod losses;
mod marker;
mod omissions;
pub(crate) mod operator;
mod rights;
mod schema_ids;
mod state;

use anyhow::Result;
use e2e::{eager_launcher, produce};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use serde_json::{Value, json};
use testkit::certificates::Authority;
use testkit::{Broker, ClientProgram, HttpClient, Launcher, StreamEntry, free_port};

use self::operator::{Operator, failover_command, section};
use crate::security::sasl::support::{PASSWORD, jaas};

const PROGRAMS: [ClientProgram; 1] = [ClientProgram::Rdkafka];

const WRONG_PASSWORD: &str = "battery-staple";

/// The settings of both nodes. The test's own clients are anonymous.
const SETTINGS: [&str; 5] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS;User:admin",
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
];

/// A queue with one finished job and two unfinished ones, a schema, and an ACL.
const STATE: &str = r#"
    original queue create mail
    original queue add mail finished
    ottla queue work mail --max-jobs 1 --bootstrap-server "$KAFKA" -- true
    original queue add mail second third
    echo '"int"' | original schema register other-value - --format avro
    echo '"string"' | original schema register users-value - --format avro
    original acl add --user guest --operation all --topic payments --deny"#;

/// A source, the node that mirrors it, and their operator.
struct Sites {
    source: Broker,
    copy: Broker,
    operator: Operator,
}

#[test]
fn a_secured_source_is_mirrored_promoted_and_failed_over() -> Result<()> {
    let authority = Authority::new();
    let mut sites = Sites::start(&authority)?;
    let (source, copy) = (&sites.source.bootstrap(), &sites.copy.bootstrap());
    history::write(source, &PROGRAMS);
    sites.operator.run(STATE);
    let entries = sites.write_stream()?;

    sites.create_mirror();
    history::assert_same_batches(source, copy);
    sites.assert_read_only()?;
    sites.assert_observable()?;
    sites.operator.run(section::<2>("Cut over")[0]);

    history::assert_same_records(source, copy);
    history::assert_groups_resume(copy, &PROGRAMS);
    history::assert_new_producers_lose_nothing(copy);
    sites.assert_stream_continues(&entries)?;
    sites.assert_unfinished_jobs_run();
    sites.assert_acls_and_schemas_are_copied();

    sites.fail_over()?;
    sites.assert_no_secret_is_shown();
    Ok(())
}

impl Sites {
    fn start(authority: &Authority) -> Result<Sites> {
        let open = format!("127.0.0.1:{}", free_port()?);
        let secured = format!("127.0.0.1:{}", free_port()?);
        let users = jaas("PLAIN", &format!("user_admin={PASSWORD:?} user_mirror={PASSWORD:?}"));
        let source = eager_launcher()
            .name("the source")
            .settings(SETTINGS)
            .listen_at(open.parse()?)
            .setting("listeners", format!("PLAINTEXT://{open},SASL_SSL://{secured}"))
            .setting("ssl.keystore.type", "PEM")
            .setting("ssl.keystore.location", authority.issue("node").keystore.display())
            .setting("sasl.enabled.mechanisms", "PLAIN")
            .setting("listener.name.sasl_ssl.plain.sasl.jaas.config", users)
            .redis()?
            .start()?;
        let copy = Launcher::default()
            .name("the copy")
            .settings(SETTINGS)
            .setting("first.producer.id", 0)
            .settings(source_settings("kafka", &secured, authority, PASSWORD))
            .settings(source_settings("wrong", &secured, authority, WRONG_PASSWORD))
            .setting("console.access", "open")
            .admin()?
            .redis()?
            .start()?;
        let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
        operator.run(section::<1>("Define the source")[0]);
        Ok(Sites { source, copy, operator })
    }

    fn http(&self) -> HttpClient {
        HttpClient::new(self.copy.admin_address())
    }

    /// Adds entries with chosen IDs and with a generated one, and returns them.
    fn write_stream(&self) -> Result<Vec<StreamEntry>> {
        let mut redis = self.source.redis_client()?;
        redis.run(&format!("AUTH admin {PASSWORD}"))?;
        for id in ["5-1", "7-3", "*"] {
            redis.run(&format!("XADD sensor {id} degrees 20"))?;
        }
        redis.run("XRANGE sensor - +")?.entries()
    }

    fn create_mirror(&self) {
        let operator = &self.operator;
        let rejection = operator.attempt("copy mirror create wrong").expect_err("the password is wrong");
        assert!(rejection.to_lowercase().contains("authentication"), "{rejection}");

        let create = "copy mirror create kafka --exclude-topic events --acls --schemas";
        let plan = operator.run(&format!("{create} --dry-run"));
        assert!(["codecs", "sensor", "mail"].iter().all(|topic| plan.contains(topic)), "{plan}");
        assert_eq!(operator.json("copy mirror list"), json!([]));
        assert!(!operator.run("copy topic list").contains("codecs"));

        operator.run(create);
        let described = operator.wait_for("kafka", |mirror| mirror["lag"] == 0);
        assert_eq!((&described["state"], &described["problems"]), (&json!("mirroring"), &json!([])));
    }

    fn assert_read_only(&self) -> Result<()> {
        let deliveries = produce(&self.copy.bootstrap(), "payments", 0, &[], &[history::record("rejected")]);
        assert_eq!(deliveries, [Err(KafkaError::MessageProduction(RDKafkaErrorCode::PolicyViolation))]);
        let rejection = self.copy.redis_client()?.rejection("XADD sensor * degrees 0")?;
        assert!(rejection.contains("mirror"), "{rejection}");
        let page = self.http().call("POST", "/api/v1/topics/payments/records", "rejected")?;
        assert!((400..500).contains(&page.status) && page.body.contains("mirror"), "{page:?}");
        Ok(())
    }

    fn assert_observable(&self) -> Result<()> {
        let described = self.operator.run("copy mirror describe kafka --partitions");
        assert!(described.contains("mirroring") && described.contains("trimmed"), "{described}");
        let metrics = self.http().get("/metrics")?.body;
        let is_lag = |line: &&str| line.starts_with("ottla_mirror_lag_records{") && line.contains("\"kafka\"");
        assert!(metrics.lines().find(is_lag).is_some_and(|line| line.ends_with(" 0")), "{metrics}");
        let api = self.http().get("/api/v1/mirrors/kafka")?.json()?.to_string();
        assert!(!metrics.contains(PASSWORD) && !api.contains(PASSWORD));
        Ok(())
    }

    fn assert_stream_continues(&self, entries: &[StreamEntry]) -> Result<()> {
        let mut redis = self.copy.redis_client()?;
        assert_eq!(redis.run("XRANGE sensor - +")?.entries()?, entries);
        let added = redis.run("XADD sensor * degrees 21")?.id()?;
        assert!(entries.iter().all(|entry| entry.id < added), "{added:?} after {entries:?}");
        Ok(())
    }

    fn assert_unfinished_jobs_run(&self) {
        let work = r#"ottla queue work mail --exit --bootstrap-server "$OTTLA" -- sh -c 'echo $(cat) >> jobs'"#;
        self.operator.run(work);
        assert_eq!(self.operator.run("sort jobs"), "second\nthird\n");
    }

    fn assert_acls_and_schemas_are_copied(&self) {
        assert!(self.operator.assert_acls_are_copied().contains("guest"));
        let schema = |cluster| self.operator.json(&format!("{cluster} schema get users-value"));
        assert_eq!(schema("copy"), schema("original"));
        // The promotion has ended the registry's IMPORT mode.
        self.operator.run(r#"echo '"long"' | copy schema register new-value - --format avro"#);
    }

    /// Kills the source of a second mirror while a transaction is open.
    fn fail_over(&mut self) -> Result<()> {
        let (operator, copy) = (&self.operator, &self.copy.bootstrap());
        operator.run("original topic create events --partitions 1; echo before | original produce events");
        let producer = history::transactional_producer(&self.source.bootstrap());
        history::begin_with(&producer, "events", "open");
        operator.run("copy mirror create main --source kafka --topic events --keep 7d");
        operator.wait_for("main", |mirror| first_partition(mirror)["high_watermark"] == 2);

        self.source.kill()?;
        operator.wait_for("main", |mirror| mirror.to_string().contains("source_unreachable"));
        let report = operator.run(failover_command());
        assert!(report.contains("abort"), "{report}");
        let described = operator.wait_for("main", |mirror| mirror["state"] == "promoted");
        assert_eq!(first_partition(&described)["mirrored_end"], 2);

        operator.run("echo after | copy produce events");
        assert_eq!(logs::values(copy, "events", "read_committed"), ["before", "after"]);
        assert_eq!(logs::values(copy, "events", "read_uncommitted"), ["before", "open", "after"]);
        Ok(())
    }

    fn assert_no_secret_is_shown(&self) {
        self.operator.run("copy config describe --broker 1; copy mirror list");
        for text in [self.operator.transcript(), self.copy.stderr(), self.source.stderr()] {
            assert!(!text.contains(PASSWORD) && !text.contains(WRONG_PASSWORD), "{text}");
        }
    }
}

/// The settings that define the source `name`.
fn source_settings(name: &str, address: &str, authority: &Authority, password: &str) -> Vec<String> {
    let login = [
        format!("bootstrap.servers={address}"),
        "security.protocol=SASL_SSL".to_owned(),
        "sasl.mechanism=PLAIN".to_owned(),
        format!("sasl.jaas.config={}", jaas("PLAIN", &format!("username=mirror password={password:?}"))),
    ];
    login.into_iter().chain(authority.trust_settings()).map(|line| format!("mirror.source.{name}.{line}")).collect()
}

fn first_partition(mirror: &Value) -> &Value {
    &mirror["topics"][0]["partitions"][0]
}
