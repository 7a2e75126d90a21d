//! [`SetAsideVerifier`]: has replicas compare their set-aside records with their logs, so that a replica that has
//! healed leaves nothing behind.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, Workers};
use ottla_metadata::Image;
use ottla_net::{offload, timer};
use ottla_replica::Replicas;
use ottla_settings::LiveSettings;
use ottla_storage::{LogDirectory, PartitionFolder, SetAside, read_topic_id};
use tokio::sync::watch;

/// The pause while no replica can make progress.
const INTERVAL: Duration = Duration::from_secs(1);

/// The verifier of one node.
#[derive(Debug)]
pub(super) struct SetAsideVerifier {
    pub(super) replicas: Arc<Replicas>,
    pub(super) directories: Vec<Arc<LogDirectory>>,
    pub(super) workers: Arc<dyn Workers>,
    pub(super) settings: LiveSettings,
}

impl SetAsideVerifier {
    /// Rests until records can have a second copy, on another broker or in another log directory.
    pub(super) async fn run(self, mut images: watch::Receiver<Arc<Image>>) {
        if self.directories.len() == 1 && images.wait_for(|image| image.brokers.len() > 1).await.is_err() {
            return;
        }

        for directory in self.directories.clone() {
            let replicas = self.replicas.clone();
            let resume_all = move || {
                for path in directory.folders().unwrap_or_default().stray {
                    resume(&directory, &path, &replicas);
                }
            };
            offload(&*self.workers, Lane::Background, resume_all).await;
        }
        loop {
            let mut is_unfinished = false;
            let due: Vec<_> = self.replicas.all().into_iter().filter(|replica| replica.has_set_aside()).collect();
            for replica in due {
                // The comparison excuses what lies below the log start, which may be wrong after a recovery or a loss.
                if self.settings.get().storage.deletion_paused || !replica.losses().is_empty() {
                    continue;
                }
                is_unfinished |= offload(&*self.workers, Lane::Background, move || replica.verify_set_aside()).await;
            }
            if !is_unfinished {
                timer::sleep(INTERVAL).await;
            }
        }
    }
}

/// Returns a directory from before the restart to its replica. If that fails, it stays as it is.
fn resume(directory: &LogDirectory, path: &Path, replicas: &Replicas) -> Option<()> {
    let aside = SetAside::open(directory.disk(), path).ok()??;
    let topic_id = read_topic_id(&**directory.disk(), path).ok()??;
    let index = PartitionFolder::future_index(path.file_name()?.to_str()?)?;
    let mut all = replicas.all().into_iter();
    all.find(|it| it.topic_id() == topic_id && it.topic_partition().partition == index)?.add_set_aside(aside);
    Some(())
}
