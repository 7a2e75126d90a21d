//! [`Runner`]: goes through the cases, and lets the subjects take turns at each.
//!
//! Kafka runs for all cases of a site, so that it stays warm. Ottla needs no warm-up, and starts with an empty directory for each topic. A
//! subject that fails drops out of its case, and the run continues. The results are saved after each case.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

use super::Options;
use super::cases::{self, Case, Site};
use super::cluster::Cluster;
use super::data::DataDirectory;
use super::load::{self, Driver};
use super::meter::Meter;
use super::metric::{Round, number};
use super::results::{Results, Run};
use super::topic::{self, Topic};
use crate::disk;
use crate::machine::Machine;
use crate::report::Subject;

const SUBJECTS: [Subject; 4] = [Subject::Floor, Subject::Ottla, Subject::Baseline, Subject::Kafka];

/// The time after which a quick run begins no further case.
const LATE: Duration = Duration::from_secs(570);

/// The disk space that a run needs for each second of its windows.
const BYTES_PER_SECOND: f64 = 4e9;

/// The length of a turn in Kafka's warm-up.
const WARM_UP_TURN_SECONDS: f64 = 0.25;

pub(super) struct Runner<'a> {
    options: &'a Options,
    path: &'a Path,
    results: Results,
    run: Run,
    meter: Meter,
    directory: DataDirectory,
    began_at: Instant,
    failures: Vec<String>,
}

/// A subject in a case.
struct Entrant<'c> {
    subject: Subject,
    /// An error once it has dropped out.
    driver: Result<Box<dyn Driver + 'c>>,
    rounds: Vec<Round>,
}

