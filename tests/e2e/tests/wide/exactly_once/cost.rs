//! The broker's CPU time for librdkafka's transactions of 100 records of 100 bytes. In a proof, Apache Kafka takes turns with it. Both have
//! their default settings, so Ottla has each step on disk before it answers, and Kafka in the page cache.

use std::thread;
use std::time::Duration;

use e2e::{MeasuredBroker, config};
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer as _, ThreadedProducer};
use testkit::{proof, requests, wait};

const TOPIC: &str = "t";
const RECORDS: usize = 100;

/// The numbers of producers that run at once, each with a partition of its own.
const CROWDS: [usize; 2] = [1, 32];

/// Ottla must serve this many times Kafka's records for a second of CPU.
const TIMES_MIN: u128 = 3;

/// The time in which Kafka's JVM compiles its paths. The CPU time of its compilers is never counted.
const JIT_WARM_UP: Duration = Duration::from_secs(40);

type Producer = ThreadedProducer<DefaultProducerContext>;

fn start_producers(broker: &MeasuredBroker) -> Vec<Producer> {
    requests::make_topic(&mut broker.client(), TOPIC, CROWDS[1] as i32, &[]);
    let start = |number| {
        let id = format!("cost-{number}");
        let producer: Producer =
            config(&broker.bootstrap(), &[("transactional.id", &id)]).create().expect("a producer");
        producer.init_transactions(wait::TIMEOUT).expect("it gets an id");
        producer
    };
    thread::scope(|scope| {
        let starts: Vec<_> = (0..CROWDS[1]).map(|number| scope.spawn(move || start(number))).collect();
        starts.into_iter().map(|start| start.join().expect("it starts")).collect()
    })
}

fn transact(producer: &Producer, partition: i32) {
    producer.begin_transaction().expect("the last one is over");
    for _ in 0..RECORDS {
        let record = BaseRecord::<(), _>::to(TOPIC).partition(partition).payload([b'v'; 100].as_slice());
        producer.send(record).map_err(|(error, _)| error).expect("the queue has room");
    }
    // The crate's own flush, with which a commit begins, looks only every 100 ms.
    wait::until("the records are acknowledged", || (producer.in_flight_count() == 0).then_some(()));
    producer.commit_transaction(wait::TIMEOUT).expect("it is committed");
}

/// Has all `producers` commit transactions for `span`. Returns the records for a second of the broker's CPU, and for one of the clock.
fn measure(broker: &MeasuredBroker, producers: &[Producer], span: Duration) -> [u128; 2] {
    let (began_at, mut records) = (wait::now(), 0);
    let run = |producer, partition| {
        let transactions = std::iter::repeat_with(|| transact(producer, partition));
        RECORDS * (1 + transactions.take_while(|()| began_at.elapsed() < span).count())
    };
    let (cpu_time, _) = broker.cost_of(|| {
        thread::scope(|scope| {
            let runs: Vec<_> =
                producers.iter().zip(0..).map(|(it, number)| scope.spawn(move || run(it, number))).collect();
            records = runs.into_iter().map(|run| run.join().expect("it commits") as u128).sum();
        });
    });
    [cpu_time, began_at.elapsed()].map(|time| records * 1_000_000 / time.as_micros().max(1))
}

#[test]
#[ignore = "needs the machine to itself: `cargo xtask prove transaction-cost`"]
fn transactions_cost_a_third_of_kafkas_at_most() {
    let (rounds, span) = if proof::is_proving() { (5, Duration::from_secs(3)) } else { (1, Duration::from_secs(1)) };
    let brokers = MeasuredBroker::all();
    let producers: Vec<_> = brokers.iter().map(start_producers).collect();
    for (broker, producers) in brokers.iter().zip(&producers) {
        measure(broker, producers, if matches!(broker, MeasuredBroker::Kafka(_)) { JIT_WARM_UP } else { span });
    }
    let rates = CROWDS.map(|crowd| {
        let mut figures = vec![Vec::new(); brokers.len()];
        for _ in 0..rounds {
            for ((broker, producers), figures) in brokers.iter().zip(&producers).zip(&mut figures) {
                figures.push(measure(broker, &producers[..crowd], span));
            }
        }
        let median = |(broker, figures): (&MeasuredBroker, &mut Vec<[u128; 2]>)| {
            let [by_cpu, by_clock] = *figures.select_nth_unstable(rounds / 2).1;
            broker.report(&format!("records for a second of CPU, {crowd} at once"), by_cpu);
            broker.report(&format!("records a second, {crowd} at once"), by_clock);
            by_cpu
        };
        brokers.iter().zip(&mut figures).map(median).collect::<Vec<_>>()
    });
    assert!(rates.iter().all(|rates| rates.get(1).is_none_or(|kafka| rates[0] >= TIMES_MIN * kafka)), "{rates:?}");
}
