//! [`MeasuredBroker`]: Ottla, and in a proof Apache Kafka beside it, both with their default settings.

use std::time::Duration;

use testkit::{Broker, Client, CpuTime, Kafka, KafkaTools, ProcessUsage, proof};

/// A broker to measure.
#[derive(Debug)]
pub enum MeasuredBroker {
    /// The binary under test.
    Ottla(Box<Broker>),
    /// Apache Kafka.
    Kafka(Kafka),
}

impl MeasuredBroker {
    /// Starts the brokers; Ottla is the first.
    pub fn all() -> Vec<MeasuredBroker> {
        let broker = Broker::start_default().expect("the broker starts");
        let mut all = vec![MeasuredBroker::Ottla(Box::new(broker))];
        if proof::is_proving() {
            let kafka = KafkaTools::get().and_then(|tools| Kafka::start(&tools));
            all.push(MeasuredBroker::Kafka(kafka.expect("Kafka starts")));
        }
        all
    }

    /// The name for reports.
    pub fn name(&self) -> &'static str {
        match self {
            MeasuredBroker::Ottla(_) => "Ottla",
            MeasuredBroker::Kafka(_) => "Kafka",
        }
    }

    /// The address for `bootstrap.servers`.
    pub fn bootstrap(&self) -> String {
        match self {
            MeasuredBroker::Ottla(broker) => broker.bootstrap(),
            MeasuredBroker::Kafka(kafka) => kafka.bootstrap(),
        }
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        match self {
            MeasuredBroker::Ottla(broker) => broker.pid(),
            MeasuredBroker::Kafka(kafka) => kafka.pid(),
        }
    }

    /// Opens a raw connection.
    pub fn client(&self) -> Client {
        Client::connect(self.bootstrap().parse().expect("an address")).expect("the broker listens")
    }

    /// Runs `work`. Returns the broker's CPU time meanwhile, without that of JIT compilers, and the bytes by which its resident memory has
    /// risen at the most.
    pub fn cost_of(&self, work: impl FnOnce()) -> (Duration, u64) {
        let cpu_time = || CpuTime::without_jit(self.pid()).expect("the broker runs");
        let peak_bytes = || ProcessUsage::of(self.pid()).expect("the broker runs").peak_bytes;
        ProcessUsage::reset_peak(self.pid()).expect("the broker runs");
        let before = (cpu_time(), peak_bytes());
        work();
        (cpu_time().since(&before.0), peak_bytes().saturating_sub(before.1))
    }

    /// Reports a figure of this broker.
    pub fn report(&self, what: &str, number: u128) {
        proof::report(&format!("{what} ({})", self.name()), number);
    }

    /// True if limits on time are asserted. They apply to Ottla only, and only in a proof, which has the machine to itself.
    pub fn has_limits(&self) -> bool {
        matches!(self, MeasuredBroker::Ottla(_)) && proof::is_proving()
    }
}
