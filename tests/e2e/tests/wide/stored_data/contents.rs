//! Runs the sections of `contents.txt`, in which each line is `PART: STEP` or `PART: STEP => RESULT`.
//!
//! A fixture gets the steps of the parts that it has. A step is one of these:
//!
//! - `records TOPIC [OPTIONS]` reads a topic to its end. The result has `OFFSET:KEY=VALUE` for each record, by partition.
//! - `redis COMMAND` has the reply as its result.
//! - Any other has the arguments of `ottla`, which also gets `--json`. Its output has at least the fields and items of the result.
//!   The text after ` < ` is its input, and a shell runs the text after ` -- `.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use testkit::{Broker, OttlaCli, wait};

const CONTENTS: &str = include_str!("contents.txt");

/// Runs the steps of the sections `names` at `node`. Errors: all steps that have failed, or have another result.
pub(super) fn run(node: &Broker, parts: &[String], names: &[&str]) -> Result<()> {
    let mut surprises = Vec::new();
    for name in names {
        let section = CONTENTS.split("\n## ").find_map(|section| section.strip_prefix(name)?.strip_prefix('\n'));
        let lines =
            section.context("no such section")?.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        for line in lines {
            let (part, step) = line.split_once(": ").context("a step has a part")?;
            if parts.iter().any(|own| own == part) {
                surprises.extend(run_step(node, step).err().map(|error| format!("{name}, {line}\n    {error:#}")));
            }
        }
    }
    ensure!(surprises.is_empty(), "{}\n{}", surprises.join("\n"), node.stderr());
    Ok(())
}

fn run_step(node: &Broker, line: &str) -> Result<()> {
    let (step, expected) = line.split_once(" =>").map_or((line, None), |(step, result)| (step, Some(result.trim())));
    let text = match step.split_once(' ') {
        Some(("records", arguments)) => records(node, arguments)?,
        Some(("redis", command)) => redis(node, command)?,
        _ => {
            let output = ottla(node, step)?;
            let Some(expected) = expected else { return Ok(()) };
            ensure!(includes(&output.parse()?, &expected.parse()?), "the output is {output}");
            return Ok(());
        }
    };
    ensure!(expected.is_none_or(|expected| text == expected), "the result is {text}");
    Ok(())
}

fn ottla(node: &Broker, step: &str) -> Result<String> {
    let (step, input) = step.split_once(" < ").unwrap_or((step, ""));
    let arguments: Vec<&str> = match step.split_once(" -- ") {
        Some((own, script)) => own.split(' ').chain(["--json", "--", "sh", "-c", script]).collect(),
        None => step.split(' ').chain(["--json"]).collect(),
    };
    OttlaCli::new(node.bootstrap()).run(&arguments, input.as_bytes())
}

fn records(node: &Broker, arguments: &str) -> Result<String> {
    let output = ottla(node, &format!("consume {arguments} --exit"))?;
    let mut records = output.lines().map(str::parse).collect::<Result<Vec<Value>, _>>()?;
    records.sort_by_key(|record| record["partition"].as_i64());

    let word = |record: &Value| {
        let [key, value] = ["key", "value"].map(|field| record[field].as_str().unwrap_or_default());
        format!("{}:{key}={value}", record["offset"])
    };
    Ok(Vec::from_iter(records.iter().map(word)).join(" "))
}

/// Unlike the command line, a Redis client does not wait for a leader by itself.
fn redis(node: &Broker, command: &str) -> Result<String> {
    let call = || node.redis_client()?.run(command);
    let reply = wait::for_up_to(wait::TIMEOUT, || call().ok()).map_or_else(call, Ok)?;
    Ok(format!("{reply:?}"))
}

/// True if `found` is `expected`, but for further fields and items.
fn includes(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => {
            expected.iter().all(|(name, expected)| found.get(name).is_some_and(|found| includes(found, expected)))
        }
        (Value::Array(found), Value::Array(expected)) => {
            expected.iter().all(|expected| found.iter().any(|found| includes(found, expected)))
        }
        _ => found == expected,
    }
}
