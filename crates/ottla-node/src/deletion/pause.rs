//! The test for a pause of deletion, which retention and compaction share.

use ottla_broker::PublishedImage;
use ottla_settings::LiveSettings;

use super::lease::MetadataLease;

/// Returns true while nothing may be deleted by a policy, also because the policy may have changed.
///
/// One image can change both the pause and the configs of topics. The node updates `settings` before its replicas get
/// those configs, and `published` afterwards, so only the two together cover the whole time with outdated configs.
pub(crate) fn is_deletion_paused(settings: &LiveSettings, published: &PublishedImage, lease: &MetadataLease) -> bool {
    !lease.is_valid() || settings.get().storage.deletion_paused || published.get().is_deletion_paused()
}
