//! [`BrokerProblems`]: the field in which a broker reports the problems of its settings in the response to DescribeCluster, one on each
//! line.

use crate::messages::DescribeClusterResponse;
use crate::tags;

/// The problems of the broker that responds, each with what to do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerProblems(pub Vec<String>);

impl BrokerProblems {
    /// Adds the field to `response`, unless there are no problems.
    pub fn add_to(self, response: DescribeClusterResponse) -> DescribeClusterResponse {
        if self.0.is_empty() {
            response
        } else {
            response.with_unknown_tagged_field(tags::BROKER_PROBLEMS, self.0.join("\n").into())
        }
    }

    /// The problems that `response` tells of.
    pub fn of(response: &DescribeClusterResponse) -> BrokerProblems {
        let text =
            response.unknown_tagged_fields.get(&tags::BROKER_PROBLEMS).map(|field| String::from_utf8_lossy(field));
        BrokerProblems(text.unwrap_or_default().lines().map(str::to_owned).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_is_read_as_it_was_written() {
        for problems in [BrokerProblems::default(), BrokerProblems(vec!["one".to_owned(), "another".to_owned()])] {
            assert_eq!(BrokerProblems::of(&problems.clone().add_to(DescribeClusterResponse::default())), problems);
        }
    }
}
