//! Tests of the server side and the client by their public API, mostly over the simulated network and with paused time.

mod brokers;
mod client;
mod closing;
mod common;
mod fairness;
mod fuzz_seeds;
mod limits;
mod loading;
mod muting;
mod serving;
