//! The shapes of tables, the contents of rows, and the deletion of old ones.

use anyhow::Result;
use testkit::{OttlaCli, ProcessUsage};

use super::postgres::Postgres;
use super::records::{self, Record};
use super::relay::{Relay, node};

fn text(bytes: &Option<Vec<u8>>) -> Option<&str> {
    bytes.as_deref().map(|bytes| str::from_utf8(bytes).expect("it is text"))
}

#[test]
fn the_simplest_table_needs_only_a_primary_key_and_a_row_that_commits_late_is_not_lost() -> Result<()> {
    let (postgres, broker) = (Postgres::start_default()?, node().start()?);
    let (url, bootstrap) = (postgres.url(), broker.bootstrap());
    assert!(Relay::start(&url, &bootstrap, &[])?.end(1)?.contains("`ottla outbox init`"));
    postgres.sql("CREATE TABLE outbox (event_type text, payload json, published boolean)")?;
    let advice = Relay::start(&url, &bootstrap, &[])?.end(1)?;
    assert!(advice.contains("It has no primary key"), "{advice}");
    assert_eq!(postgres.follow(&advice)?, 1);

    let relay = Relay::start(&url, &bootstrap, &[])?;
    let insert =
        r#"INSERT INTO outbox (event_type, payload, published) VALUES ('user.created', '{"user_id":  42}', false)"#;
    postgres.sql(&format!("BEGIN; {insert}; PREPARE TRANSACTION 'slow'"))?;
    postgres.sql(&format!("BEGIN; {insert}; ROLLBACK"))?;
    postgres.sql(&format!("{insert}; {}", insert.replace("false", "NULL")))?;
    postgres.wait_until_published();
    postgres.sql("COMMIT PREPARED 'slow'")?;
    postgres.wait_until_published();

    let records = records::all(&bootstrap, "user.created")?;
    assert_eq!(Vec::from_iter(records.iter().map(Record::id)), ["3", "4", "1"]);
    assert_eq!((text(&records[0].key), text(&records[0].value)), (None, Some(r#"{"user_id":  42}"#)));
    let remedy = relay.wait_for("remedy=");
    relay.stop()?;
    postgres.sql(&remedy)?;
    let relay = Relay::start(&url, &bootstrap, &[])?;
    relay.wait_for("publishing the table");
    assert!(!relay.stop()?.contains("WARN"), "the index was {remedy}");
    Ok(())
}

#[test]
fn debeziums_table_gets_an_order_and_its_keys_go_where_java_sends_them() -> Result<()> {
    let (postgres, broker) = (Postgres::start_default()?, node().setting("num.partitions", 7).start()?);
    let (url, bootstrap) = (postgres.url(), broker.bootstrap());
    let create = "CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype varchar(255) NOT NULL,
        aggregateid varchar(255) NOT NULL, type varchar(255) NOT NULL, payload jsonb)";
    let insert = |aggregate: &str| {
        postgres.sql(&format!(
            "INSERT INTO outbox (id, aggregatetype, aggregateid, type, payload)
            SELECT gen_random_uuid(), '{aggregate}', key, 'Changed', to_jsonb(n)
            FROM generate_series(1, 50) n, unnest('{{abc,foobar}}'::text[]) key ORDER BY n"
        ))
    };
    postgres.sql(create)?;
    insert("customer")?;
    let unchanged = Relay::start(&url, &bootstrap, &["--delete-after", "0", "--order-column", "id"])?;
    postgres.wait_for("SELECT count(*) FROM outbox", "0");
    unchanged.stop()?;
    assert_eq!(records::all(&bootstrap, "outbox.event.customer")?.len(), 100);

    let advice = Relay::start(&url, &bootstrap, &[])?.end(1)?;
    assert_eq!(postgres.follow(&advice)?, 4, "{advice}");
    insert("order")?;
    // An update moves a row within the table, so the order of its pages is not the right one.
    postgres.sql("UPDATE outbox SET type = type WHERE seq % 3 = 0")?;
    // Debezium's applications delete each row at once.
    postgres.sql(
        "BEGIN; INSERT INTO outbox (id, aggregatetype, aggregateid, type) VALUES (gen_random_uuid(), 'gone', 'k', 'Changed');
        DELETE FROM outbox WHERE aggregatetype = 'gone'; COMMIT",
    )?;
    let _relay = Relay::start(&url, &bootstrap, &[])?;
    postgres.wait_until_published();
    assert_eq!(records::all(&bootstrap, "outbox.event.gone")?.len(), 1);
    postgres.sql("DELETE FROM outbox WHERE aggregatetype = 'gone'")?;
    assert_eq!(postgres.sql("SELECT count(*) FROM outbox")?, "100", "a later transaction does delete it");

    let records = records::all(&bootstrap, "outbox.event.order")?;
    // The hashes are from Kafka's own tests.
    for (key, hash) in [("abc", 479_470_107), ("foobar", -790_332_482)] {
        let of_key = || records.iter().filter(|record| text(&record.key) == Some(key));
        assert!(of_key().all(|record| record.partition == (hash & i32::MAX) % 7));
        let lines = of_key().map(|it| format!("{}|{}", it.id(), text(&it.value).unwrap_or_default()));
        let rows =
            postgres.sql(&format!("SELECT id, payload FROM outbox WHERE aggregateid = '{key}' ORDER BY payload"))?;
        assert_eq!(Vec::from_iter(lines).join("\n"), rows);
    }
    assert_eq!(records[0].headers["type"].as_deref(), Some("Changed"));
    Ok(())
}

#[test]
fn names_may_be_odd_and_values_binary_or_null() -> Result<()> {
    let (postgres, broker) = (Postgres::start_default()?, node().start()?);
    let (url, bootstrap, table) = (postgres.url(), broker.bootstrap(), r#""Odd.Schema"."a"";b""#);
    postgres.sql(&format!(
        r#"CREATE SCHEMA "Odd.Schema"; CREATE DOMAIN "Odd.Schema"."raw bytes" AS bytea;
        CREATE TABLE {table} ("select" serial, "Day" date DEFAULT '2030-01-31', "to pic" text, "k'ey" bytea,
            "bo""dy" "Odd.Schema"."raw bytes", "trace ü" int, "$1" timestamp, PRIMARY KEY ("select", "Day")) PARTITION BY HASH ("Day");
        CREATE TABLE part PARTITION OF {table} FOR VALUES WITH (MODULUS 1, REMAINDER 0)"#
    ))?;
    let columns = [
        ["--table", table],
        ["--topic-prefix", "shop."],
        ["--topic-column", "to pic"],
        ["--key-column", "k'ey"],
        ["--payload-column", "bo\"dy"],
        ["--header-column", "trace ü"],
        ["--published-column", "$1"],
    ];
    for further in [&[][..], &["--tombstones"]] {
        postgres.sql(&format!(
            r#"INSERT INTO {table} ("to pic", "k'ey", "bo""dy", "trace ü") VALUES ('t', '\xff', '\x00ff5c', 7), ('t', NULL, NULL, NULL)"#
        ))?;
        let relay = Relay::start(&url, &bootstrap, &[columns.as_flattened(), further].concat())?;
        postgres.wait_for(&format!(r#"SELECT count(*) FROM {table} WHERE "$1" IS NULL"#), "0");
        relay.stop()?;
    }

    let records = records::all(&bootstrap, "shop.t")?;
    let [binary, empty, _, tombstone] = &records[..] else { panic!("{records:?}") };
    assert_eq!((binary.key.as_deref(), binary.value.as_deref()), (Some(&b"\xff"[..]), Some(&b"\0\xff\\"[..])));
    assert_eq!((binary.id(), binary.headers["trace ü"].as_deref()), ("1,2030-01-31", Some("7")));
    assert_eq!((text(&empty.key), text(&empty.value), empty.headers["trace ü"].as_deref()), (None, Some(""), None));
    assert_eq!(tombstone.value, None);

    postgres.sql(&OttlaCli::offline().run(&["outbox", "init", "--table", r#""Odd.Schema".x"; --"#], b"")?)?;
    postgres.sql(r#"ALTER TABLE "Odd.Schema"."x""; --" ALTER id SET CACHE 20"#)?;
    let options = ["--table", r#""Odd.Schema".x"; --"#];
    let advice = Relay::start(&url, &bootstrap, &options)?.end(1)?;
    assert!(advice.contains("CACHE 1") && postgres.follow(&advice)? == 1, "{advice}");
    Relay::start(&url, &bootstrap, &options)?.wait_for("publishing the table");
    Ok(())
}

#[test]
fn only_old_published_rows_are_deleted_and_large_rows_take_little_memory() -> Result<()> {
    let (postgres, broker) = (Postgres::with_outbox()?, node().start()?);
    let (url, bootstrap) = (postgres.url(), broker.bootstrap());
    postgres.sql(
        "ALTER TABLE outbox ALTER payload TYPE text, ALTER event_type DROP NOT NULL, ADD error text;
        INSERT INTO outbox (event_type, payload, published, created_at)
        SELECT 't', '', true, now() - interval '2 days' FROM generate_series(1, 6000);
        INSERT INTO outbox (event_type, payload, created_at) VALUES (NULL, 'set aside', '-infinity');
        INSERT INTO outbox (event_type, payload) SELECT 't', 'young' FROM generate_series(1, 700)",
    )?;
    let relay = Relay::start(&url, &bootstrap, &["--delete-after", "1d", "--set-aside", "error"])?;
    let summary = "SELECT payload, published, count(*) FROM outbox GROUP BY 1, 2 ORDER BY 1";
    postgres.wait_for(summary, "set aside|f|1\nyoung|t|700");
    relay.wait_for_metric("deleted_rows_total", |rows| rows == 6000.0);

    // By now the relay asks for thousands of rows at a time.
    let before = ProcessUsage::of(relay.pid())?.peak_bytes;
    postgres
        .sql("INSERT INTO outbox (event_type, payload) SELECT 't', repeat('x', 900000) FROM generate_series(1, 160)")?;
    postgres.wait_for("SELECT count(*) FROM outbox WHERE published", "860");
    let growth = ProcessUsage::of(relay.pid())?.peak_bytes - before;
    assert!(growth < 80 << 20, "144 MB of rows took {growth} bytes");
    relay.stop()?;

    let _relay = Relay::start(&url, &bootstrap, &["--delete-after", "0", "--set-aside", "error"])?;
    postgres.wait_for(summary, "set aside|f|1");
    Ok(())
}

#[test]
fn a_table_whose_new_rows_would_not_be_published_is_rejected_and_keeps_its_rows() -> Result<()> {
    let (postgres, broker) = (Postgres::start_default()?, node().start()?);
    let (url, bootstrap) = (postgres.url(), broker.bootstrap());
    let options = ["--delete-after", "0", "--set-aside", "error"];
    let create = |columns: &str| {
        postgres.sql(&format!(
            "DROP TABLE IF EXISTS outbox; CREATE TABLE outbox (id serial PRIMARY KEY, topic text, payload text, {columns})"
        ))
    };
    postgres.sql("CREATE DOMAIN moment AS timestamptz DEFAULT now()")?;
    for (columns, defect) in [
        ("error text DEFAULT '', published bool", "have no default"),
        ("error text, published bool DEFAULT true", "cannot mark"),
        ("error text, published bool GENERATED ALWAYS AS (id > 0) STORED", "cannot mark"),
        ("error text, published_at timestamptz NOT NULL", "cannot mark"),
        ("error text, published_at moment", "cannot mark"),
    ] {
        create(columns)?;
        let log = Relay::start(&url, &bootstrap, &options)?.end(1)?;
        assert!(log.contains(defect), "{columns}: {log}");
    }
    create("error varchar(999) DEFAULT NULL, published_at timestamptz DEFAULT now()")?;
    postgres.sql("INSERT INTO outbox (topic) VALUES ('t'), ('t')")?;
    assert_eq!(postgres.follow(&Relay::start(&url, &bootstrap, &options)?.end(1)?)?, 1);
    let _relay = Relay::start(&url, &bootstrap, &options)?;
    postgres.wait_for("SELECT count(*) FROM outbox", "0");
    assert_eq!(records::all(&bootstrap, "t")?.len(), 2);
    Ok(())
}
