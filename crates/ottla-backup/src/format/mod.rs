//! The objects in the bucket. **This shapes stored bytes**, which `docs/internals/bucket.md` describes. Documents have version 1,
//! except for contents with shared chunks.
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
pub(crate) use root::{
    Catalog, Contents, DeletedTopic, Kept, ROOTS, Root, RootKind, Summary, pin_key, pinned_number, root_key,
    root_number,
};
