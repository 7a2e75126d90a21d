//! [`BrokerClock`] and [`BrokerClockJump`]: the fields in which a broker reports its time in the response to DescribeCluster.

use std::time::Duration;

use bytes::Bytes;
use ottla_base::{PendingJump, Timestamp};

use crate::messages::DescribeClusterResponse;
use crate::tags;

/// The time on the clock of the broker that responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerClock(pub Timestamp);

impl BrokerClock {
    /// Adds the field to `response`.
    pub fn add_to(self, response: DescribeClusterResponse) -> DescribeClusterResponse {
        response.with_unknown_tagged_field(tags::BROKER_CLOCK, Bytes::copy_from_slice(&self.0.0.to_be_bytes()))
    }

    /// The field of `response`. `None` if it is missing, as from Kafka, or has another size.
    pub fn of(response: &DescribeClusterResponse) -> Option<BrokerClock> {
        let field = response.unknown_tagged_fields.get(&tags::BROKER_CLOCK)?;
        Some(BrokerClock(Timestamp(i64::from_be_bytes(field.as_ref().try_into().ok()?))))
    }
}

/// The jump of that clock that retention does not count yet. The field has two int64, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerClockJump(pub PendingJump);

impl BrokerClockJump {
    /// Adds the field to `response`.
    pub fn add_to(self, response: DescribeClusterResponse) -> DescribeClusterResponse {
        let spans = [self.0.lead, self.0.remaining].map(|span| (span.as_millis() as u64).to_be_bytes());
        response.with_unknown_tagged_field(tags::CLOCK_JUMP, spans.concat().into())
    }

    /// The field of `response`. `None` if it is missing, or has another size.
    pub fn of(response: &DescribeClusterResponse) -> Option<BrokerClockJump> {
        let (lead, remaining) = response.unknown_tagged_fields.get(&tags::CLOCK_JUMP)?.split_at_checked(8)?;
        let span = |bytes: &[u8]| Some(Duration::from_millis(u64::from_be_bytes(bytes.try_into().ok()?)));
        Some(BrokerClockJump(PendingJump { lead: span(lead)?, remaining: span(remaining)? }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_is_read_as_it_was_written_and_only_whole() {
        let clock = BrokerClock(Timestamp(1_797_955_166_058));
        assert_eq!(BrokerClock::of(&clock.add_to(DescribeClusterResponse::default())), Some(clock));
        assert_eq!(BrokerClock::of(&DescribeClusterResponse::default()), None);
        let short = DescribeClusterResponse::default()
            .with_unknown_tagged_field(tags::BROKER_CLOCK, Bytes::from_static(&[0; 7]));
        assert_eq!(BrokerClock::of(&short), None);
    }

    #[test]
    fn a_jump_is_read_as_it_was_written() {
        let jump = BrokerClockJump(PendingJump { lead: Duration::from_secs(90), remaining: Duration::from_secs(7) });
        assert_eq!(BrokerClockJump::of(&jump.add_to(DescribeClusterResponse::default())), Some(jump));
        assert_eq!(BrokerClockJump::of(&DescribeClusterResponse::default()), None);
    }
}
