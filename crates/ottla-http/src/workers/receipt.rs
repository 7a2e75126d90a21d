//! [`Receipt`]: the name of one delivery of a job. It is no secret, because only its user can redeem it.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_base::{Offset, PartitionIndex, TopicId, Uuid};
use ottla_protocol::worker::Delivery;
use serde::{Serialize, Serializer};

use crate::error::Error;

/// All that any node needs to reach the lock on a job. As a text it needs no escapes in a URL or a shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Receipt {
    /// The node that has issued it. It begins the text, for balancers that route by it.
    pub(super) node_id: i32,
    pub(super) user_hash: u64,
    pub(super) topic: String,
    pub(super) group: String,
    pub(super) delivery: Delivery,
}

impl Receipt {
    fn parse(text: &str) -> Option<Receipt> {
        let [node_id, take, partition, offset, attempt, user_hash, queue]: [&str; 7] =
            Vec::from_iter(text.splitn(7, '-')).try_into().ok()?;
        let queue = URL_SAFE_NO_PAD.decode(queue).ok()?;
        let (topic_id, names) = queue.split_first_chunk()?;
        let names = str::from_utf8(names).ok()?;
        let (topic, group) = names.split_once(':').unwrap_or((names, names));

        let delivery = Delivery {
            topic_id: TopicId(Uuid(*topic_id)),
            partition: PartitionIndex(partition.parse().ok()?),
            offset: Offset(offset.parse().ok().filter(|offset| *offset < i64::MAX)?),
            take: u64::from_str_radix(take, 16).ok()?,
            attempt: Some(attempt.parse().ok()?),
        };
        let user_hash = u64::from_str_radix(user_hash, 16).ok()?;
        Some(Receipt {
            node_id: node_id.parse().ok()?,
            user_hash,
            topic: topic.to_owned(),
            group: group.to_owned(),
            delivery,
        })
    }
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Receipt { node_id, user_hash, topic, group, delivery } = self;
        let Delivery { topic_id, partition, offset, take, attempt } = delivery;
        let names = if group == topic { topic.clone() } else { format!("{topic}:{group}") };
        let queue = URL_SAFE_NO_PAD.encode([&topic_id.0.0[..], names.as_bytes()].concat());
        write!(f, "{node_id}-{take:x}-{partition}-{offset}-{}-{user_hash:x}-{queue}", attempt.unwrap_or(0))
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
        Receipt::parse(text).ok_or_else(|| Error::invalid(format_args!("{text:?} is not the receipt of a job")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_reads_back_and_other_texts_are_rejected() {
        let topic_id = TopicId(Uuid([0xfb; 16]));
        let delivery =
            Delivery { topic_id, partition: PartitionIndex(3), offset: Offset(7), take: u64::MAX, attempt: Some(2) };
        for group in ["mail", "a:b/ü"] {
            let receipt =
                Receipt { node_id: 2, user_hash: 5, topic: "mail".to_owned(), group: group.to_owned(), delivery };
            assert_eq!(receipt.to_string().parse::<Receipt>().unwrap(), receipt);
        }
        for wrong in ["", "null", "1-a-0", "1-a-0-7", "1-a-0-7-1-5-", "1-a-0--7-1-5-AAAAAAAAAAAAAAAAAAAAAAAA"] {
            assert_eq!(wrong.parse::<Receipt>().unwrap_err().status, 400, "{wrong}");
        }
    }
}
