//! Reads the [`ReadPositions`] from the files of the internal topics on a stopped node.

use std::path::Path;

use ottla_broker::strays::ReadPositions;
use ottla_records::{Batch, HEADER_LEN, Header};
use ottla_storage::disk::{self, Disk, Open};
use ottla_storage::inspect::SegmentFile;

use crate::logs::LogDirectories;

/// No coordinator writes a larger batch, so such a length is corrupt.
const BATCH_BYTES_MAX: usize = 128 << 20;

/// Reads what is intact. The journals must have been replayed. Blocks.
pub(super) fn read(directories: &LogDirectories) -> disk::Result<ReadPositions> {
    let mut positions = ReadPositions::default();
    for directory in directories.data() {
        for partition in directory.folders()?.live {
            let topic = partition.topic.as_str();
            if !ReadPositions::TOPICS.contains(&topic) {
                continue;
            }

            let folder = directory.partition_path(&partition);
            match read_log(&**directory.disk(), &folder, |key, value| positions.add_record(topic, key, value)) {
                Err(error) if error.is_loss() => {}
                read => read?,
            }
        }
    }
    Ok(positions)
}

fn read_log(disk: &dyn Disk, folder: &Path, mut on_record: impl FnMut(&[u8], &[u8])) -> disk::Result<()> {
    let paths = disk.list(folder)?.into_iter().map(|entry| folder.join(entry.name));
    let mut segments = paths.filter(|path| matches!(SegmentFile::identify(path), Some((SegmentFile::Log, _))));
    segments.try_for_each(|path| read_segment(disk, &path, &mut on_record))
}

fn read_segment(disk: &dyn Disk, path: &Path, mut on_record: impl FnMut(&[u8], &[u8])) -> disk::Result<()> {
    let file = disk.open(path, Open::Read)?;
    let mut position = 0;
    loop {
        let mut bytes = vec![0; HEADER_LEN];
        let len = file.read_at(&mut bytes, position)?;
        let size = Header::read(&bytes[..len]).ok().map(|header| header.size_in_bytes());
        let Some(size) = size.filter(|size| *size <= BATCH_BYTES_MAX) else { return Ok(()) };

        bytes.resize(size, 0);
        file.read_at(&mut bytes, position)?;
        position += size as u64;
        let Some(batch) = Batch::parse(bytes.into()).ok().filter(Batch::crc_is_valid) else { continue };
        for record in batch.records(BATCH_BYTES_MAX).map_while(Result::ok) {
            if let (Some(key), Some(value)) = (&record.key, &record.value) {
                on_record(key, value);
            }
        }
    }
}
