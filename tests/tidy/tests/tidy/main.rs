//! The rules, one file for each subject.

mod conventions;
mod dependencies;
mod documents;
mod layering;
mod log_codes;
mod seams;
mod settings;
