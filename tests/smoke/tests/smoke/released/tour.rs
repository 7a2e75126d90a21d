//! Runs a tour, in which each line is a step. A step that begins with `!` must fail.
//!
//! - `redis COMMAND` is sent over the tour's one Redis connection.
//! - `METHOD /PATH [BODY]` is an HTTP request. `RECEIPT` stands for the receipt of the job that was last taken.
//! - Any other line has the arguments of `ottla`, which also gets `--json`. A shell runs the text after ` -- `.

use anyhow::{Result, ensure};
use serde_json::{Deserializer, Value};
use testkit::{Broker, HttpClient, OttlaCli, RespClient};

use super::facts::Facts;
use super::redis;

/// The input of `ottla produce`. Its keys reach each of three partitions.
pub(super) const RECORDS: &[u8] = b"a:1\nb:2\nc:3\nd:4\ne:5\nf:6\ng:7\nh:8\n";

struct Tour<'a> {
    facts: &'a mut Facts,
    node: &'a Broker,
    redis: RespClient,
    receipt: String,
}

pub(super) fn run(facts: &mut Facts, node: &Broker, steps: &str) -> Result<()> {
    let mut tour = Tour { facts, node, redis: node.redis_client()?, receipt: String::new() };
    let mut surprises = Vec::new();
    for line in steps.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let step = line.trim_start_matches("! ");
        let outcome = match step.split_once(' ') {
            Some(("redis", command)) => tour.call_redis(command),
            Some((method, request)) if request.starts_with('/') => tour.call_http(method, request),
            _ => tour.run_command(step),
        };
        if outcome.is_err() != line.starts_with('!') {
            surprises.push(format!("{line}: {outcome:?}"));
        }
    }
    ensure!(surprises.is_empty(), "{}", surprises.join("\n"));
    Ok(())
}

impl Tour<'_> {
    fn run_command(&mut self, command: &str) -> Result<()> {
        let arguments: Vec<&str> = match command.split_once(" -- ") {
            Some((own, script)) => own.split(' ').chain(["--json", "--", "sh", "-c", script]).collect(),
            None => command.split(' ').chain(["--json"]).collect(),
        };
        let input = if command.starts_with("produce") { RECORDS } else { b"" };
        let output = OttlaCli::new(self.node.bootstrap()).run_to_end(&arguments, input)?;
        for value in Deserializer::from_str(&output.stdout).into_iter::<Value>() {
            self.facts.add_json(&format!("ottla {command}: $"), &value?);
        }
        self.facts.add(format!("ottla {command}: exits with {}", output.code.unwrap_or(-1)));
        self.facts.add_job_variables(&output.stderr);
        if let Some((resource, _)) = command.strip_prefix("config describe --").and_then(|rest| rest.split_once(' ')) {
            self.facts.add_settings(resource, &serde_json::from_str(&output.stdout)?);
        }
        ensure!(output.code == Some(0), "{output:?}");
        Ok(())
    }

    fn call_http(&mut self, method: &str, request: &str) -> Result<()> {
        let (path, body) = request.split_once(' ').unwrap_or((request, ""));
        let mut client = HttpClient::new(self.node.admin_address());
        if path.starts_with("/topics") {
            client = client.header("Content-Type", "application/vnd.kafka.json.v2+json");
        }
        let page = client.call(method, &path.replace("RECEIPT", &self.receipt), body)?;
        let step = format!("http {method} {request}");
        self.facts.add(format!("{step}: {} {}", page.status, page.header("content-type").unwrap_or_default()));
        for value in Deserializer::from_str(&page.body).into_iter::<Value>().map_while(Result::ok) {
            self.facts.add_json(&format!("{step}: $"), &value);
            if let Some(receipt) = value["jobs"][0]["receipt"].as_str() {
                receipt.clone_into(&mut self.receipt);
            }
        }
        ensure!(page.status == 200, "{page:?}");
        Ok(())
    }

    fn call_redis(&mut self, command: &str) -> Result<()> {
        let reply = self.redis.call(command.split(' '))?;
        self.facts.add(format!("redis {command}: {}", redis::shape(&reply)));
        reply.ok().map(drop)
    }
}
