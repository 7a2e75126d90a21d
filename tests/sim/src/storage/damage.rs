//! [`Damage`]: changes the files of a node that is off, as failing disks and careless people do.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::{Entropy, SeededEntropy};
use ottla_storage::disk::sim::SimDisk;
use ottla_storage::disk::{self, Disk, Open, ensure_dir, remove_tree};
use ottla_storage::manifest::MANIFEST_FILES;

use super::{files, pick};

/// The log directory that has the metadata.
const FIRST_DIRECTORY: &str = "/data";

/// The files without which a node cannot know who it is, or what it has promised.
const IDENTITY: [&str; 2] = ["meta.properties", "quorum-state"];

/// The damage that one disk may suffer.
pub(super) struct Damage<'a> {
    pub(super) disk: &'a SimDisk,
    pub(super) entropy: &'a SeededEntropy,
    /// Copies of the disk from before the node's last start.
    pub(super) old_copies: &'a [Arc<SimDisk>],
    /// A copy from after that start. Nothing tells it from a disk that has lost its power then.
    pub(super) recent_copy: &'a SimDisk,
    /// True if every loss must leave evidence.
    pub(super) is_detectable: bool,
    pub(super) metadata_loss: MetadataLoss,
}

/// The loss of a node's vote and metadata log that the quorum can survive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MetadataLoss {
    /// The other voters are running, or the node is none.
    Any,
    /// All voters are down. One that forgets entries without a trace may fork the log with one that never had them.
    NoRecentCopy,
    /// Another voter is damaged too.
    None,
}

/// One piece of damage.
pub(super) struct Harm {
    pub(super) description: String,
    /// The file or directory that has suffered.
    path: PathBuf,
    /// True if the manual lets the node reject its disk afterwards.
    pub(super) may_prevent_start: bool,
}

