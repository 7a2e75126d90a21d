//! Finds out for the active controller if a broker's process is there ([`Dial`]).

use std::future::pending;
use std::io::ErrorKind;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_base::BrokerId;
use ottla_controller::{Contact, Dial};
use ottla_metadata::{Image, Listener};
use ottla_net::timer;
use ottla_net::transport::{BoxFuture, Endpoint};

use crate::{Connections, DialError};

/// The time for an answer to a handshake once the connection is open. A broker that starts or stops accepts connections and answers none.
const WELCOME_MAX: Duration = Duration::from_millis(100);

impl Dial for Connections {
    /// Handshakes with the broker, and then knows which run of the process is there: at its address as a controller, or at its listeners.
    fn dial(&self, broker_id: BrokerId, listeners: &[Listener]) -> BoxFuture<Contact> {
        let connections = self.clone();
        let listeners = listeners
            .iter()
            .map(|listener| (Endpoint::new(&listener.host, listener.port), self.route().leads_to(listener)));
        let endpoints = self.address(broker_id).map_or_else(|| listeners.collect(), |endpoint| vec![(endpoint, true)]);
        Box::pin(async move { connections.greet_at_any(broker_id, &endpoints).await })
    }

    fn has_moved(&self, image: &Image) -> bool {
        self.node().is_some_and(|node| node.has_moved(image))
    }

    fn has_met(&self, node_id: BrokerId) -> bool {
        self.node().is_some_and(|node| node.has_met(node_id))
    }
}

impl Connections {
    /// Handshakes with the broker at all `endpoints` at once, or knocks at those whose protocol this node cannot speak. The process is gone
    /// only if it is at none of them.
    async fn greet_at_any(&self, broker_id: BrokerId, endpoints: &[(Endpoint, bool)]) -> Contact {
        let look = |(endpoint, can_greet)| async move {
            if can_greet { self.greet(broker_id, &endpoint).await } else { self.knock(&endpoint).await }
        };
        let mut greetings: FuturesUnordered<_> = endpoints.iter().cloned().map(look).collect();
        let mut contact = if endpoints.is_empty() { Contact::Silent } else { Contact::Refused };
        while let Some(found) = greetings.next().await {
            match found {
                Contact::Open(_) => return found,
                Contact::Refused => (),
                Contact::Silent => contact = Contact::Silent,
            }
        }
        contact
    }

    /// Handshakes with whoever is at `endpoint`. If that is another node, as it may be at `localhost`, the address says nothing about the
    /// broker.
    async fn greet(&self, broker_id: BrokerId, endpoint: &Endpoint) -> Contact {
        let met = tokio::select! {
            biased;
            met = self.meet(endpoint, None) => met,
            () = self.is_unanswered(endpoint) => return Contact::Open(None),
        };
        match met {
            Ok(identity) if identity.node_id != broker_id => Contact::Silent,
            Ok(identity) => Contact::Open(Some(identity.incarnation)),
            Err(DialError::Refused { .. } | DialError::Untrusted { .. } | DialError::Unanswered { .. }) => {
                Contact::Open(None)
            }
            Err(DialError::NotListening { .. }) => Contact::Refused,
            Err(
                DialError::Unreachable { .. }
                | DialError::NotReady
                | DialError::NoAddress { .. }
                | DialError::Pending { .. },
            ) => Contact::Silent,
        }
    }

    /// Finds out if any process listens at `endpoint`.
    async fn knock(&self, endpoint: &Endpoint) -> Contact {
        match self.connect(endpoint).await {
            Ok(_connection) => {
                // A handshake at another listener tells more, and gets its time.
                timer::sleep(WELCOME_MAX).await;
                Contact::Open(None)
            }
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => Contact::Refused,
            Err(_) => Contact::Silent,
        }
    }

    /// Resolves when a handshake at `endpoint` should have been answered, if somebody accepts connections there.
    async fn is_unanswered(&self, endpoint: &Endpoint) {
        match self.connect(endpoint).await {
            Ok(_connection) => timer::sleep(WELCOME_MAX).await,
            Err(_) => pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Cluster, PORT, name, simulate};

    #[test]
    fn an_address_at_which_another_node_answers_says_nothing_about_the_broker() {
        simulate(1, async {
            let cluster = Cluster::of_three(1).await;
            cluster.active().await;
            let connections = &cluster.nodes[&1].connections;
            let incarnation = cluster.nodes[&2].local.identity().incarnation;
            for (host, expected) in [(1, Contact::Silent), (2, Contact::Open(Some(incarnation))), (3, Contact::Silent)]
            {
                connections.set_address(BrokerId(2), Endpoint::new(name(host), PORT));
                assert_eq!(connections.dial(BrokerId(2), &[]).await, expected, "at node {host}");
            }
        });
    }
}
