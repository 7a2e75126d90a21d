//! The schema registry, with real clients.

mod commands;
mod example;
mod fronts;
mod schemas;
mod secured;
mod serializers;
