//! Finding the coordinators of transactional ids and groups.

use std::time::Duration;

use ottla_protocol::messages::FindCoordinatorRequest;

use super::session::text;
use crate::client::cluster::ClusterClient;

/// FindCoordinator with one key.
const VERSION: i16 = 3;

/// Time limit for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Something that has a coordinator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Group(String),
    Transaction(String),
}

/// Asks once for the node that coordinates `subject`.
pub(crate) async fn find_coordinator(cluster: &mut ClusterClient, subject: &Subject) -> Option<usize> {
    let (key_type, key) = match subject {
        Subject::Group(group) => (0, group),
        Subject::Transaction(transactional_id) => (1, transactional_id),
    };
    let request = FindCoordinatorRequest::default().with_key_type(key_type).with_key(text(key));
    let found = cluster.call(VERSION, &request, RESPONSE_TIMEOUT).await.ok().filter(|found| found.error_code == 0)?;
    cluster.node_at(&found.host, found.port)
}
