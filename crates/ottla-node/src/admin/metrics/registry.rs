//! Metrics of the schema registry. Only the leader of `__schemas` has samples.

use ottla_broker::registry::Usage;
use ottla_http::monitoring::{Exposition, Kind};

pub(super) fn write(text: &mut Exposition, usage: Option<Usage>) {
    let mut gauge = |name, help, value: fn(Usage) -> usize| {
        let mut family = text.family(name, Kind::Gauge, help);
        if let Some(usage) = usage {
            family.sample(&[], value(usage));
        }
    };
    gauge("ottla_registry_subjects", "Subjects in the schema registry, also soft-deleted ones.", |it| it.subjects);
    gauge("ottla_registry_versions", "Versions of all subjects, also soft-deleted ones.", |it| it.versions);
    gauge("ottla_registry_schema_bytes", "Memory held by the registry's schemas.", |it| it.schema_bytes);
}
