//! What is on disk, without any log or log directory: Kafka's small files, markers, the names of files and folders, and the walk over
//! a file of batches.

pub(crate) mod batch_search;
pub(crate) mod batch_walk;
pub mod checkpoint_file;
pub(crate) mod clean_shutdown;
pub(crate) mod condition;
pub(crate) mod file_names;
pub(crate) mod fingerprint;
pub(crate) mod journal_marker;
pub(crate) mod log_start_marker;
pub(crate) mod loss_marker;
pub(crate) mod marker;
pub(crate) mod meta_properties;
pub(crate) mod own_files;
pub(crate) mod partition_folder;
pub(crate) mod partition_metadata;
pub(crate) mod stray_notes;
pub(crate) mod survey;
pub(crate) mod truncation_file;
