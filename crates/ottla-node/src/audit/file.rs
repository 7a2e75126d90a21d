//! [`AuditFile`]: one stream of the audit log as a file of JSON lines.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_security::audit::Stream;
use ottla_storage::disk::{self, Disk, File, Open, ensure_dir};

/// A file of lines. When it has half of the bytes that are kept, it replaces its predecessor, whose name ends in `.1`.
#[derive(Debug)]
pub(super) struct AuditFile {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    path: PathBuf,
    bytes_max: u64,
}

impl AuditFile {
    pub(super) fn new(disk: Arc<dyn Disk>, directory: &Path, stream: Stream, retention_bytes: u64) -> AuditFile {
        let name = match stream {
            Stream::Changes => "changes.jsonl",
            Stream::Refusals => "refusals.jsonl",
        };
        AuditFile { disk, directory: directory.to_owned(), path: directory.join(name), bytes_max: retention_bytes / 2 }
    }

    /// Appends `lines` and syncs them. The file is opened each time, so that an operator can move it away.
    pub(super) fn append(&self, lines: &[String]) -> disk::Result<()> {
        let mut text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
        ensure_dir(&*self.disk, &self.directory)?;
        let mut file = self.disk.open(&self.path, Open::CreateIfMissing)?;
        if file.len()? + text.len() as u64 > self.bytes_max {
            self.disk.rename(&self.path, &self.path.with_extension("jsonl.1"))?;
            file = self.disk.open(&self.path, Open::CreateIfMissing)?;
        }
        let end = file.len()?;
        if end == 0 {
            self.disk.sync_dir(&self.directory)?;
        } else if byte_at(&*file, end - 1)? != b'\n' {
            // A crash has torn the last line.
            text.insert(0, '\n');
        }
        if text.is_empty() {
            return Ok(());
        }
        let written = file.write_all_at(&[IoSlice::new(text.as_bytes())], end).and_then(|()| file.sync_data());
        if written.is_err() {
            file.set_len(end)?;
        }
        written
    }
}

fn byte_at(file: &dyn File, position: u64) -> disk::Result<u8> {
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).map(|()| byte[0])
}

#[cfg(test)]
mod tests {
    use ottla_storage::disk::sim::{SimDisk, SimOptions};

    use super::*;

    fn file() -> AuditFile {
        AuditFile::new(SimDisk::new(SimOptions::default()), Path::new("/var/audit"), Stream::Refusals, 16)
    }

    fn read(file: &AuditFile, name: &str) -> Vec<u8> {
        disk::read_file(&*file.disk, &file.directory.join(name), 100).unwrap().unwrap()
    }

    #[test]
    fn only_the_newest_lines_are_kept() {
        let file = file();
        (100..=200).for_each(|line| file.append(&[line.to_string()]).unwrap());
        assert_eq!(read(&file, "refusals.jsonl.1"), b"198\n199\n");
        assert_eq!(read(&file, "refusals.jsonl"), b"200\n");
        assert_eq!(file.disk.list(&file.directory).unwrap().len(), 2);
    }

    #[test]
    fn a_torn_line_does_not_spoil_the_next() {
        let file = file();
        file.append(&["abc".into()]).unwrap();
        file.disk.open(&file.path, Open::Write).unwrap().set_len(2).unwrap();
        file.append(&["d".into()]).unwrap();
        assert_eq!(read(&file, "refusals.jsonl"), b"ab\nd\n");
    }
}
