//! Line plots as SVG. They have no background, and only colours that are readable on both white and black.

use super::metric::{Metric, number};
use super::results::Results;
use crate::report::Subject;

const PANEL_WIDTH: f64 = 290.0;
const HEIGHT: f64 = 300.0;
/// The edges of a panel's grid.
const LEFT: f64 = 46.0;
const RIGHT: f64 = PANEL_WIDTH - 14.0;
const TOP: f64 = 66.0;
const BOTTOM: f64 = HEIGHT - 46.0;
/// The distance of the first and the last point from the ends of the grid.
const INSET: f64 = 14.0;

const INK: &str = "#747d88";

/// The colour and the dashes of each subject's line, from back to front.
const LINES: [(Subject, &str, &str); 3] =
    [(Subject::Baseline, INK, "2 4"), (Subject::Kafka, "#d9730d", "7 4"), (Subject::Ottla, "#2f81f7", "none")];

/// Panels side by side, one for each metric, over the same cases.
#[derive(Debug)]
pub(super) struct Plot {
    /// The name of its file, without the extension.
    pub(super) name: &'static str,
    pub(super) title: String,
    pub(super) x_title: &'static str,
    /// The place of each case on the logarithmic x axis, in rising order.
    pub(super) cases: Vec<(f64, String)>,
    pub(super) metrics: [(Metric, &'static str); 3],
}

/// A y axis: linear from zero, or logarithmic if the values are far apart.
#[derive(Debug, PartialEq)]
struct Axis {
    ticks: Vec<f64>,
    is_logarithmic: bool,
}

impl Plot {
    /// `None` unless two of its cases were measured.
    pub(super) fn svg(&self, results: &Results) -> Option<String> {
        let has_points = |subject| self.points(results, subject, self.metrics[0].0).iter().flatten().count();
        if has_points(Subject::Ottla) < 2 {
            return None;
        }
        let width = PANEL_WIDTH * self.metrics.len() as f64;
        let mut lines = vec![
            format!(
                r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {HEIGHT}" width="{width}" height="{HEIGHT}" font-family="sans-serif" font-size="12" fill="{INK}">"#
            ),
            format!(r#"<text x="4" y="20" font-size="14" font-weight="bold">{}</text>"#, self.title),
        ];
        for (index, (subject, colour, dashes)) in LINES.into_iter().filter(|line| has_points(line.0) > 0).enumerate() {
            let x = width - 100.0 * (index + 1) as f64;
            lines.push(path(&format!("M{x} 16h26"), colour, dashes));
            lines.push(format!(r#"<text x="{}" y="20" fill="{colour}" font-weight="bold">{subject}</text>"#, x + 32.0));
        }
        for (index, (metric, title)) in self.metrics.into_iter().enumerate() {
            lines.push(format!(r#"<g transform="translate({})">"#, PANEL_WIDTH * index as f64));
            lines.extend(self.panel(results, metric, title));
            lines.push("</g>".to_owned());
        }
        Some(lines.join("\n") + "\n</svg>\n")
    }

    fn panel(&self, results: &Results, metric: Metric, title: &str) -> Vec<String> {
        let all = LINES.iter().flat_map(|line| self.points(results, line.0, metric)).flatten();
        let Some(axis) = Axis::covering(&Vec::from_iter(all.map(|(_, value)| value))) else { return Vec::new() };
        let scale = if axis.is_logarithmic { " (log scale)" } else { "" };
        let mut lines = vec![text(LEFT, TOP - 14.0, "start", &format!("{title}{scale}"))];
        for tick in &axis.ticks {
            let y = axis.y(*tick);
            lines.push(format!(r#"<path d="M{LEFT} {y:.1}H{RIGHT}" stroke="{INK}" stroke-opacity="0.3"/>"#));
            lines.push(text(LEFT - 6.0, y + 4.0, "end", &label(*tick)));
        }
        for (place, _) in &self.cases {
            lines.push(text(self.x(*place), BOTTOM + 18.0, "middle", &label(*place)));
        }
        lines.push(text((LEFT + RIGHT) / 2.0, BOTTOM + 37.0, "middle", self.x_title));
        for (subject, colour, dashes) in LINES {
            // A case that was not measured interrupts the line.
            for stretch in self.points(results, subject, metric).split(Option::is_none).filter(|it| !it.is_empty()) {
                let points = || stretch.iter().flatten().map(|(x, value)| (*x, axis.y(*value)));
                let corners = Vec::from_iter(points().map(|(x, y)| format!("{x:.1} {y:.1}")));
                lines.push(path(&format!("M{}", corners.join("L")), colour, dashes));
                lines.extend(
                    points().map(|(x, y)| format!(r#"<circle cx="{x:.1}" cy="{y:.1}" r="3.5" fill="{colour}"/>"#)),
                );
            }
        }
        lines
    }

    /// The x coordinate and the median of each case.
    fn points(&self, results: &Results, subject: Subject, metric: Metric) -> Vec<Option<(f64, f64)>> {
        self.cases.iter().map(|(place, case)| Some((self.x(*place), results.median(case, subject, metric)?))).collect()
    }

    fn x(&self, place: f64) -> f64 {
        let (first, last) = (self.cases[0].0, self.cases[self.cases.len() - 1].0);
        LEFT + INSET + (RIGHT - LEFT - 2.0 * INSET) * (place / first).log(last / first)
    }
}

impl Axis {
    /// `None` if no value is above zero.
    fn covering(values: &[f64]) -> Option<Axis> {
        let least = values.iter().copied().reduce(f64::min)?;
        let most = values.iter().copied().reduce(f64::max).filter(|most| *most > 0.0)?;
        if least > 0.0 && most > 20.0 * least {
            let powers = least.log10().floor() as i32..=most.log10().ceil() as i32;
            return Some(Axis { ticks: powers.map(|power| 10_f64.powi(power)).collect(), is_logarithmic: true });
        }
        let unit = 10_f64.powi((most / 5.0).log10().floor() as i32);
        let step = [1.0, 2.0, 5.0, 10.0].map(|times| times * unit).into_iter().find(|step| 5.0 * step >= most)?;
        let ticks = (0..=(most / step).ceil() as u32).map(|index| f64::from(index) * step).collect();
        Some(Axis { ticks, is_logarithmic: false })
    }

    fn y(&self, value: f64) -> f64 {
        let (first, last) = (self.ticks[0], self.ticks[self.ticks.len() - 1]);
        let share = if self.is_logarithmic { (value / first).log(last / first) } else { value / last };
        BOTTOM - (BOTTOM - TOP) * share
    }
}

fn label(tick: f64) -> String {
    if tick >= 1000.0 { number(tick / 1000.0) + "k" } else { number(tick) }
}

fn text(x: f64, y: f64, anchor: &str, text: &str) -> String {
    format!(r#"<text x="{x:.1}" y="{y:.1}" text-anchor="{anchor}">{text}</text>"#)
}

fn path(data: &str, colour: &str, dashes: &str) -> String {
    format!(r#"<path d="{data}" fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/>"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_begins_at_zero_unless_the_values_are_far_apart() {
        let linear = Axis { ticks: vec![0.0, 5.0, 10.0, 15.0], is_logarithmic: false };
        assert_eq!(Axis::covering(&[4.0, 11.0]), Some(linear));
        let logarithmic = Axis { ticks: vec![1.0, 10.0, 100.0, 1000.0], is_logarithmic: true };
        assert_eq!(Axis::covering(&[4.0, 110.0]), Some(logarithmic));
        assert_eq!(Axis::covering(&[]), None);
    }
}
