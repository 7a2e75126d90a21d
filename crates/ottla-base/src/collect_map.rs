//! [`CollectMap`]: builds a `BTreeMap` without compiling a sort for it.

use std::collections::BTreeMap;

/// Use this in place of `collect` for a `BTreeMap`, which compiles a whole sort at each call site.
pub trait CollectMap<K: Ord, V>: IntoIterator<Item = (K, V)> + Sized {
    /// Collects the entries. The last value of a repeated key wins, as with `collect`.
    fn collect_map(self) -> BTreeMap<K, V> {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Ord, V, I: IntoIterator<Item = (K, V)>> CollectMap<K, V> for I {}
