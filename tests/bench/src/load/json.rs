//! Values that compress like an application's JSON.

use super::producer::key;

/// A value recurs only after more records than a batch has, so that no codec gains from the repetition.
const DISTINCT_VALUES: u64 = 4_096;

/// Values of `len` bytes, to be sent in turn.
pub(crate) fn values(len: usize) -> Vec<Vec<u8>> {
    (0..DISTINCT_VALUES).map(|record| value(record, len)).collect()
}

/// The lines of an order, cut to `len` bytes. Their field names repeat, and their values hardly do.
pub(super) fn value(record: u64, len: usize) -> Vec<u8> {
    let line = |number| {
        let random = key(record, number);
        let sku = random >> 32;
        let quantity = random % 20;
        let cents = (random >> 8) % 100_000;
        format!(r#"{{"sku":"{sku:08x}","quantity":{quantity},"cents":{cents},"state":"paid"}},"#)
    };
    (1..).flat_map(|number| line(number).into_bytes()).take(len).collect()
}