impl<'a> Runner<'a> {
    /// `path` is the file of the results.
    pub(super) fn new(options: &'a Options, path: &'a Path) -> Result<Runner<'a>> {
        let directory = DataDirectory::new(&options.dir, options.keep_data)?;
        let run = Run {
            machine: Machine::describe(directory.path())?,
            kafka_warm_up_s: None,
            can_drop_page_cache: rustix::process::geteuid().is_root(),
        };
        let (results, meter) = (Results::read(path)?, Meter::of(directory.path())?);
        Ok(Runner { options, path, results, run, meter, directory, began_at: Instant::now(), failures: Vec::new() })
    }

    /// Measures the chosen cases. Returns a description of each measurement that failed.
    pub(super) fn run(mut self) -> Result<Vec<String>> {
        let all = cases::all();
        let chosen: Vec<&Case> =
            all.iter().filter(|case| SUBJECTS.iter().any(|subject| self.takes_part(*subject, &[case]))).collect();
        let bulk = chosen.iter().filter(|case| !case.is_sustained());
        let seconds = bulk.map(|case| self.options.seconds(case).min(super::SECONDS)).fold(1.0, f64::max);
        disk::ensure_space(self.directory.path(), (seconds * BYTES_PER_SECOND) as u64)?;
        chosen.chunk_by(|case, next| case.site == next.site).try_for_each(|cases| self.run_site(cases))?;
        self.progress("done");
        Ok(self.failures)
    }

    fn run_site(&mut self, cases: &[&Case]) -> Result<()> {
        let mut kafka = self.takes_part(Subject::Kafka, cases).then(|| self.start_kafka(cases));
        let mut rest = cases;
        for group in cases.chunk_by(|case, next| case.shares_topic_with(next)) {
            kafka = kafka.filter(|_| self.takes_part(Subject::Kafka, rest));
            rest = &rest[group.len()..];
            if self.is_late() {
                group.iter().for_each(|case| self.progress(&format!("{}: skipped, out of time", case.name)));
                continue;
            }
            if let Some(Ok(cluster)) = &kafka
                && let Err(error) = topic::delete_all(cluster)
            {
                kafka = Some(Err(error));
            }
            self.run_group(group, kafka.as_ref())?;
        }
        Ok(())
    }

    fn start_kafka(&mut self, cases: &[&Case]) -> Result<Cluster> {
        self.run.kafka_warm_up_s = Some(self.options.warm_up_seconds());
        // The nodes' compilers share the cores.
        let site = cases[0].site;
        let seconds = self.options.warm_up_seconds() * site.nodes() as u32;
        self.progress(&format!("starting Kafka on {}", site.title()));
        let cases: Vec<&Case> = cases.iter().copied().filter(|case| self.takes_part(Subject::Kafka, &[case])).collect();
        let cluster = Cluster::kafka(site, cases.iter().any(|case| case.is_tls()), &self.directory)?;
        self.progress(&format!("warming Kafka up for {seconds} s"));
        warm_up(&cluster, &cases::warm_up(site, &cases), Duration::from_secs(seconds.into())).context("warm up")?;
        Ok(cluster)
    }

    /// Runs cases that share a topic.
    fn run_group(&mut self, cases: &[&Case], kafka: Option<&Result<Cluster>>) -> Result<()> {
        let first = cases[0];
        let builds = [(Subject::Ottla, &self.options.ottla), (Subject::Baseline, &self.options.baseline)];
        let start = |(subject, binary): (Subject, &Option<PathBuf>)| {
            (subject, Cluster::ottla(subject, binary.as_deref(), first, &self.directory))
        };
        let builds: Vec<_> = builds.into_iter().filter(|(it, _)| self.takes_part(*it, cases)).map(start).collect();
        let kafka = kafka.filter(|_| self.takes_part(Subject::Kafka, cases)).map(|kafka| (Subject::Kafka, kafka));
        let mut topics = BTreeMap::new();
        for (subject, cluster) in builds.iter().map(|(subject, cluster)| (*subject, cluster)).chain(kafka) {
            topics.insert(subject, shared(cluster).and_then(|cluster| create_topic(cluster, &first.name, first)));
        }
        for case in cases {
            if self.is_late() {
                self.progress(&format!("{}: skipped, out of time", case.name));
            } else {
                self.run_case(case, &topics)?;
            }
        }
        Ok(())
    }

    fn run_case(&mut self, case: &Case, topics: &BTreeMap<Subject, Result<Topic<'_>>>) -> Result<()> {
        let seconds = self.options.seconds(case);
        self.progress(&format!("{}: preparing", case.name));
        let enter = |subject| {
            let driver = match topics.get(&subject) {
                Some(topic) => shared(topic).and_then(|topic| load::prepare(case, topic, seconds)),
                None => load::prepare_floor(case, self.directory.path()),
            };
            let driver = driver.and_then(|mut driver| driver.warm_up(seconds).map(|()| driver));
            Entrant { subject, driver, rounds: Vec::new() }
        };
        let mut entrants: Vec<_> = SUBJECTS.into_iter().filter(|it| self.takes_part(*it, &[case])).map(enter).collect();
        for round in 0..SUBJECTS.map(|subject| self.options.rounds(case, subject)).into_iter().max().unwrap_or(0) {
            for entrant in entrants.iter_mut().filter(|entrant| round < self.options.rounds(case, entrant.subject)) {
                self.take_turn(case, entrant, seconds);
            }
            // Another subject begins the next round.
            entrants.rotate_left(1);
        }
        for Entrant { subject, driver, mut rounds } in entrants {
            if let Err(error) = driver {
                let failure = format!("{}, {subject}: {error:#}", case.name);
                self.progress(&format!("FAILED {failure}"));
                self.failures.push(failure);
                rounds.clear();
            }
            self.results.put(&self.run, &case.name, subject, seconds, rounds);
        }
        self.results.write(self.path)
    }

    fn take_turn(&self, case: &Case, entrant: &mut Entrant<'_>, seconds: f64) {
        let Ok(driver) = &mut entrant.driver else { return };
        match driver.turn(&self.meter, seconds) {
            Ok(round) => {
                let values = round.iter().map(|(metric, value)| format!("{} {}", metric.title(), number(*value)));
                self.progress(&format!("{}, {}: {}", case.name, entrant.subject, Vec::from_iter(values).join(" | ")));
                entrant.rounds.push(round);
            }
            Err(error) => entrant.driver = Err(error),
        }
    }

    /// True if `subject` is measured in any of `cases`.
    fn takes_part(&self, subject: Subject, cases: &[&Case]) -> bool {
        cases.iter().any(|case| self.options.rounds(case, subject) > 0)
    }

    fn is_late(&self) -> bool {
        self.options.is_abridged() && self.began_at.elapsed() > LATE
    }

    fn progress(&self, text: &str) {
        eprintln!("{:4} s  {text}", self.began_at.elapsed().as_secs());
    }
}

/// The value of an outcome that several cases depend on, or a copy of its error.
fn shared<T>(outcome: &Result<T>) -> Result<&T> {
    outcome.as_ref().map_err(|error| anyhow!("{error:#}"))
}

pub(super) fn create_topic<'c>(cluster: &'c Cluster, name: &str, case: &Case) -> Result<Topic<'c>> {
    let replicas = if case.site == Site::Distant { 1 } else { case.site.nodes() };
    Topic::create(cluster, name, case.partitions, replicas, case.acks)
}

/// Runs `cases` in short turns for `span`, and at least once.
fn warm_up(cluster: &Cluster, cases: &[Case], span: Duration) -> Result<()> {
    let began_at = Instant::now();
    let mut drivers = Vec::new();
    for case in cases {
        let topic = create_topic(cluster, &format!("warm-up-{}", case.name), case)?;
        drivers.push(load::prepare(case, &topic, WARM_UP_TURN_SECONDS)?);
    }
    loop {
        drivers.iter_mut().try_for_each(|driver| driver.turn(&Meter::default(), WARM_UP_TURN_SECONDS).map(drop))?;
        if began_at.elapsed() >= span {
            return Ok(());
        }
    }
}
