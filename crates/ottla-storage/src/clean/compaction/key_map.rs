//! [`KeyMap`]: the newest offset of each key in a part of a log, in 25 bytes a key whatever its length.
//!
//! A key is known by 128 bits of SipHash with a secret that is drawn for each map, so nobody can make two keys pass for one.

use std::fmt;
use std::ops::Range;

use ottla_base::{Entropy, Offset};
use siphasher::sip128::SipHasher13;

/// The hash of a key, and the distance of its offset from the map's first offset plus one. A free slot is all zeros.
type Slot = [u32; 5];

/// A hash table with open addressing, which is filled to four fifths.
pub(crate) struct KeyMap {
    hasher: SipHasher13,
    slots: Vec<Slot>,
    /// The number of further keys that the map takes.
    room: usize,
    /// The offsets whose keys are all in the map.
    offsets: Range<Offset>,
}

impl KeyMap {
    /// An empty map for records at `offsets`. It takes at least one key, and otherwise no more than `bytes_max` of memory.
    pub(super) fn new(offsets: Range<Offset>, bytes_max: usize, entropy: &dyn Entropy) -> KeyMap {
        let records_max = usize::try_from(offsets.end - offsets.start).unwrap_or(usize::MAX);
        let room = (bytes_max / size_of::<Slot>() * 4 / 5).min(records_max).max(1);
        KeyMap {
            hasher: SipHasher13::new_with_keys(entropy.next_u64(), entropy.next_u64()),
            slots: vec![[0; 5]; room + room.div_ceil(4)],
            room,
            offsets: offsets.start..offsets.start,
        }
    }

    /// The first offset whose key may be missing.
    pub(super) fn end_offset(&self) -> Offset {
        self.offsets.end
    }

    /// Notes that the keys of all records below `end_offset` have been put.
    pub(super) fn extend_to(&mut self, end_offset: Offset) {
        self.offsets.end = end_offset;
    }

    /// Makes `offset` the newest one of `key`. Returns false if the map has no room for that.
    pub(super) fn put(&mut self, key: &[u8], offset: Offset) -> bool {
        let Ok(distance) = u32::try_from(offset - self.offsets.start + 1) else { return false };
        let (at, [a, b, c, d]) = self.find(key);
        if self.slots[at][4] == 0 {
            let Some(room) = self.room.checked_sub(1) else { return false };
            self.room = room;
        }
        self.slots[at] = [a, b, c, d, distance];
        true
    }

    /// True if `key` has a record behind `offset`.
    pub(super) fn has_newer(&self, key: &[u8], offset: Offset) -> bool {
        let distance = self.slots[self.find(key).0][4];
        distance > 0 && self.offsets.start + i64::from(distance - 1) > offset
    }

    /// The slot of `key`, or the free one that it would get, and its hash.
    fn find(&self, key: &[u8]) -> (usize, [u32; 4]) {
        let (low, high) = self.hasher.hash(key).as_u64();
        let hash = [low as u32, (low >> 32) as u32, high as u32, (high >> 32) as u32];
        let mut at = ((u128::from(low) * self.slots.len() as u128) >> 64) as usize;
        while self.slots[at][4] != 0 && self.slots[at][..4] != hash {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        (at, hash)
    }
}

impl fmt::Debug for KeyMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyMap({:?})", self.offsets)
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::SeededEntropy;

    use super::*;

    #[test]
    fn a_full_map_takes_newer_offsets_and_no_further_keys() {
        let mut map = KeyMap::new(Offset(10)..Offset::MAX, 2500, &SeededEntropy::new(1));
        assert_eq!(size_of_val(&*map.slots), 2500);
        assert!((10..110).all(|n| map.put(&[n], Offset(n.into()))));
        assert!(!map.put(b"another", Offset(110)) && !map.has_newer(b"another", Offset(0)));
        assert!(
            (10..110).all(|n| map.has_newer(&[n], Offset(i64::from(n) - 1)) && !map.has_newer(&[n], Offset(n.into())))
        );
        assert!(map.put(&[10], Offset(111)) && map.has_newer(&[10], Offset(110)));
        assert!(!map.put(&[10], Offset(1 << 33)), "the distance has 32 bits");
    }
}
