//! Runs a tour, in which each line is a step.
//!
//! - `redis COMMAND` is sent over the tour's one Redis connection.
//! - `METHOD /PATH [BODY]` is an HTTP request. `RECEIPT` stands for the receipt of the job that was last taken.
//! - `registry METHOD /PATH [BODY]` is a request to the schema registry.
//! - `sh SCRIPT` runs in the tour's own directory, with `$OTTLA`, the node's address `$NODE` and its log directory
//!   `$DATA`. It prints JSON, or lines that must stay the same.
//! - Any other line has the arguments of `ottla`, which also gets `--json`. A shell runs the text after ` -- `.
//!
//! A step that begins with `!` must fail. One that ends with `until WORD...` is repeated until its output has each of
//! the words, and only that output counts.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Deserializer, Value};
use tempfile::TempDir;
use testkit::{Broker, HttpClient, OttlaCli, RespClient, binary, wait};

use super::facts::Facts;
use super::{files, redis};

/// The input of `ottla produce`. Its keys reach each of three partitions.
pub(super) const RECORDS: &[u8] = b"a:1\nb:2\nc:3\nd:4\ne:5\nf:6\ng:7\nh:8\n";

struct Tour<'a> {
    node: &'a Broker,
    redis: RespClient,
    directory: TempDir,
    receipt: String,
    /// The facts of the last step.
    facts: Facts,
    /// The standard output or the response body of the last step.
    output: String,
}

/// Runs the tour in the file `name`.
pub(super) fn run(facts: &mut Facts, node: &Broker, name: &str) -> Result<()> {
    let steps = files::read(&files::own(name))?;
    let mut tour = Tour {
        node,
        redis: node.redis_client()?,
        directory: tempfile::tempdir()?,
        receipt: String::new(),
        facts: Facts::default(),
        output: String::new(),
    };

    let mut surprises = Vec::new();
    for line in steps.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let step = line.trim_start_matches("! ");
        let (step, words) = step.split_once(" until ").unwrap_or((step, ""));
        let outcome = wait::for_up_to(wait::TIMEOUT, || {
            let outcome = tour.run_step(step);
            words.split_whitespace().all(|word| tour.output.contains(word)).then_some(outcome)
        });
        let outcome = outcome.with_context(|| format!("{line}: timed out with {}\n{surprises:#?}", tour.output))?;

        facts.append(&mut tour.facts);
        if outcome.is_err() != line.starts_with('!') {
            surprises.push(format!("{line}: {outcome:?}"));
        }
    }
    ensure!(surprises.is_empty(), "{}", surprises.join("\n"));
    Ok(())
}

impl Tour<'_> {
    fn run_step(&mut self, step: &str) -> Result<()> {
        self.facts = Facts::default();
        self.output.clear();

        match step.split_once(' ') {
            Some(("redis", command)) => self.call_redis(command),
            Some(("sh", script)) => self.run_script(script),
            Some(("registry", request)) => {
                self.call_http(HttpClient::new(self.node.registry_address()), "registry", request)
            }
            Some((_, path)) if path.starts_with('/') => {
                self.call_http(HttpClient::new(self.node.admin_address()), "http", step)
            }
            _ => self.run_command(step),
        }
    }

    fn run_command(&mut self, command: &str) -> Result<()> {
        let arguments: Vec<&str> = match command.split_once(" -- ") {
            Some((own, script)) => own.split(' ').chain(["--json", "--", "sh", "-c", script]).collect(),
            None => command.split(' ').chain(["--json"]).collect(),
        };
        let input = if command.starts_with("produce") { RECORDS } else { b"" };
        let output = OttlaCli::new(self.node.bootstrap()).run_to_end(&arguments, input)?;
        self.output.clone_from(&output.stdout);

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

    fn run_script(&mut self, script: &str) -> Result<()> {
        let output = Command::new("timeout")
            .args(["60", "sh", "-ec", script])
            .current_dir(self.directory.path())
            .env("OTTLA", binary())
            .env("NODE", self.node.bootstrap())
            .env("DATA", self.node.data_dir())
            .output()?;
        self.output = String::from_utf8_lossy(&output.stdout).into_owned();

        if self.output.starts_with(['{', '[']) {
            for value in Deserializer::from_str(&self.output).into_iter::<Value>() {
                self.facts.add_json(&format!("sh {script}: $"), &value?);
            }
        } else {
            for line in self.output.lines() {
                self.facts.add(format!("sh {script}: prints {}", line.trim()));
            }
        }
        self.facts.add(format!("sh {script}: exits with {}", output.status.code().unwrap_or(-1)));
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }

    fn call_http(&mut self, mut client: HttpClient, service: &str, request: &str) -> Result<()> {
        let (method, rest) = request.split_once(' ').context("a request has a path")?;
        let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
        if path.starts_with("/topics") {
            client = client.header("Content-Type", "application/vnd.kafka.json.v2+json");
        }
        let page = client.call(method, &path.replace("RECEIPT", &self.receipt), body)?;
        self.output.clone_from(&page.body);

        let step = format!("{service} {request}");
        self.facts.add(format!("{step}: {} {}", page.status, page.header("content-type").unwrap_or_default()));
        if path == "/metrics" {
            self.facts.add_metrics(&page.body);
        }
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