impl Damage<'_> {
    /// Does one piece of damage, durably; `None` if the disk has nothing for the kind that was drawn.
    pub(super) fn inflict(&self) -> Option<Harm> {
        self.sync();
        let harm = match self.entropy.below(if self.is_detectable { 13 } else { 22 }) {
            0..4 => self.spoil_flushed_segment(),
            4..6 => self.spoil_needed_journal(),
            6 => self.spoil_any(|path| ["index", ".snapshot"].iter().any(|end| files::name(path).ends_with(end))),
            7 => self.remove_replica(),
            8..10 => self.empty_directory(),
            10..13 => self.restore(&*self.draw(self.old_copies)?),
            13 => self.restore(self.recent_copy),
            14..16 => self.spoil_any(files::is_segment),
            16 => self.spoil_any(|path| files::JOURNALS.contains(&files::name(path))),
            17 => self.spoil_any(|path| files::name(path).ends_with("-checkpoint")),
            18 => self.spoil_any(|path| MANIFEST_FILES.contains(&files::name(path))),
            19..21 => self.spoil_any(is_marker),
            _ => self.spoil_any(is_metadata),
        };
        self.sync();
        harm
    }

    fn sync(&self) {
        done(self.disk.file_system(Path::new("/")).and_then(|file_system| file_system.sync()));
    }

    fn draw<T: Clone>(&self, choices: &[T]) -> Option<T> {
        (!choices.is_empty()).then(|| pick(self.entropy, choices))
    }

    fn draw_file(&self, is_wanted: impl Fn(&Path) -> bool) -> Option<PathBuf> {
        let is_spared =
            |path: &Path| self.metadata_loss == MetadataLoss::None && (is_metadata(path) || is_identity(path));
        let mut paths = files::below(self.disk, Path::new("/"));
        paths.retain(|path| is_wanted(path) && !is_spared(path));
        self.draw(&paths)
    }

    fn draw_log_directory(&self) -> Option<PathBuf> {
        self.draw(&files::directories(self.disk, Path::new("/")))
    }

    /// Draws one log directory, or the root for all of them.
    fn draw_volume(&self) -> Option<PathBuf> {
        let is_whole = self.entropy.one_in(2) || files::directories(self.disk, Path::new("/")).len() < 2;
        let volume = if is_whole { PathBuf::from("/") } else { self.draw_log_directory()? };
        (self.metadata_loss != MetadataLoss::None || !Path::new(FIRST_DIRECTORY).starts_with(&volume)).then_some(volume)
    }

    fn spoil_any(&self, is_wanted: impl Fn(&Path) -> bool) -> Option<Harm> {
        let path = self.draw_file(is_wanted)?;
        Some(self.spoil(&path, files::read(self.disk, &path).len()))
    }

    /// Spoils a segment below the recovery point, where a node knows what it should find.
    fn spoil_flushed_segment(&self) -> Option<Harm> {
        let path = self.draw_file(files::is_segment)?;
        let recovery_point = files::recovery_point(self.disk, files::parent(&path));
        let batches = files::intact_batches(&files::read(self.disk, &path));
        let (last, _) = batches.iter().rfind(|(_, batch)| batch.header().last_offset().0 < recovery_point)?;
        Some(self.spoil(&path, last.end))
    }

    /// Spoils a group before the newest, which alone may be torn.
    fn spoil_needed_journal(&self) -> Option<Harm> {
        let groups = files::needed_groups(self.disk, &self.draw_log_directory()?);
        let group = self.draw(groups.split_last()?.1)?;
        Some(match self.entropy.one_in(4) {
            true => self.remove(&group.path),
            false => self.flip(&group.path, group.position as u64 + self.entropy.below(group.bytes.len() as u64)),
        })
    }

    /// Flips a bit in the first `len` bytes of a file, ends the file there, or removes it.
    fn spoil(&self, path: &Path, len: usize) -> Harm {
        if len == 0 || self.entropy.one_in(4) {
            return self.remove(path);
        }
        let position = self.entropy.below(len as u64);
        if !self.entropy.one_in(3) {
            return self.flip(path, position);
        }
        done(self.disk.open(path, Open::Write).and_then(|file| file.set_len(position)));
        Harm::to(path, &format!("is shortened to {position} bytes"))
    }

    fn flip(&self, path: &Path, position: u64) -> Harm {
        let bit = self.entropy.below(8);
        let batches = files::intact_batches(&files::read(self.disk, path));
        let batch = batches.iter().find(|(span, _)| span.contains(&(position as usize)));
        let place = batch.map_or(String::new(), |(span, batch)| {
            format!(", byte {} of batch {}", position as usize - span.start, batch.header().base_offset)
        });
        done(self.disk.rot(path, position, 1 << bit));
        Harm::to(path, &format!("has bit {bit} flipped at {position}{place}"))
    }

    fn remove(&self, path: &Path) -> Harm {
        done(self.disk.remove_file(path));
        Harm::to(path, "is removed")
    }

    fn remove_replica(&self) -> Option<Harm> {
        let segment = self.draw_file(files::is_segment)?;
        done(remove_tree(self.disk, files::parent(&segment)));
        Some(Harm::to(files::parent(&segment), "is removed"))
    }

    fn empty_directory(&self) -> Option<Harm> {
        let volume = self.draw_volume()?;
        self.empty(&volume);
        Some(Harm { may_prevent_start: volume == Path::new(FIRST_DIRECTORY), ..Harm::to(&volume, "is emptied") })
    }

    fn empty(&self, volume: &Path) {
        for directory in files::directories(self.disk, Path::new("/")).iter().filter(|it| it.starts_with(volume)) {
            done(remove_tree(self.disk, directory).and_then(|()| ensure_dir(self.disk, directory)));
        }
    }

    fn restore(&self, copy: &SimDisk) -> Option<Harm> {
        let volume = self.draw_volume()?;
        let is_recent = std::ptr::eq(copy, self.recent_copy);
        if is_recent && self.metadata_loss != MetadataLoss::Any && Path::new(FIRST_DIRECTORY).starts_with(&volume) {
            return None;
        }
        self.empty(&volume);
        for path in files::below(copy, &volume) {
            done(ensure_dir(self.disk, files::parent(&path)));
            let file = self.disk.open(&path, Open::CreateNew);
            done(file.and_then(|file| file.write_all_at(&[IoSlice::new(&files::read(copy, &path))], 0)));
        }
        let age = if is_recent { "after" } else { "before" };
        let harm = Harm::to(&volume, &format!("is replaced by a copy from {age} the last start"));
        Some(Harm { may_prevent_start: true, ..harm })
    }
}

impl Harm {
    fn to(path: &Path, what: &str) -> Harm {
        Harm {
            description: format!("{} {what}", path.display()),
            path: path.to_owned(),
            may_prevent_start: is_identity(path),
        }
    }

    /// False if it cannot have cost a record of the replicas whose directories begin with `name`.
    pub(super) fn reaches(&self, name: &str) -> bool {
        let is_partition = |path: &&Path| {
            let is_numbered = files::name(path).ends_with(|last: char| last.is_ascii_digit());
            is_numbered && files::is_replica(path) && !files::JOURNALS.contains(&files::name(path))
        };
        match self.path.ancestors().filter(is_partition).last() {
            Some(directory) => files::name(directory).starts_with(name),
            None => self.may_prevent_start || !self.path.ancestors().any(|it| it.ends_with(files::METADATA_DIRECTORY)),
        }
    }
}

fn is_identity(path: &Path) -> bool {
    IDENTITY.contains(&files::name(path))
}

fn is_metadata(path: &Path) -> bool {
    files::name(files::parent(path)) == files::METADATA_DIRECTORY
}

fn is_marker(path: &Path) -> bool {
    let ends = [
        ".journal",
        ".kafka_cleanshutdown",
        ".start_counter",
        "partition.metadata",
        "copy-epoch",
        ".swap",
        ".rebuilding",
    ];
    is_identity(path) || ends.iter().any(|end| files::name(path).ends_with(end))
}

fn done(result: disk::Result<()>) {
    result.expect("the disk of a node that is off has no fault");
}
