//! [`Report`]: the series of one client, in a form that Prometheus takes whatever the client has sent.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, Uuid};

use super::otlp::{DELTA, KeyValue, Metric, MetricsData};

/// The memory from which on a report takes no further series.
const REPORT_BYTES_MAX: usize = 512 * 1024;

/// The memory of a label besides its texts, with its share of the series.
const LABEL_BYTES: usize = 96;

/// The most attributes of a series, and the longest part that is kept of any text.
const ATTRIBUTES_MAX: usize = 16;
const TEXT_BYTES_MAX: usize = 256;

/// The metrics of one client.
#[derive(Debug)]
pub struct Report {
    /// The value of each series. Sums count from the client's first push to this broker.
    pub values: BTreeMap<Series, f64>,
    pub(super) instance_id: Uuid,
    /// The memory of `values`.
    pub bytes: usize,
    /// The number of values that found no space.
    pub(super) dropped_values: u64,
}

/// The identity of a series.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    /// Names and values, sorted: `name`, `client_id`, `client_instance_id` and the client's attributes.
    pub labels: Vec<(String, String)>,
    /// True if the value only grows.
    pub is_counter: bool,
}

impl Report {
    /// The report of a client that has pushed `data` after the report `earlier`.
    pub(super) fn new(instance_id: Uuid, client_id: &str, data: &MetricsData, earlier: Option<&Report>) -> Report {
        let mut report = Report { values: BTreeMap::new(), instance_id, bytes: 0, dropped_values: 0 };
        for of_resource in &data.resource_metrics {
            let shared = of_resource.resource.as_ref().map_or(&[][..], |resource| &resource.attributes);
            for metric in of_resource.scope_metrics.iter().flat_map(|scope| &scope.metrics) {
                report.add(client_id, metric, shared, earlier);
            }
        }
        report
    }

    fn add(&mut self, client_id: &str, metric: &Metric, shared: &[KeyValue], earlier: Option<&Report>) {
        let Some(numbers) = metric.gauge.as_ref().or(metric.sum.as_ref()) else { return };
        for point in &numbers.data_points {
            let Some(value) = point.as_double.or(point.as_int.map(|value| value as f64)) else { continue };
            if self.bytes >= REPORT_BYTES_MAX {
                self.dropped_values += 1;
                continue;
            }
            let attributes = point.attributes.iter().chain(shared).take(ATTRIBUTES_MAX);
            let mut labels = attributes.filter_map(label).collect_map();
            let own = [
                ("name", cut(&metric.name)),
                ("client_id", cut(client_id)),
                ("client_instance_id", self.instance_id.to_string()),
            ];
            labels.extend(own.map(|(name, value)| (name.to_owned(), value)));
            self.bytes += labels.iter().map(|(name, value)| LABEL_BYTES + name.len() + value.len()).sum::<usize>();
            let series = Series { labels: labels.into_iter().collect(), is_counter: numbers.is_monotonic };
            let before =
                earlier.filter(|_| numbers.aggregation_temporality == DELTA).and_then(|it| it.values.get(&series));
            self.values.insert(series, before.unwrap_or(&0.0) + value);
        }
    }
}

/// The label for an attribute; `None` if it has no value, or a name that does not begin with a letter.
fn label(KeyValue { key, value }: &KeyValue) -> Option<(String, String)> {
    let value = value.as_ref()?;
    let value = value.string_value.as_deref().map(cut).or(value.int_value.map(|number| number.to_string()))?;
    let name = cut(key).replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    (name.starts_with(char::is_alphabetic) && !value.is_empty()).then_some((name, value))
}

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}
