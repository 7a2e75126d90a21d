//! The small files of Kafka's on-disk format, and the names of a partition's files.

pub mod checkpoint_file;
pub(crate) mod clean_shutdown;
pub(crate) mod closed_marker;
pub(crate) mod compaction_marker;
pub(crate) mod file_names;
pub(crate) mod fingerprint;
pub(crate) mod last_evicted;
pub(crate) mod log_start_marker;
pub(crate) mod loss_marker;
pub(crate) mod meta_properties;
pub(crate) mod own_files;
pub(crate) mod partition_metadata;
pub(crate) mod unconfirmed_start;
pub(crate) mod unfinished_marker;
