//! Metrics of the reasons why a node deletes less than its configuration says.

use ottla_http::monitoring::Exposition;
use ottla_metadata::Image;
use ottla_settings::LiveSettings;

pub(super) fn write(text: &mut Exposition, settings: &LiveSettings, image: &Image) {
    text.gauge(
        "ottla_deletion_paused",
        "1 while retention and compaction are paused, in the cluster or in some topics.",
        usize::from(settings.get().storage.deletion_paused || image.topics_with_paused_deletion().next().is_some()),
    );
    text.gauge(
        "ottla_differing_defaults",
        "Retention and cleanup defaults that differ between brokers, or have vanished from a configuration.",
        settings.layers().deletion_problems().len(),
    );
}
