//! Our Avro against Apache Avro's Java library, on generated pairs of schemas.

#[path = "../../../../../crates/ottla-schema/src/avro/generator.rs"]
mod generator;

use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use ottla_protocol::registry::{Format, SchemaId};
use ottla_schema::wire::{self, Framed};
use ottla_schema::{Allowance, Schema};
use testkit::{KafkaTools, proof};

/// Two versions of a schema. A pair of equal ones would show little, so the second is the first variant that differs.
struct Pair {
    seed: u64,
    reader: Schema,
    writer: Schema,
}

impl Pair {
    fn new(seed: u64) -> Result<Pair> {
        let original = generator::schema(seed, 0);
        let variant = (1..).map(|variant| generator::schema(seed, variant)).find(|variant| *variant != original);
        let mut texts = [original, variant.context("a variant differs")?];
        texts.rotate_left(usize::from(generator::hash((seed, "direction")).is_multiple_of(2)));
        Ok(Pair { seed, reader: parse(&texts[0])?, writer: parse(&texts[1])? })
    }
}

fn parse(text: &str) -> Result<Schema> {
    Schema::parse(Format::Avro, text, &[]).with_context(|| text.to_owned())
}

#[test]
fn verdicts_identities_and_records_agree_with_java() -> Result<()> {
    let pairs = proof::cases(300).map(Pair::new).collect::<Result<Vec<_>>>()?;
    let output = ask_java(&pairs)?;
    assert_eq!(output.lines().count(), pairs.len());
    let mut compatible = 0;
    let mut records = 0;
    for (Pair { seed, reader, writer }, line) in pairs.iter().zip(output.lines()) {
        let case = format!("TEST_CASES={seed}..{}\nreader {}\nwriter {}", seed + 1, reader.text(), writer.text());
        let [verdict, printed, hex, json] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let found = reader.check_reads(writer);
        assert_eq!(found.is_empty(), verdict == "COMPATIBLE", "Java: {verdict}, we: {found:?}\n{case}");
        assert_eq!(parse(printed)?.identity(), writer.identity(), "{case}");
        compatible += usize::from(found.is_empty());
        if !json.is_empty() {
            check_record(writer, hex, json).with_context(|| format!("{json}\n{case}"))?;
            records += 1;
        }
    }
    proof::report("compatible pairs", compatible as u128);
    proof::report("records", records as u128);
    let is_frequent = |count: usize| pairs.len() < 100 || count > pairs.len() / 4;
    assert!([compatible, pairs.len() - compatible, records].into_iter().all(is_frequent));
    Ok(())
}

/// Java gets the reader in its normalized text, and so checks that too.
fn ask_java(pairs: &[Pair]) -> Result<String> {
    let mut input = tempfile::NamedTempFile::new()?;
    for Pair { seed, reader, writer } in pairs {
        writeln!(input, "{seed}\t{}\t{}", reader.normalized_text(), writer.text())?;
    }
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/wide/avro");
    let java = KafkaTools::avro()?.program(&sources, "AvroOracle")?.arg(input.path()).output()?;
    ensure!(java.status.success(), "{}", String::from_utf8_lossy(&java.stderr));
    Ok(String::from_utf8(java.stdout)?)
}

/// Java's JSON is encoded to Java's bytes, and our own JSON for them is encoded to the same value.
fn check_record(schema: &Schema, hex: &str, avro_json: &str) -> Result<()> {
    let decode = |payload: &[u8]| -> Result<String> {
        let bytes = [&wire::prefix(SchemaId(1)), payload].concat();
        let framed = Framed::parse(&bytes, None).context("it has a prefix")?;
        schema.validate(&framed, &Allowance::default())?;
        Ok(schema.decode(&framed)?)
    };
    let payload = schema.encode(avro_json, None)?;
    let ours: String = payload.iter().map(|byte| format!("{byte:02x}")).collect();
    ensure!(ours == hex, "Java writes {hex}, and we {ours}");
    let json = decode(&payload)?;
    let again = decode(&schema.encode(&json, None)?)?;
    ensure!(again == json, "{json} became {again}");
    Ok(())
}
