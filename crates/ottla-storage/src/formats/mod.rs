//! The small files of Kafka's on-disk format, and the names of a partition's files.

pub mod checkpoint_file;
pub(crate) mod clean_shutdown;
pub(crate) mod file_names;
pub(crate) mod fingerprint;
pub(crate) mod log_start_marker;
pub(crate) mod loss_marker;
pub(crate) mod marker;
pub(crate) mod meta_properties;
pub(crate) mod own_files;
pub(crate) mod partition_metadata;
pub(crate) mod survey;
