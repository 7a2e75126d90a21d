//! [`Cap`]: limits the series of each kind. Those that are left out must not be the ones that an alert is about.

use ottla_http::monitoring::{Exposition, Kind};

/// The most topics, groups, queues and so on that have series of their own. Totals count the others too.
pub(super) const SERIES_MAX: usize = 1_000;

/// The numbers of the items that one scrape leaves out, by kind.
#[derive(Default)]
pub(super) struct Cap {
    omitted: Vec<(&'static str, usize)>,
}

impl Cap {
    /// Keeps the items that rank highest in any of their `signals`, in their order.
    pub(super) fn keep_worst<T, const N: usize>(
        &mut self,
        kind: &'static str,
        items: &mut Vec<T>,
        signals: impl Fn(&T) -> [f64; N],
    ) {
        self.omitted.push((kind, items.len().saturating_sub(SERIES_MAX)));
        if items.len() > SERIES_MAX {
            let mut are_kept = choose(&Vec::from_iter(items.iter().flat_map(signals)), N).into_iter();
            items.retain(|_| are_kept.next() == Some(true));
        }
    }

    pub(super) fn write(&self, text: &mut Exposition) {
        let help = format!("Items without series, because only the worst {SERIES_MAX} of each kind have them.");
        let mut family = text.family("ottla_series_omitted", Kind::Gauge, &help);
        for (kind, count) in &self.omitted {
            family.sample(&[("kind", kind)], count);
        }
    }
}

/// For each row of `values`, true if it is kept. Every signal gets its share of the series.
fn choose(values: &[f64], signal_count: usize) -> Vec<bool> {
    let mut ranks = Vec::from_iter((0..values.len() / signal_count).map(|item| (usize::MAX, item)));
    for signal in 0..signal_count {
        let value = |item: &usize| values[item * signal_count + signal];
        let mut worst_first = Vec::from_iter((0..ranks.len()).filter(|item| value(item) > 0.0));
        worst_first.sort_by(|one, other| value(other).total_cmp(&value(one)));
        for (rank, item) in worst_first.into_iter().enumerate() {
            ranks[item].0 = ranks[item].0.min(rank);
        }
    }

    let mut are_kept = vec![false; ranks.len()];
    ranks.sort_unstable();
    ranks.iter().take(SERIES_MAX).for_each(|(_, item)| are_kept[*item] = true);
    are_kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_signal_crowds_out_another_and_the_rest_is_counted() {
        let (mut cap, mut text) = (Cap::default(), Exposition::default());
        let mut items = Vec::from_iter(0..3000);
        cap.keep_worst("group", &mut items, |item| [f64::from(*item), f64::from(*item == 7)]);
        cap.write(&mut text);

        assert_eq!(items, Vec::from_iter(std::iter::once(7).chain(2001..3000)));
        assert!(text.finish().contains("\nottla_series_omitted{kind=\"group\"} 2000\n"));
    }
}
