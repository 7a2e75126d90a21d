//! Cuts for restore points.

use super::*;

#[test]
fn a_cut_delays_acknowledgements_until_its_hold_ends() {
    let (fixture, hold) = (fixture(AckLevel::Durable), Arc::default());
    fixture.append(0).unwrap();
    fixture.workers.run_all();
    let appended = fixture.append(1).unwrap();

    assert_eq!(fixture.partition.take_cut(&hold, true).unwrap().offsets, Offset(0)..Offset(1));
    fixture.workers.run_all();
    assert!(!fixture.partition.is_acknowledged(&appended).unwrap());

    assert!(hold.release());
    fixture.partition.end_hold(true).unwrap();
    assert!(fixture.partition.is_acknowledged(&appended).unwrap());
}

#[test]
fn a_cut_does_not_delay_retention() {
    let fixture = fixture(AckLevel::Durable);
    fixture.partition.reconfigure(one_batch_per_segment());
    fixture.append(0).unwrap();
    fixture.append(1).unwrap();
    fixture.workers.run_all();

    let _cut = fixture.partition.take_cut(&Arc::default(), true).unwrap();
    drop(fixture.partition.retain(Timestamp(NOW.0 + 1_000)).unwrap());
    assert!(fixture.partition.log().local_start().offset() > Offset::ZERO);
}
