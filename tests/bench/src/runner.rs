//! [`Runner`]: takes the selected turns, and saves the results after each.
//!
//! A turn has a new topic, whose data is deleted before the next turn. It also has new processes, except for Kafka,
//! which runs for all turns of a site so that it stays warm. A subject that fails drops out of its case.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};

use crate::case::{Case, Load, Mirror, Site};
use crate::cluster::Cluster;
use crate::data::DataDirectory;
use crate::load::{self, JavaProducer, Overloaded, SourceCluster, long_life};
use crate::meter::Meter;
use crate::metric::{Metric, Round, number};
use crate::options::{Options, Turn};
use crate::report::{self, Results, Row};
use crate::subject::Subject;
use crate::topic::{self, Topic};
use crate::{batches, cases, machine};

/// The length of a turn in Kafka's warm-up.
const WARM_UP_TURN_SECONDS: f64 = 0.25;

/// Kafka is warm for a case once its compilers take at most so many cores in a window. The published results are held to it too.
pub(crate) const QUIET_JIT_CORES: f64 = 0.02;
/// The longest that Kafka repeats its first round of a case.
const REPEATS_MAX: Duration = Duration::from_secs(120);

/// The rounds of this run, by case and subject.
type Measured<'a> = BTreeMap<(&'a str, Subject), Vec<Round>>;

