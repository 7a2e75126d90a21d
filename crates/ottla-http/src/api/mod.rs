//! The JSON API under `/api/v1`. **The names of its fields are a stable interface.**

pub(crate) mod actions;
pub(crate) mod backup;
pub(crate) mod jobs;
pub(crate) mod mirrors;
pub(crate) mod openapi;
pub(crate) mod queues;
pub(crate) mod records;
pub(crate) mod schedules;
pub(crate) mod views;
