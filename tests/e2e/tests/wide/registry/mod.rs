//! The schema registry, with real clients.

mod commands;
mod example;
mod schemas;
mod secured;
mod serializers;
