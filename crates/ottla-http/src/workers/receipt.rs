//! [`Receipt`]: the name of one delivery of a job. It is no secret, because only its user can redeem it.

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

use crate::error::Error;

/// One job of one take. As a text it needs no escapes in a URL or a shell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Receipt {
    /// The node whose consumer holds the job.
    pub(super) node_id: i32,
    /// The number of the take on that node.
    pub(super) take: u64,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:x}-{}-{}", self.node_id, self.take, self.partition, self.offset)
    }
}

impl Serialize for Receipt {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl FromStr for Receipt {
    type Err = Error;

    fn from_str(text: &str) -> Result<Receipt, Error> {
        let parse = || {
            let [node_id, take, partition, offset] = Vec::from_iter(text.splitn(5, '-')).try_into().ok()?;
            Some(Receipt {
                node_id: str::parse(node_id).ok()?,
                take: u64::from_str_radix(take, 16).ok()?,
                partition: str::parse(partition).ok()?,
                offset: str::parse(offset).ok()?,
            })
        };
        parse().ok_or_else(|| Error::invalid(format_args!("{text:?} is not the receipt of a job")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_reads_back_and_other_texts_are_rejected() {
        let receipt = Receipt { node_id: 2, take: u64::MAX, partition: 0, offset: i64::MAX };
        assert_eq!(receipt.to_string().parse::<Receipt>().unwrap(), receipt);
        for wrong in ["", "null", "1-a-0", "1-a-0-7-", "1-a-0--7", "1-x-0-7", "1-a-0-9223372036854775808"] {
            assert_eq!(wrong.parse::<Receipt>().unwrap_err().status, 400, "{wrong}");
        }
    }
}
