//! The decision whether a principal may do an operation on a resource.
