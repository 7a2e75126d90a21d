//! The test for a pause of deletion, which retention and compaction share.

use ottla_broker::PublishedImage;
use ottla_settings::LiveSettings;

/// Returns true while nothing may be deleted by a policy.
///
/// One image can change both the pause and the configs of topics. The node updates `settings` before its replicas get
/// those configs, and `published` afterwards, so only the two together cover the whole time with outdated configs.
pub(super) fn is_deletion_paused(settings: &LiveSettings, published: &PublishedImage) -> bool {
    settings.get().storage.deletion_paused || published.get().is_deletion_paused()
}
