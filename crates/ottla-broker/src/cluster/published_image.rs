//! [`PublishedImage`]: the metadata that a node has applied.

use std::sync::Arc;

use ottla_base::Offset;
use ottla_metadata::Image;
use tokio::sync::watch;

/// The newest metadata image that this node has applied to its partitions. Responses use this image, so that the node
/// already acts on everything it tells clients.
#[derive(Clone, Debug)]
pub struct PublishedImage {
    images: watch::Receiver<Arc<Image>>,
}

impl PublishedImage {
    /// Follows `images`, each of which is newer than the one before.
    pub fn new(images: watch::Receiver<Arc<Image>>) -> PublishedImage {
        PublishedImage { images }
    }

    /// The current image.
    #[inline]
    pub fn get(&self) -> Arc<Image> {
        self.images.borrow().clone()
    }

    /// Waits for an image that this method has not returned for yet. Returns false if the node is stopping.
    pub async fn changed(&mut self) -> bool {
        self.images.changed().await.is_ok()
    }

    /// Waits until the image includes the metadata log's records up to `offset`. Has no deadline: the caller sets one.
    pub fn reaches(&self, offset: Offset) -> impl Future<Output = ()> + Send + 'static {
        self.satisfies(move |image| image.metadata_offset >= offset)
    }

    /// Waits until `condition` is true of the image. Has no deadline either.
    pub(crate) fn satisfies(
        &self,
        mut condition: impl FnMut(&Image) -> bool + Send + 'static,
    ) -> impl Future<Output = ()> + Send + 'static {
        let mut images = self.images.clone();
        async move {
            // An error means that the node is stopping, and with it the task that waits here.
            let _ = images.wait_for(|image| condition(image)).await;
        }
    }
}
