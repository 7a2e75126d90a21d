//! Transactions: their state at the coordinators and in the partitions, and the search for and abort of hanging ones.

mod abort;
mod describe;
mod hanging;
mod list;
mod producers;

use ottla_protocol::messages::{StrBytes, TransactionalId};

pub use self::abort::{AbortMarker, AbortedTransaction};
pub use self::describe::TransactionDescription;
pub use self::hanging::OpenTransaction;
pub use self::list::{TransactionFilter, TransactionListing};
pub use self::producers::Producer;

/// Kafka's name of the state in which a producer writes.
const ONGOING: &str = "Ongoing";

/// A transactional id as messages carry it.
fn transactional_id(id: &str) -> TransactionalId {
    TransactionalId(StrBytes::from_string(id.to_owned()))
}
