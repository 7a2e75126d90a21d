//! The registration of a controller, by which the others know its address and its log.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join};
use futures_util::{FutureExt, TryFutureExt};
use ottla_controller::Submit;
use ottla_metadata::{Error, Listener, RegisterController, RegisterControllerRecord, supported_features};
use ottla_net::timer;
use ottla_net::transport::Endpoint;
use tokio::sync::watch;

use crate::handshake::duplicate_node_id;
use crate::{Connections, DialError, LocalNode};

/// The time between two registrations. All but the first change nothing, unless the controller was taken for gone and forgotten.
const INTERVAL: Duration = Duration::from_secs(5);
/// The time between two registrations until one is accepted.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The time after which a controller without a vote first says so.
const PATIENCE: Duration = Duration::from_secs(4);
/// The time between two lines about that.
const REMINDER_INTERVAL: Duration = Duration::from_secs(300);

/// Keeps the controller of `node` registered until the node's tasks end. It gets the metadata from then on, and can be given a vote.
///
/// `listeners` are the addresses at which other nodes reach it, and `start_counter` is the node's, which rises during a long run: a copy of
/// its disk is then known for what it is.
pub async fn keep_registered(
    connections: Connections,
    node: LocalNode,
    submissions: Arc<dyn Submit>,
    listeners: Vec<Listener>,
    start_counter: watch::Receiver<u64>,
) {
    let check = check_is_no_copy(&connections, &node);
    let register = register_repeatedly(&node, submissions, listeners, start_counter).map(Ok::<(), String>);

    // After a move, the check may have to wait for the registration.
    let outcome = if node.has_moved(&node.image()) {
        try_join(check, register).await.map(drop)
    } else {
        check.and_then(|()| register).await
    };
    if let Err(reason) = outcome {
        node.controller().expect("a controller registers").fail(reason);
    }
}

async fn register_repeatedly(
    node: &LocalNode,
    submissions: Arc<dyn Submit>,
    listeners: Vec<Listener>,
    mut start_counter: watch::Receiver<u64>,
) {
    let controller = node.controller().expect("a controller registers");
    let identity = node.identity();
    let node_id = identity.node_id;
    let mut reminder = timer::now() + PATIENCE;
    loop {
        let registration = RegisterControllerRecord {
            controller_id: node_id,
            directory_id: controller.directory_id(),
            incarnation: identity.incarnation,
            start_counter: *start_counter.borrow_and_update(),
            features: supported_features(),
            listeners: listeners.clone(),
            is_broker: identity.is_broker,
        };
        let registered = submissions.submit(RegisterController { registration }).await;
        let registered = registered.map(|answer| answer.response);
        let has_vote = controller.voters().get(&node_id) == Some(&controller.directory_id());
        let is_in_quorum =
            node.image().controllers.get(&node_id).is_some_and(|own| own.incarnation == identity.incarnation);
        let is_vote_due = node.image().controllers.get(&node_id).is_some_and(|own| own.is_vote_due());
        let problem = match &registered {
            Ok(Err(error)) => Some(error.to_string()),
            Ok(Ok(())) if is_vote_due => {
                Some("it replaces the voter on its previous disk once it has caught up".to_owned())
            }
            Ok(Ok(())) if is_in_quorum && !has_vote => {
                Some(format!("to make it one, run `ottla quorum add {node_id}`"))
            }
            // Without an active controller there is nothing to say about this one.
            Ok(Ok(())) | Err(_) => None,
        };
        let interval = match registered {
            Ok(Err(Error::DuplicateController { .. } | Error::DuplicateBroker { .. })) | Err(_) => RETRY_INTERVAL,
            Ok(_) => INTERVAL,
        };
        if let Some(problem) = problem.filter(|_| timer::now() >= reminder) {
            reminder = timer::now() + REMINDER_INTERVAL;
            tracing::info!("this controller is not a voter yet: {problem}");
        }
        tokio::select! {
            biased;
            changed = start_counter.changed() => {
                if changed.is_err() {
                    // The counter does not rise any more.
                    timer::sleep(interval).await;
                }
            }
            () = timer::sleep(interval) => (),
        }
    }
}

/// Errors: another process runs as this controller. A copy of its disk must not vote: the id would have two votes.
async fn check_is_no_copy(connections: &Connections, node: &LocalNode) -> Result<(), String> {
    while node.has_moved(&node.image()) {
        timer::sleep(RETRY_INTERVAL).await;
    }

    let Some(endpoint) = find_original(connections, node).await else { return Ok(()) };
    Err(format!(
        "node {} is running at {endpoint}, and these log directories are a stale copy of that node's: give this node a \
         different node.id and its own log directories",
        node.identity().node_id
    ))
}

/// The address at which another process runs as this controller.
async fn find_original(connections: &Connections, node: &LocalNode) -> Option<Endpoint> {
    let (image, node_id) = (node.dialable_image(), node.identity().node_id);
    let listeners = image.controllers.get(&node_id)?.listeners.iter().filter(|it| connections.route().leads_to(it));
    let look = async |listener: &Listener| {
        let endpoint = Endpoint::new(&listener.host, listener.port);
        let met = connections.meet(&endpoint, Some(node_id)).await;
        (met == Err(DialError::Refused { reason: duplicate_node_id(node_id) })).then_some(endpoint)
    };
    join_all(listeners.map(look)).await.into_iter().flatten().next()
}
