//! Tests, one file for each subject.

mod level_1;
