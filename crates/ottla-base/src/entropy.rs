//! The entropy seam: every random choice of a node draws from it.

use std::fmt;

use parking_lot::Mutex;

/// A source of randomness: the operating system in production, a seed in simulation.
pub trait Entropy: Send + Sync + fmt::Debug {
    /// Returns 64 random bits.
    fn next_u64(&self) -> u64;

    /// Fills `bytes` with random bytes.
    fn fill(&self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&self.next_u64().to_le_bytes()[..chunk.len()]);
        }
    }

    /// Returns a number in `0..bound`; `bound` is at least 1. Its bias is below 2^-32 for bounds below 2^32, which is
    /// too little to matter for jitter.
    fn below(&self, bound: u64) -> u64 {
        assert!(bound > 0, "a draw needs something to draw from");
        self.next_u64() % bound
    }

    /// Returns true once in `n` draws on average; `n` is at least 1.
    fn one_in(&self, n: u64) -> bool {
        self.below(n) == 0
    }
}

/// The operating system's random numbers.
#[derive(Debug)]
pub struct OsEntropy;

impl Entropy for OsEntropy {
    #[expect(clippy::disallowed_methods, reason = "this is the seam")]
    fn next_u64(&self) -> u64 {
        getrandom::u64().expect("the operating system has random numbers once it has booted")
    }
}

/// Pseudo-random numbers from a seed (SplitMix64). Not for secrets.
#[derive(derive_more::Debug)]
#[debug("SeededEntropy")]
pub struct SeededEntropy {
    state: Mutex<u64>,
}

impl SeededEntropy {
    /// Starts the sequence of `seed`; equal seeds give equal sequences.
    pub fn new(seed: u64) -> SeededEntropy {
        SeededEntropy { state: Mutex::new(seed) }
    }

    /// Starts an independent sequence, seeded from this one: drawing more from one does not change the other.
    pub fn fork(&self) -> SeededEntropy {
        SeededEntropy::new(self.next_u64())
    }
}

impl Entropy for SeededEntropy {
    fn next_u64(&self) -> u64 {
        let mut state = self.state.lock();
        *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = *state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_seeds_give_equal_sequences() {
        let draw = |seed| {
            let entropy = SeededEntropy::new(seed);
            (0..8).map(|_| entropy.next_u64()).collect::<Vec<_>>()
        };
        assert_eq!(draw(7), draw(7));
        assert_ne!(draw(7), draw(8));
    }

    #[test]
    fn fill_covers_lengths_that_are_not_a_multiple_of_eight() {
        let mut bytes = [0; 13];
        SeededEntropy::new(3).fill(&mut bytes);
        assert!(bytes[8..].iter().any(|b| *b != 0));
    }
}
