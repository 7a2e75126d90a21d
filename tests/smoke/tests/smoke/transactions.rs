//! Transactions.

use anyhow::Result;
use e2e::{config, consumer, read_messages};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use rdkafka::{Message as _, Offset};
use testkit::wait::TIMEOUT;
use testkit::{Broker, requests};

#[test]
fn read_committed_gets_committed_transactions_and_no_aborted_one() -> Result<()> {
    let broker = Broker::start_default()?;
    let bootstrap = broker.bootstrap();
    requests::make_topic(&mut broker.client()?, "orders", 1, &[]);
    let producer: BaseProducer = config(&bootstrap, &[("transactional.id", "shop")]).create()?;
    producer.init_transactions(TIMEOUT)?;
    for value in ["first", "aborted", "last"] {
        producer.begin_transaction()?;
        producer.send(BaseRecord::<(), str>::to("orders").payload(value)).map_err(|(error, _)| error)?;
        producer.flush(TIMEOUT)?;
        if value == "aborted" { producer.abort_transaction(TIMEOUT)? } else { producer.commit_transaction(TIMEOUT)? }
    }

    let read = |isolation_level, count| {
        let consumer = consumer(&bootstrap, "orders", 0, Offset::Beginning, &[("isolation.level", isolation_level)]);
        read_messages(&consumer, count, |message| message.payload().unwrap_or_default().escape_ascii().to_string())
    };
    assert_eq!(read("read_committed", 2), ["first", "last"]);
    assert_eq!(read("read_uncommitted", 3), ["first", "aborted", "last"]);
    Ok(())
}
