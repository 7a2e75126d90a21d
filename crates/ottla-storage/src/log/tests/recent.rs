//! Reads from the copies of the last batches.

use ottla_base::{Entropy, Offset, SeededEntropy};

use super::fixture::*;
use crate::{Access, ReadRequest};

#[test]
fn the_last_small_batches_are_read_without_their_file_until_they_have_aged() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    log.join_journal();
    append_numbers(&mut log, 3);
    fixture.disk.fail_reads(&fixture.path("00000000000000000000.log"), 0..4096).unwrap();
    assert_eq!(read_all(&log.reader()), numbers(0..3));
    (0..2).for_each(|_| log.reader().age_records());
    assert!(read(&log.reader(), 0, 3).is_err());
}

#[test]
fn a_log_with_copies_reads_like_one_without() {
    for seed in 0..20 {
        let entropy = SeededEntropy::new(seed);
        let [mut copied, mut plain] = [(); 2].map(|()| Fixture::with_small_segments(20_000).create());
        for step in 0..300 {
            copied.join_journal();
            let end = plain.log_end_offset().0;
            let near_end = || Offset((end - entropy.below(14) as i64).max(0));
            for _ in 0..10 {
                let (from, up_to, bytes_max) = (near_end(), near_end(), entropy.below(5000) as usize);
                let request =
                    ReadRequest { from, up_to, bytes_max, at_least_one_batch: step % 2 == 0, access: Access::Copy };
                assert_eq!(
                    copied.reader().read(request).unwrap(),
                    plain.reader().read(request).unwrap(),
                    "seed {seed}"
                );
            }
            let (cut, value) =
                ((entropy.below(30) == 0).then(near_end), format!("{step:4}").repeat(entropy.below(60) as usize));
            for log in [&mut copied, &mut plain] {
                match cut {
                    Some(offset) => _ = log.truncate_to(offset, DIVERGED, NOW).unwrap(),
                    None => _ = append(log, &[value.as_str(); 2][..1 + step % 2]),
                }
            }
        }
    }
}
