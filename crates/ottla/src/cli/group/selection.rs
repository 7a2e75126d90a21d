//! Parses a topic, or some of its partitions, from an argument.

use ottla_admin::groups::Selection;

/// Parses `orders` or `orders:0,1`. A topic's name has no colon.
pub(in crate::cli) fn parse(text: &str) -> Result<Selection, &'static str> {
    let (topic, partitions) = match text.split_once(':') {
        None => (text, Some(Vec::new())),
        Some((topic, partitions)) => (topic, partitions.split(',').map(partition).collect()),
    };
    let partitions =
        partitions.filter(|_| !topic.is_empty()).ok_or("expected TOPIC, or TOPIC:0,1 with partition numbers")?;
    Ok(Selection { topic: topic.to_owned(), partitions })
}

fn partition(text: &str) -> Option<i32> {
    text.parse().ok().filter(|partition| *partition >= 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selection_is_a_topic_or_some_of_its_partitions() {
        let check = |text: &str, partitions: &[i32]| {
            assert_eq!(
                parse(text),
                Ok(Selection { topic: "orders".to_owned(), partitions: partitions.to_vec() }),
                "{text}"
            );
        };
        check("orders", &[]);
        check("orders:0", &[0]);
        check("orders:2,11", &[2, 11]);
        for wrong in ["", ":0", "orders:", "orders:1,", "orders:-1", "orders:a", "orders:0:1"] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
