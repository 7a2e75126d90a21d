//! [`Stream`]: a kcat that consumes as long as the stream is there, and others that produce.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use anyhow::{Result, ensure};
use testkit::{Kcat, wait};

/// Enough for each partition, and so for each broker, to get some.
const RECORDS: usize = 60;

/// Records on their way through one topic. Both sides have kcat's usual settings.
#[derive(Debug)]
pub(crate) struct Stream {
    bootstrap: &'static str,
    topic: &'static str,
    consumer: Child,
    consumed: Receiver<String>,
    /// The number of records so far.
    produced: usize,
}

impl Stream {
    /// Begins to consume `topic`.
    pub(crate) fn start(bootstrap: &'static str, topic: &'static str) -> Self {
        let mut command = Command::new("kcat");
        command.args(["-b", bootstrap, "-t", topic, "-C", "-u", "-q", "-o", "beginning"]);
        let mut consumer = command.stdout(Stdio::piped()).spawn().expect("kcat is installed");
        let (sender, consumed) = channel();
        let output = BufReader::new(consumer.stdout.take().expect("it was asked for"));
        std::thread::spawn(move || output.lines().map_while(Result::ok).all(|line| sender.send(line).is_ok()));
        Self { bootstrap, topic, consumer, consumed, produced: 0 }
    }

    /// Produces some records to all partitions. Errors: they are not consumed within `limit`.
    pub(crate) fn passes(&mut self, limit: Duration) -> Result<()> {
        let started = wait::now();
        let mut missing: BTreeSet<String> =
            (self.produced..self.produced + RECORDS).map(|number| number.to_string()).collect();
        self.produced += RECORDS;
        // Without keys, all would go to one partition.
        let input: String = missing.iter().map(|record| format!("{record}:{record}\n")).collect();
        Kcat::new(self.bootstrap).run(&["-P", "-t", self.topic, "-K", ":"], input.as_bytes())?;
        wait::for_up_to(limit.saturating_sub(started.elapsed()), || {
            while let Ok(record) = self.consumed.try_recv() {
                missing.remove(&record);
            }
            missing.is_empty().then_some(())
        });
        ensure!(missing.is_empty(), "{} of {RECORDS} records did not pass within {limit:?}", missing.len());
        Ok(())
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let _ = self.consumer.kill();
        let _ = self.consumer.wait();
    }
}
