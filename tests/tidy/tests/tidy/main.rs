//! The rules, one file for each subject.

mod conventions;
mod dependencies;
mod documents;
mod glossary;
mod layering;
mod libraries;
mod log_codes;
mod seams;
mod settings;
