//! The file [`TRUNCATION`], by which a start knows of an unfinished truncation.

use ottla_base::Offset;

use super::file_names::TRUNCATION;
use super::survey::Survey;
use crate::disk::{self, Disk};

/// The content of the file [`TRUNCATION`]. Format, version 0, text: a line with the version, a line with the offset.
pub(crate) fn truncation_text(offset: Offset) -> String {
    format!("0\n{offset}\n")
}

pub(crate) fn read_truncation(disk: &dyn Disk, survey: &Survey) -> disk::Result<Option<Offset>> {
    if !survey.has(TRUNCATION) {
        return Ok(None);
    }
    let Some(bytes) = disk::read_file(disk, &survey.directory.join(TRUNCATION), 64)? else { return Ok(None) };
    let text = String::from_utf8_lossy(&bytes);
    let offset = text.strip_prefix("0\n").and_then(|rest| rest.trim_end().parse().ok());
    // The file is written atomically. If it is damaged nevertheless, no record is assumed to be durable.
    Ok(Some(offset.map_or(Offset::ZERO, Offset)))
}
