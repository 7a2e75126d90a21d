//! Several nodes under load, with faults.

mod clients;
mod cost;
mod damage;
mod faults;
mod kill;
mod membership;
mod quorum;
mod restart;
mod size;
mod times;
mod transactions;
