//! Several nodes under load, with faults.

mod clients;
mod damage;
mod distance;
mod faults;
mod full_stop;
mod kill;
mod membership;
mod quorum;
mod racks;
mod restart;
mod rollback;
mod size;
mod slow_disks;
mod times;
mod transactions;
mod upgrade;
mod wide_topic;
