//! Tests, one file for each subject.

mod simulation;