pub(crate) struct Runner<'a> {
    options: &'a Options,
    results: Results,
    /// The Unix time at which the run began, in seconds.
    run: i64,
    began_at: Instant,
    meter: Meter,
    /// An error if it did not start or stopped working, which then fails its remaining turns at once.
    kafka: Option<Result<Cluster>>,
    java: Option<JavaProducer>,
    source: Option<SourceCluster>,
    /// True if the directory and the meter are those of `--xfs`.
    is_on_xfs: bool,
    directory: DataDirectory,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(options: &'a Options) -> Result<Runner<'a>> {
        let directory = DataDirectory::new(&options.dir)?;
        let mut results = if options.results.exists() { Results::read(&options.results)? } else { Results::default() };
        results.machine = machine::describe(directory.path())?;
        let run = batches::now()?.0 / 1000;
        let meter = Meter::of(directory.path())?;
        let began_at = Instant::now();
        Ok(Runner {
            options,
            results,
            run,
            began_at,
            meter,
            kafka: None,
            java: None,
            source: None,
            is_on_xfs: false,
            directory,
        })
    }

    /// Returns a description of each measurement that failed.
    pub(crate) fn run(mut self) -> Result<Vec<String>> {
        let cases = cases::all();
        let mut turns = self.options.all_turns(&cases);
        check_turns(&turns, self.options)?;
        let seconds: f64 = turns.iter().map(|turn| turn.seconds).sum();
        self.progress(&format!("{} turns, whose windows take {seconds:.0} s", turns.len()));
        let mut measured = Measured::new();
        let mut failures = Vec::new();
        while !turns.is_empty() {
            self.change_directory(turns[0].case.site)?;
            self.start_or_stop_kafka(&turns);
            let turn = turns.remove(0);
            let Turn { case, subject, .. } = turn;
            match self.take(turn) {
                Ok(mut round) => {
                    round.extend(paired_ratio(turn, &round, &measured).map(|ratio| (Metric::PairedRatio, ratio)));
                    let values = round.iter().map(|(metric, value)| format!("{} {}", metric.title(), number(*value)));
                    self.progress(&format!("{}, {subject}: {}", case.name, Vec::from_iter(values).join(" | ")));
                    let rounds = measured.entry((case.name.as_str(), subject)).or_default();
                    rounds.push(round);
                    self.results.put(Row::new(case, subject, self.run, rounds));
                }
                Err(error) => {
                    // The Java producer ends at its first error.
                    self.java = None;
                    let failure = format!("{}, {subject}: {error:#}", case.name);
                    turns.retain(|later| later.case.name != case.name || later.subject != subject);
                    if error.is::<Overloaded>() {
                        self.progress(&failure);
                        self.results.put(Row::overloaded(case, subject, self.run));
                    } else {
                        self.progress(&format!("FAILED {failure}"));
                        failures.push(failure);
                        // Its other rounds would look better than the subject is.
                        self.results.remove(&case.name, subject);
                    }
                }
            }
            self.results.write(&self.options.results)?;
        }
        Ok(failures)
    }

    /// Moves to the file system of `site`.
    fn change_directory(&mut self, site: Site) -> Result<()> {
        let is_on_xfs = site == Site::Xfs;
        if is_on_xfs == self.is_on_xfs {
            return Ok(());
        }

        // They have data in the old directory.
        self.kafka = None;
        self.source = None;

        let parent = if is_on_xfs { self.options.xfs.as_ref().context("--xfs is missing")? } else { &self.options.dir };
        self.directory = DataDirectory::new(parent)?;
        self.meter = Meter::of(self.directory.path())?;
        self.is_on_xfs = is_on_xfs;
        Ok(())
    }

    /// Kafka runs from its first turn at a site to its last. `turns` are those that remain.
    fn start_or_stop_kafka(&mut self, turns: &[Turn<'_>]) {
        let site = turns[0].case.site;
        let of_kafka = turns.iter().filter(|turn| turn.case.site == site && turn.subject == Subject::Kafka);
        let mut one_for_each_case = Vec::from_iter(of_kafka.copied());
        one_for_each_case.dedup_by(|turn, previous| turn.case.name == previous.case.name);

        let is_of_another_site = matches!(&self.kafka, Some(Ok(kafka)) if kafka.nodes.len() != site.nodes());
        if one_for_each_case.is_empty() || is_of_another_site {
            self.kafka = None;
        }
        if self.kafka.is_none() && turns[0].subject == Subject::Kafka {
            self.kafka = Some(self.start_kafka(&one_for_each_case).context("start Kafka"));
        }
    }

    fn start_kafka(&self, turns: &[Turn<'_>]) -> Result<Cluster> {
        let cases = Vec::from_iter(turns.iter().map(|turn| turn.case));
        let site = cases[0].site;
        let life = turns.iter().find(|turn| matches!(turn.case.load, Load::LongLife));
        let settings = life.map(|turn| long_life::settings(turn.seconds)).unwrap_or_default();
        let cluster = Cluster::kafka(site, cases.iter().any(|case| case.is_tls()), &settings, &self.directory)?;

        // The nodes' compilers share the cores.
        let span = Duration::from_secs(self.options.warm_up * site.nodes() as u64);
        self.progress(&format!("warming Kafka up for {span:?}"));
        warm_up(&cluster, &cases::warm_up(site, &cases), span).context("warm up")?;
        topic::delete_all(&cluster)?;
        Ok(cluster)
    }

    fn take(&mut self, turn: Turn<'_>) -> Result<Round> {
        // The client warms up before the node starts, so that the node is new when the window begins.
        self.java.take_if(|java| !java.serves(turn.case));
        if self.java.is_none() {
            self.java = JavaProducer::start(turn.case, &self.directory)?;
        }

        self.source.take_if(|source| !source.serves(turn));
        if let Load::Mirror(load) = turn.case.load {
            return self.take_with_source(turn, load);
        }

        self.meter.has_probe = turn.case.measures_latency();
        if turn.case.measures_latency() {
            self.meter.settle_if_necessary()?;
        }

        if let Load::Backup | Load::Restore = turn.case.load {
            return load::backup::take(turn, &self.binary(), &self.directory, &self.meter);
        }
        if let Load::TieredReplay = turn.case.load {
            return load::tiering::take(turn, &self.binary(), &self.directory, &self.meter);
        }

        let cluster = match turn.subject {
            Subject::Kafka => return self.take_on_warm_kafka(turn),
            Subject::Ottla => return self.take_on_ottla(turn, &self.binary()),
            Subject::Baseline => {
                let binary = self.options.baseline.clone().context("--baseline is missing")?;
                return self.take_on_ottla(turn, &binary);
            }
            Subject::Redis => Cluster::redis(&self.directory)?,
            Subject::MirrorMaker => bail!("MirrorMaker takes part only in a mirror's cases"),
            Subject::Floor => Cluster::floor(turn.case, &self.directory)?,
        };
        measure(turn, &cluster, &self.meter, self.java.as_mut())
    }

    fn take_on_ottla(&mut self, turn: Turn<'_>, binary: &Path) -> Result<Round> {
        if let Load::LongLife = turn.case.load {
            return long_life::take(turn, binary, &self.directory, &self.meter);
        }
        let cluster = Cluster::ottla(binary, turn.case, &[], &self.directory)?;
        measure(turn, &cluster, &self.meter, self.java.as_mut())
    }

    /// Each load takes paths of its own, for which the JVM compiles again. So Kafka repeats its first round until it is warm.
    fn take_on_warm_kafka(&mut self, turn: Turn<'_>) -> Result<Round> {
        let is_steady = matches!(turn.case.load, Load::Keyed(_) | Load::Replay(_) | Load::JavaPeak { .. });
        if turn.round > 0 || !is_steady {
            return self.take_on_kafka(turn);
        }

        let began_at = Instant::now();
        loop {
            let outcome = self.take_on_kafka(turn);
            let reason = match &outcome {
                Ok(round) if round[&Metric::JitCores] > QUIET_JIT_CORES => {
                    format!("its compilers took {} cores", number(round[&Metric::JitCores]))
                }
                // A Kafka that is overloaded now may keep up once it is warm.
                Err(error) if error.is::<Overloaded>() => "it was overloaded".to_owned(),
                Ok(_) | Err(_) => return outcome,
            };

            if began_at.elapsed() > REPEATS_MAX {
                self.progress(&format!("{}, Kafka: the round counts, although {reason}", turn.case.name));
                return outcome;
            }
            self.progress(&format!("{}, Kafka: repeating the round, because {reason}", turn.case.name));
        }
    }

    fn take_on_kafka(&mut self, turn: Turn<'_>) -> Result<Round> {
        let kafka = running(self.kafka.as_ref())?;
        let outcome = measure(turn, kafka, &self.meter, self.java.as_mut());
        if let Err(error) = topic::delete_all(kafka) {
            self.kafka = Some(Err(error));
        }
        outcome
    }

    fn take_with_source(&mut self, turn: Turn<'_>, load: Mirror) -> Result<Round> {
        let source = self.source.take().map_or_else(|| SourceCluster::start(turn, load, &self.directory), Ok);
        let source = source.context("start the source")?;
        let outcome = source.take(turn, &self.binary(), &self.directory);
        self.source = Some(source);
        outcome
    }

    fn binary(&self) -> PathBuf {
        self.options.ottla.clone().unwrap_or_else(testkit::binary)
    }

    fn progress(&self, text: &str) {
        eprintln!("{:4} s  {text}", self.began_at.elapsed().as_secs());
    }
}

/// Finds the mistakes in a command line that would otherwise show only minutes into the run.
fn check_turns(turns: &[Turn<'_>], options: &Options) -> Result<()> {
    ensure!(!turns.is_empty(), "none of these subjects takes part in these cases, or --xfs is missing");

    let is_short = |turn: &Turn<'_>| matches!(turn.case.load, Load::LongLife) && turn.seconds < long_life::SECONDS_MIN;
    ensure!(!turns.iter().any(is_short), "long-life needs a window of at least {} s", long_life::SECONDS_MIN);

    if let Some(directory) = &options.xfs {
        let file_system = machine::file_system_of(directory)?;
        ensure!(file_system.starts_with("xfs "), "{} is on {file_system}, not on XFS", directory.display());
        Meter::of(directory)?;
    }
    Ok(())
}

fn running(kafka: Option<&Result<Cluster>>) -> Result<&Cluster> {
    kafka.context("Kafka is not running")?.as_ref().map_err(|error| anyhow!("{error:#}"))
}

fn measure(turn: Turn<'_>, cluster: &Cluster, meter: &Meter, java: Option<&mut JavaProducer>) -> Result<Round> {
    if let Load::LongLife = turn.case.load {
        return long_life::measure(turn, cluster, meter);
    }

    let mut driver = load::prepare(turn.case, &Topic::for_case(cluster, turn.case)?, turn.seconds, java)?;
    driver.warm_up(turn.seconds)?;
    driver.turn(meter, turn.seconds)
}

/// See [`Metric::PairedRatio`].
fn paired_ratio(turn: Turn<'_>, round: &Round, measured: &Measured<'_>) -> Option<f64> {
    let (other, metric) = report::reference(&turn.case.name)?;
    let paired = measured.get(&(other, turn.subject))?.get(turn.round)?;
    Some(round.get(&metric)? / paired.get(&metric)?)
}

/// Runs `cases` in short turns for `span`.
fn warm_up(cluster: &Cluster, cases: &[Case], span: Duration) -> Result<()> {
    let began_at = Instant::now();
    let prepare = |case| load::prepare(case, &Topic::for_case(cluster, case)?, WARM_UP_TURN_SECONDS, None);
    let mut drivers = cases.iter().map(prepare).collect::<Result<Vec<_>>>()?;
    while began_at.elapsed() < span {
        drivers.iter_mut().try_for_each(|driver| driver.turn(&Meter::default(), WARM_UP_TURN_SECONDS).map(drop))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes a tiny turn on the binary under test, and returns the `metric`.
    fn check(name: &str, metric: Metric) -> f64 {
        let case = &cases::named(name).unwrap();
        let directory = DataDirectory::new(&std::env::temp_dir()).unwrap();
        let cluster = Cluster::ottla(&testkit::binary(), case, &[], &directory).unwrap();
        let turn = Turn { case, subject: Subject::Ottla, seconds: 0.02, round: 0 };
        let round = measure(turn, &cluster, &Meter::default(), None).unwrap();
        assert!(round[&metric] > 0.0, "{name}: {round:?}");
        round[&metric]
    }

    // A turn fails unless each consumer reads every record once and in order.
    #[test]
    fn keyed_records_reach_every_group() {
        check("groups-10", Metric::EndToEndP50Ms);
    }

    #[test]
    fn runs_of_one_key_fill_each_batch() {
        assert_eq!(check("full-1x1000", Metric::RecordsPerBatch), load::RECORDS_PER_BATCH as f64);
    }

    #[test]
    fn compressed_batches_are_accepted() {
        check("zstd-java-1x10", Metric::RecordsPerBatch);
    }

    // A turn fails unless the topic has a record for each request.
    #[test]
    fn every_http_request_stores_a_record() {
        check("http-50", Metric::CpuUsPerRequest);
    }

    // A turn fails unless every registration, look-up and validated record is accepted.
    #[test]
    fn registry_serves_every_id_and_accepts_its_records() {
        check("registry-look-up", Metric::CpuUsPerRequest);
        check("registry-validated", Metric::CpuRatio);
    }

    #[test]
    fn bulk_data_is_read_back_over_tls() {
        check("fetch-1-tls", Metric::MbPerS);
    }

    #[test]
    fn workers_finish_jobs_and_stream_entries() {
        check("queue-10x10", Metric::RecordsPerS);
        check("queue-latency", Metric::P50Ms);
        check("jobs-ordered", Metric::RecordsPerS);
        check("jobs-crowd", Metric::ResidentMb);
        check("jobs-schedules", Metric::ResidentMb);
        check("stream-work-10", Metric::RecordsPerS);
    }
}
