//! The requests about transactions that a broker sends to others over its [`Links`]. They have an error code for each
//! partition.

use std::sync::Arc;

use ottla_base::BrokerId;
use ottla_protocol::{ErrorCode, Request};

use super::stamp::{Stamper, Target};
use crate::ClusterView;
use crate::cluster::inter_broker::InterBroker;
use crate::cluster::links::{BatchedRequest, Links};

/// The most partitions in a request, and in an item. With the longest names that is below a megabyte.
pub(super) const PARTITIONS_MAX: usize = 2000;

/// The part of a request that concerns one transaction.
pub trait TransactionItem: Send + Sync + Sized + 'static {
    /// The request.
    type Request: Request<Response: Send> + Send + Sync;

    /// The version in which it is sent.
    const VERSION: i16;

    /// The partitions.
    fn targets(&self) -> &[Target];

    /// The request for `items`.
    fn request(items: &[Self], stamper: &Stamper) -> Self::Request;

    /// The error code of each partition of each of `items`, in order.
    fn codes(items: &[Self], response: &<Self::Request as Request>::Response) -> Vec<i16>;
}

/// The links of a broker.
pub(crate) struct BrokerLinks {
    pub(super) markers: Arc<Links<super::markers::WriteMarker>>,
    pub(super) verifications: Arc<Links<super::verification::Verification>>,
}

impl BrokerLinks {
    pub(crate) fn new(brokers: &InterBroker) -> BrokerLinks {
        BrokerLinks { markers: Links::new(brokers.clone()), verifications: Links::new(brokers.clone()) }
    }
}

/// Sends `item` to the broker `to`, and returns the code of each of its partitions. After NETWORK_EXCEPTION the item
/// may have been carried out, or still be.
pub(super) async fn send<E: TransactionItem>(links: &Arc<Links<E>>, to: BrokerId, item: E) -> Vec<ErrorCode> {
    let count = item.targets().len();
    links.send(to, item).await.unwrap_or_else(|| vec![ErrorCode::NetworkException; count])
}

impl<E: TransactionItem> BatchedRequest for E {
    type Request = <E as TransactionItem>::Request;
    type Reply = Vec<ErrorCode>;

    const VERSION: i16 = <E as TransactionItem>::VERSION;
    const PURPOSE: &'static str = "transactions";
    const WEIGHT_MAX: usize = PARTITIONS_MAX;

    fn weight(&self) -> usize {
        self.targets().len()
    }

    fn request(items: &[E], cluster: &ClusterView, round: u64) -> Option<Self::Request> {
        Some(<E as TransactionItem>::request(items, &Stamper::new(cluster, round)?))
    }

    fn replies(items: &[E], response: &<Self::Request as Request>::Response) -> Vec<Vec<ErrorCode>> {
        let mut codes = E::codes(items, response).into_iter().map(ErrorCode::from_code);
        let mut next = || codes.next().flatten().unwrap_or(ErrorCode::UnknownServerError);
        items.iter().map(|item| item.targets().iter().map(|_| next()).collect()).collect()
    }
}
