//! The objects in the bucket. **This shapes stored bytes**, which `docs/reference/bucket.md` describes. There is one version, 1.
//!
//! ```text
//!   root ──► archive of each partition ──► pages ──► chunks      old records of one partition
//!     │                    └───────────────────────► chunks
//!     └────► packs                                               new records of many partitions
//! ```

mod archive;
pub(crate) mod document;
mod object;
mod root;

pub(crate) use archive::{Archive, Extent, LastBatch, PartitionKey, Tail, Tier};
pub(crate) use object::{Abort, Block, DATA, Index, Object, ObjectName, Page};
pub(crate) use root::{Catalog, Contents, DeletedTopic, Kept, ROOTS, Root, RootKind, Summary, root_key, root_number};
