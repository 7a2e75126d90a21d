//! Metrics of the reasons why a node deletes less than its configuration says.

use ottla_http::monitoring::Exposition;
use ottla_settings::LiveSettings;

pub(super) fn write(text: &mut Exposition, settings: &LiveSettings) {
    text.gauge(
        "ottla_deletion_paused",
        "1 while retention, compaction and the expiry of offsets are paused.",
        usize::from(settings.get().storage.deletion_paused),
    );
    text.gauge(
        "ottla_differing_defaults",
        "Retention and cleanup defaults that differ between brokers, or have vanished from a configuration.",
        settings.layers().deletion_problems().len(),
    );
}
