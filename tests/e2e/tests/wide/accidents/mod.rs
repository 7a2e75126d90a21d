//! Accidents of an operator, each followed by the remedy that the manual or the error message names.

mod losses;
mod policy;
mod rollback;
mod state;
mod strays;
mod sync;
