//! [`Propagation`]: waits until the other brokers serve new topics and partitions.
//!
//! Some clients, such as kafka-go, write as soon as they have created a topic, and fail if its leader is not ready. A
//! broker publishes an image only after it has opened its replicas and taken their roles, so it is enough to wait until
//! every broker has reached this one's metadata offset. Each gets a Metadata request without topics that names the
//! offset, and responds when it is there.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::Offset;
use ottla_net::timer;
use ottla_protocol::messages::{MetadataRequest, MetadataResponse};
use ottla_protocol::tags::AWAITED_METADATA_OFFSET;

use crate::ClusterView;
use crate::cluster::inter_broker::InterBroker;
use crate::cluster::links::{BatchedRequest, Links};

/// The longest wait, on both sides. It covers a few slow syncs, and a hung broker costs as much until it is fenced.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Waits for the other brokers to apply metadata.
pub(super) struct Propagation {
    cluster: ClusterView,
    links: Arc<Links<AwaitedOffset>>,
}

impl Propagation {
    pub(super) fn new(brokers: &InterBroker) -> Propagation {
        Propagation { cluster: brokers.cluster.clone(), links: Links::new(brokers.clone()) }
    }

    /// Waits until each unfenced broker has applied the metadata that this one has, or has proved unreachable. Takes at
    /// most half of the time until the request's `deadline`, so that the client still gets its response.
    pub(super) async fn wait(&self, deadline: timer::Instant) {
        let timeout = WAIT_MAX.min(deadline.duration_since(timer::now()) / 2);
        if timeout.is_zero() {
            return;
        }
        let image = self.cluster.image();
        let others = image.brokers.unfenced().filter(|broker| broker.broker_id != self.cluster.broker_id());
        let applied = join_all(others.map(|it| self.links.send(it.broker_id, AwaitedOffset(image.metadata_offset))));
        if timer::timeout(timeout, applied).await.is_err() {
            tracing::debug!("timed out waiting for other brokers to apply new partitions; responding anyway");
        }
    }
}

/// The wait that another broker's `request` asks of this one, if any.
pub fn requested_wait(
    request: &MetadataRequest,
    cluster: &ClusterView,
) -> Option<impl Future<Output = ()> + Send + use<>> {
    let field = request.unknown_tagged_fields.get(&AWAITED_METADATA_OFFSET)?;
    let offset = Offset(i64::from_be_bytes(field[..].try_into().ok()?));
    let published = cluster.published().clone();
    Some(async move {
        let _ = timer::timeout(WAIT_MAX, published.reaches(offset)).await;
    })
}

/// A metadata offset that another broker is to reach.
struct AwaitedOffset(Offset);

impl BatchedRequest for AwaitedOffset {
    type Request = MetadataRequest;
    type Reply = ();

    const VERSION: i16 = 12;
    const PURPOSE: &'static str = "topics";
    const WEIGHT_MAX: usize = usize::MAX;

    fn request(items: &[Self], _: &ClusterView, _: u64) -> Option<MetadataRequest> {
        let Offset(offset) = items.iter().map(|item| item.0).max()?;
        let mut request = MetadataRequest::default().with_topics(Some(Vec::new()));
        request.unknown_tagged_fields.insert(AWAITED_METADATA_OFFSET, Bytes::copy_from_slice(&offset.to_be_bytes()));
        Some(request)
    }

    fn replies(items: &[Self], _: &MetadataResponse) -> Vec<()> {
        vec![(); items.len()]
    }
}
