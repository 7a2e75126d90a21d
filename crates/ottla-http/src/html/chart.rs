//! [`Chart`]: curves over time, as SVG that the server draws.

use maud::{Html, html};
use ottla_admin::text::{span, time};
use ottla_base::Timestamp;

/// The size of the drawing, which the browser stretches.
const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 100.0;

/// The spans that a chart shows, in minutes: the shortest that holds all points.
const WINDOWS: [i64; 5] = [5, 15, 30, 60, 180];

/// The number of columns that show their values under the pointer.
const COLUMNS: i64 = 30;

/// One or two curves with one scale.
pub(crate) struct Chart<'a> {
    pub(crate) title: &'a str,
    pub(crate) series: Vec<Series<'a>>,
    pub(crate) format: fn(f64) -> String,
    /// True if the scale counts bytes, and so is rounded to a power of two.
    pub(crate) is_binary: bool,
    pub(crate) now: Timestamp,
}

/// One curve.
pub(crate) struct Series<'a> {
    /// The name in the legend; empty for a chart's only curve.
    pub(crate) label: &'a str,
    /// The time and the value of each point, oldest first. `None` leaves a gap.
    pub(crate) points: Vec<(i64, Option<f64>)>,
}

impl Chart<'_> {
    pub(crate) fn render(&self) -> Html {
        let points = || self.series.iter().flat_map(|series| &series.points);
        let age_ms = points().map(|(at, _)| self.now.0 - at).max().unwrap_or(0);
        let window_ms = 60_000
            * WINDOWS.into_iter().find(|minutes| minutes * 60_000 >= age_ms).unwrap_or(WINDOWS[WINDOWS.len() - 1]);
        let highest = points().filter_map(|(_, value)| *value).reduce(f64::max);
        let scale =
            Scale { start: self.now.0 - window_ms, window_ms, top: round_up(highest.unwrap_or(0.0), self.is_binary) };
        html! {
            figure.chart {
                figcaption {
                    h3 { (self.title) }
                    @for (index, series) in self.series.iter().enumerate() {
                        span class={ "legend series-" (index) } {
                            (series.label) " " strong { (super::or_dash(series.points.last().and_then(|(_, value)| value.map(self.format)))) }
                        }
                    }
                }
                div.plot {
                    span.top { @if highest.is_some() { ((self.format)(scale.top)) } @else { "No samples yet" } }
                    svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" role="img" aria-label={ (self.title) " over time" } {
                        path.grid d={ "M0 0H" (WIDTH) "M0 " (HEIGHT / 2.0) "H" (WIDTH) "M0 " (HEIGHT) "H" (WIDTH) } {}
                        @for (index, series) in self.series.iter().enumerate() { g class={ "series-" (index) } { (scale.curve(series)) } }
                        @for column in 0..COLUMNS { (self.column(&scale, column)) }
                    }
                }
                div.axis { span { (span(window_ms as f64 / 1000.0)) " ago" } span { "now" } }
            }
        }
    }

    /// An invisible column whose tooltip has the highest values within it.
    fn column(&self, scale: &Scale, column: i64) -> Html {
        let [start, end] = [column, column + 1].map(|edge| scale.start + scale.window_ms * edge / COLUMNS);
        let values = Vec::from_iter(self.series.iter().filter_map(|series| {
            let within = series.points.iter().filter(|(at, _)| (start + 1..=end).contains(at));
            Some(format!(
                "{} {}",
                series.label,
                (self.format)(within.filter_map(|(_, value)| *value).reduce(f64::max)?)
            ))
        }));
        let clock = time::format(Timestamp(end)).split(['T', '.']).nth(1).unwrap_or_default().to_owned();
        html! {
            @if !values.is_empty() {
                rect x=(scale.x(start)) width=(WIDTH / COLUMNS as f64) height=(HEIGHT) { title { (clock) " UTC: " (values.join(", ")) } }
            }
        }
    }
}

struct Scale {
    start: i64,
    window_ms: i64,
    top: f64,
}

impl Scale {
    fn x(&self, at: i64) -> String {
        format!("{:.1}", ((at - self.start) as f64 / self.window_ms as f64).clamp(0.0, 1.0) * WIDTH)
    }

    fn curve(&self, series: &Series<'_>) -> Html {
        let (mut line, mut area) = (String::new(), String::new());
        for run in series.points.split(|(_, value)| value.is_none()).filter(|run| !run.is_empty()) {
            let corner = |(at, value): &(i64, Option<f64>)| {
                format!("{} {:.1}", self.x(*at), HEIGHT * (1.0 - value.unwrap_or(0.0) / self.top))
            };
            let corners = Vec::from_iter(run.iter().map(corner)).join("L");
            // The step of no length makes a dot of a single point.
            line += &format!("M{corners}h0");
            area += &format!("M{corners}V{HEIGHT}H{}Z", self.x(run[0].0));
        }
        html! { @if !line.is_empty() { path.area d=(area) {} path.line d=(line) {} } }
    }
}

/// The top of a scale that reaches `highest`.
fn round_up(highest: f64, is_binary: bool) -> f64 {
    match highest {
        ..=0.0 => 1.0,
        _ if is_binary => highest.log2().ceil().max(0.0).exp2(),
        _ => {
            let magnitude = 10_f64.powf(highest.log10().floor());
            [1.0, 2.0, 5.0]
                .into_iter()
                .map(|step| step * magnitude)
                .find(|top| *top >= highest)
                .unwrap_or(10.0 * magnitude)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scale_ends_at_a_round_number_and_a_gap_breaks_the_curve() {
        assert_eq!(
            [round_up(0.0, false), round_up(130.0, false), round_up(7.0, false), round_up(3000.0, true)],
            [1.0, 200.0, 10.0, 4096.0]
        );
        let series = Series { label: "", points: vec![(0, Some(0.0)), (5, Some(2.0)), (6, None), (10, Some(1.0))] };
        let curve = Scale { start: 0, window_ms: 10, top: 2.0 }.curve(&series).into_string();
        assert!(curve.contains(r#"d="M0.0 100.0L300.0 0.0h0M600.0 50.0h0""#), "{curve}");
    }
}
