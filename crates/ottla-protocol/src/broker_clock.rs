//! [`BrokerClock`]: the field in which a broker reports its time in the response to DescribeCluster.

use bytes::Bytes;
use ottla_base::Timestamp;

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
}
