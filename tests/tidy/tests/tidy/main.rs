//! The rules, one file for each subject.

mod conventions;
mod debug_forms;
mod documents;
mod glossary;
mod layering;
mod libraries;
mod links;
mod log_codes;
mod seams;
mod settings;
mod systems;
