//! Compares the clocks of the brokers. Records and retention depend on them.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Clock as _, SystemClock};
use ottla_client::{BrokerError, Topics};
use ottla_net::timer;
use ottla_protocol::messages::{BrokerId, DescribeClusterRequest};
use ottla_protocol::{BrokerClock, BrokerProblems};
use serde::Serialize;

use super::describe::{Broker, VERSIONS};
use crate::cli::connect::Session;

/// The time that a broker has to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The smallest difference between two clocks that is a problem.
const DIFFERENCE_MIN_MS: i64 = 1000;

/// A broker's clock, compared with that of this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct Clock {
    /// The milliseconds that the clock is ahead; negative if it is behind.
    #[serde(rename = "clock_ahead_ms")]
    pub(super) ahead_ms: i64,
    /// The largest possible error of that, which is half the time that the broker took to answer.
    #[serde(skip)]
    pub(super) error_ms: i64,
}

/// Asks all brokers that are not fenced for their time, with which they tell their own problems. Returns those that cannot be
/// reached from here.
pub(super) async fn clocks(session: &Session, brokers: &mut [Broker]) -> Vec<i32> {
    // The client learns the brokers' addresses from the metadata.
    let only_one = session.cluster.metadata(Topics::None).await.is_ok_and(|it| it.brokers.len() == 1);
    let ask = async |broker: &mut Broker| {
        let answered = timer::timeout(TIMEOUT, ask_broker(session, broker, only_one)).await;
        (!matches!(answered, Ok(Ok(())))).then_some(broker.broker)
    };
    let asked = brokers.iter_mut().filter(|broker| !broker.fenced).map(ask);
    join_all(asked).await.into_iter().flatten().collect()
}

async fn ask_broker(session: &Session, broker: &mut Broker, only_one: bool) -> anyhow::Result<()> {
    let client = match only_one {
        // The only broker is the one that responds, whatever address it advertises.
        true => Some(session.cluster.any().await?),
        false => session.cluster.broker(BrokerId(broker.broker)).await?,
    };
    let Some(client) = client else { return Ok(()) };
    let own = SystemClock::new();
    let sent = own.wall().0;
    let response = match client.call(VERSIONS, &DescribeClusterRequest::default()).await {
        Err(BrokerError::NotServed { .. }) => return Ok(()),
        response => response?,
    };
    let error_ms = (own.wall().0 - sent) / 2;
    broker.clock =
        BrokerClock::of(&response).map(|BrokerClock(time)| Clock { ahead_ms: time.0 - sent - error_ms, error_ms });
    broker.problems = BrokerProblems::of(&response).0;
    Ok(())
}

/// The two brokers whose clocks differ most, with the difference, if that is a second or more.
pub(super) fn difference(brokers: &[Broker]) -> Option<(i32, i32, Duration)> {
    let clocks = || brokers.iter().filter_map(|broker| Some((broker.clock?, broker.broker)));
    let (behind, late) = clocks().min_by_key(|(clock, _)| clock.ahead_ms + clock.error_ms)?;
    let (ahead, early) = clocks().max_by_key(|(clock, _)| clock.ahead_ms - clock.error_ms)?;
    let difference_ms = (ahead.ahead_ms - ahead.error_ms) - (behind.ahead_ms + behind.error_ms);
    let difference = Duration::from_millis(u64::try_from(difference_ms).ok()?);
    (difference_ms >= DIFFERENCE_MIN_MS).then_some((late, early, difference))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::cluster::problems::broker;

    #[test]
    fn clocks_differ_only_beyond_the_error_of_the_measurement() {
        let check = |clocks: &[(i64, i64)], expected: Option<u64>| {
            let clocks =
                clocks.iter().map(|(ahead_ms, error_ms)| Some(Clock { ahead_ms: *ahead_ms, error_ms: *error_ms }));
            let brokers: Vec<Broker> = (1..).zip(clocks).map(|(id, clock)| Broker { clock, ..broker(id) }).collect();
            let found = difference(&brokers);
            assert_eq!(found.map(|(.., difference)| difference), expected.map(Duration::from_millis), "{brokers:?}");
        };
        check(&[], None);
        check(&[(5000, 1)], None);
        check(&[(0, 1), (900, 1), (-50, 1)], None);
        check(&[(0, 1), (900, 1), (-150, 1)], Some(1048));
        check(&[(0, 400), (1500, 400)], None);
    }
}
