//! Tests of the checkers, with anomalies that are planted in clean histories.

mod coordinated;
mod groups;
mod queues;
mod random;
mod records;
mod simulated;
mod transactions;
