//! The client against scripted brokers on a simulated network.

mod cluster;
mod records;
mod silence;
mod testing;
