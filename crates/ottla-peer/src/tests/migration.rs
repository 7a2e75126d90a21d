//! The releases that a node admits before and after the migration of its metadata.

use std::sync::Arc;

use ottla_base::{BrokerId, SeededEntropy};
use ottla_metadata::{Bootstrap, Context, Decide, Defaults, Image, Migrate};
use tokio::sync::watch;

use crate::testing::{Directory, identity, simulate};
use crate::{Identity, LocalNode, OWN_VERSION, VERSIONS};

fn after(image: &Image, request: &impl Decide) -> Image {
    let context = Context { image, entropy: &SeededEntropy::new(1), defaults: &Defaults::default() };
    image.apply(&request.decide(&context).records, image.metadata_offset + 1)
}

#[test]
fn the_previous_release_is_admitted_once_the_metadata_is_migrated_and_an_older_one_never() {
    simulate(1, async {
        let controllers = [2, 3].map(|id| (BrokerId(id), Directory::new(id as u8).directory_id)).into();
        let mut older = after(&Image::empty(), &Bootstrap { level: 4, controllers, ..Bootstrap::default() });
        let outdated = Arc::make_mut(&mut older.controllers).get_mut(&BrokerId(3)).unwrap();
        Arc::make_mut(outdated).features.remove("ottla.storage.version");

        let (images, receiver) = watch::channel(Arc::new(older.clone()));
        let own = identity(1, &Directory::new(1), None, &SeededEntropy::new(2));
        let node = LocalNode::new(Identity { versions: OWN_VERSION, ..own }, receiver, None);
        let offered = async |id| node.introduction(Some(BrokerId(id))).await.identity.versions;
        assert_eq!([offered(2).await, offered(3).await], [OWN_VERSION, OWN_VERSION]);

        images.send_replace(Arc::new(after(&older, &Migrate)));

        assert_eq!([offered(2).await, offered(3).await], [VERSIONS, OWN_VERSION]);
    });
}
