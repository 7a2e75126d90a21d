//! The state of each service on a broker. It is plain data below the `Context` that holds it, so a service can leave a request in
//! another's state without knowing that service.

pub(crate) mod cache;
mod leader;
mod restore;
mod rounds;
mod tiers;
mod upkeep;
mod uploaded;

pub(crate) use self::leader::{BrokerCut, Holding, LeaderState};
pub(crate) use self::restore::RestoreState;
pub(crate) use self::rounds::{Findings, Point, Rounds};
pub(crate) use self::tiers::Tiers;
pub(crate) use self::uploaded::Fingerprint;
