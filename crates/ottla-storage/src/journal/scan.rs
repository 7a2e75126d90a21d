//! [`Scan`]: the groups that a replay needs from the journal's files.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::group::{self, Header, LABEL, PAGE};
use crate::directory::journal_files::JournalId;
use crate::disk::{self, Disk, File, Open};

/// The groups that the newest one calls needed, in order.
#[derive(Default)]
pub(super) struct Scan {
    pub(super) groups: Vec<LocatedGroup>,
    /// True if a group that had been synced is corrupt or missing.
    pub(super) is_damaged: bool,
}

/// An intact group in one of the files.
pub(super) struct LocatedGroup {
    pub(super) header: Header,
    pub(super) file: Arc<dyn File>,
    pub(super) position: u64,
}

impl Scan {
    /// Reads the files of journal `id`. A group is synced before the next is written, so only the newest can be torn,
    /// and one that is missing before it is damage. A failed read is an error, and says nothing about the groups.
    pub(super) fn run(disk: &dyn Disk, paths: &[PathBuf; 2], id: JournalId) -> disk::Result<Scan> {
        let mut scan = Scan::default();
        for path in paths {
            match disk.open(path, Open::Read) {
                Err(error) if error.is_not_found() => scan.is_damaged = true,
                file => scan.add_file(&file?, id)?,
            }
        }

        // A journal counts only once both files have their labels. One whose id promises none may be empty.
        let labels = scan.groups.iter().filter(|group| group.header == LABEL).count();
        scan.is_damaged |= id.has_labels() && labels < 2;

        // A write that has failed for lack of disk space can leave a second group with the same sequence number.
        scan.groups.sort_by_key(|group| group.header);
        let Some(newest) = scan.groups.last().map(|group| group.header) else { return Ok(scan) };
        scan.groups.retain(|group| group.header.sequence >= newest.first_needed);
        let sequences: BTreeSet<_> = scan.groups.iter().map(|group| group.header.sequence).collect();
        scan.is_damaged |= !sequences.into_iter().eq(newest.first_needed..=newest.sequence);
        Ok(scan)
    }

    fn add_file(&mut self, file: &Arc<dyn File>, id: JournalId) -> disk::Result<()> {
        let len = file.len()?;
        // Only whole pages are written, so such a file was shortened.
        self.is_damaged |= !len.is_multiple_of(PAGE);
        let mut position = 0;
        let mut buffer = Vec::new();
        while position < len {
            if let Some(header) = group::read(&**file, position, id, &mut buffer)? {
                self.groups.push(LocatedGroup { header, file: file.clone(), position });
                position += (buffer.len() as u64).next_multiple_of(PAGE);
            } else {
                position += PAGE;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use ottla_base::SeededEntropy;

    use super::*;
    use crate::directory::journal_files::Names;
    use crate::disk::ensure_dir;
    use crate::disk::sim::{SimDisk, SimOptions};

    #[test]
    fn empty_files_are_damage_unless_the_journal_is_of_an_older_version() {
        let (disk, directory) = (SimDisk::new(SimOptions::default()), Path::new("/data"));
        ensure_dir(&*disk, directory).unwrap();
        let paths = Names::Usual.paths(directory);
        for path in &paths {
            disk.open(path, Open::CreateIfMissing).unwrap();
        }

        assert!(Scan::run(&*disk, &paths, JournalId::random(&SeededEntropy::new(1))).unwrap().is_damaged);
        assert!(!Scan::run(&*disk, &paths, JournalId(0x0123_4567_89ab_cdef)).unwrap().is_damaged);
    }
}
