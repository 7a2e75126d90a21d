//! Measures the room on the disks of this node, and refuses new partitions while they are full.
//!
//! The metadata log could still record them, thanks to the room that is kept for it, but their own files would find none.

use std::time::Duration;

use ottla_base::Lane;
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_storage::DirectoryHealth;

use crate::Broker;
use crate::error::Failure;

/// The longest time that a request waits for the disks' space.
const MEASUREMENT_MAX: Duration = Duration::from_secs(1);

/// Checks that a log directory has room for new partitions. Those that `are_internal` may use the room that is kept free.
///
/// Errors: KAFKA_STORAGE_ERROR if the disks of all of them are full.
pub(crate) async fn check_room(broker: &Broker, are_internal: bool) -> Result<(), Failure> {
    measure_disk_space(broker).await;
    let healths = broker.log_directories().iter().map(|directory| directory.health());
    let mut rooms = healths.filter(|health| health.failure().is_none()).map(DirectoryHealth::room).peekable();
    if rooms.peek().is_some() && rooms.all(|room| if are_internal { room.is_exhausted() } else { room.full.is_some() })
    {
        return Err(Failure::new(
            ErrorCode::KafkaStorageError,
            "The broker's disk is full: delete topics to free disk space",
        ));
    }
    Ok(())
}

/// Measures the space of all log directories. The last state stands for a disk that does not tell it in time.
pub(crate) async fn measure_disk_space(broker: &Broker) {
    let (directories, now) = (broker.log_directories().to_vec(), broker.clock().wall());
    let measured = offload(&**broker.workers(), Lane::Background, move || {
        for directory in directories {
            let _ = directory.health().measure_disk_space(&**directory.file_system(), now);
        }
    });
    let _ = timer::timeout(MEASUREMENT_MAX, measured).await;
}
