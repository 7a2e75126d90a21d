//! [`NameMonitor`]: looks up the names of the other nodes before they are needed, and tells the operator when DNS fails.
//!
//! A failover opens connections that there never were before. Thanks to the lookups here, the dialer has an address for them.
//!
//! Containers lose their names while they are stopped. So the name of a fenced broker is no problem, and those of the voters only
//! explain a quorum that cannot be reached.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_broker::PublishedImage;
use ottla_metadata::{Image, Listener};
use ottla_net::timer;
use ottla_net::transport::{Endpoint, LookupProblem, Transport};
use parking_lot::Mutex;

use crate::context::NodeContext;

/// The time between two checks. A problem is reported once two in a row have found it.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The number of checks after which a name without a problem is looked up again.
const REFRESH_CHECKS: u64 = 6;

/// The state of DNS, as far as this node depends on it.
pub(crate) struct NameMonitor {
    transport: Arc<dyn Transport>,
    /// The other voters, as the settings name them.
    voters: Vec<Endpoint>,
    /// The problems with the names of running brokers.
    lasting: Mutex<BTreeMap<BrokerId, LookupProblem>>,
}

impl NameMonitor {
    pub(crate) fn new(transport: Arc<dyn Transport>, voters: Vec<Endpoint>) -> Arc<NameMonitor> {
        Arc::new(NameMonitor { transport, voters, lasting: Mutex::default() })
    }

    /// The monitor of a node. It looks nothing up before [`NameMonitor::start`].
    pub(crate) fn of(context: &NodeContext) -> Arc<NameMonitor> {
        let others = context.settings.voters.iter().filter(|voter| voter.node_id != Some(context.node_id.0));
        let voters = others.map(|voter| Endpoint::new(&voter.host, voter.port)).collect();
        NameMonitor::new(context.environment.transport.clone(), voters)
    }

    /// Follows the names in the metadata from now on.
    pub(crate) fn start(self: &Arc<Self>, context: &NodeContext, published: &PublishedImage) {
        let listener = context.settings.inter_broker_listener().map(|own| own.listener.clone());
        context.scope.spawn(self.clone().run(context.node_id, listener, published.clone()));
    }

    /// The health problems, each with its remedy.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.lasting.lock().iter().map(|(broker_id, problem)| describe(*broker_id, problem)).collect()
    }

    /// Adds to `symptom`, which a lack of contact with the quorum can cause, what is wrong with the names of the voters.
    pub(crate) fn explain(&self, symptom: &str) -> String {
        let problems = self.voters.iter().filter_map(|voter| self.transport.lookup_problem(voter));
        problems.fold(symptom.to_owned(), |text, problem| format!("{text}; {problem}"))
    }

    async fn run(self: Arc<Self>, own_id: BrokerId, listener: Option<String>, published: PublishedImage) {
        let (mut resolved, mut suspects) = (BTreeSet::new(), BTreeSet::new());
        for check in (0..REFRESH_CHECKS).cycle() {
            if check == 0 {
                resolved.clear();
            }
            let image = published.get();
            let brokers = other_brokers(&image, own_id, listener.as_deref());
            let names = BTreeSet::from_iter(brokers.values().cloned().chain(other_controllers(&image, own_id)));
            drop(image);

            // The lookups go on without their futures.
            names.difference(&resolved).for_each(|name| drop(self.transport.resolve(name)));
            timer::sleep(CHECK_INTERVAL).await;

            let mut problems = BTreeMap::new();
            resolved = names;
            for (broker_id, endpoint) in other_brokers(&published.get(), own_id, listener.as_deref()) {
                if let Some(problem) = self.transport.lookup_problem(&endpoint).filter(is_harmful) {
                    resolved.remove(&endpoint);
                    problems.insert(broker_id, problem);
                }
            }

            let earlier = std::mem::replace(&mut suspects, problems.keys().copied().collect());
            problems.retain(|broker_id, _| earlier.contains(broker_id));
            self.report(problems);
        }
    }

    fn report(&self, problems: BTreeMap<BrokerId, LookupProblem>) {
        let mut lasting = self.lasting.lock();
        for (broker_id, problem) in problems.iter().filter(|(broker_id, _)| !lasting.contains_key(broker_id)) {
            tracing::warn!(code = "dns-lookup-failed", "{}", describe(*broker_id, problem));
        }
        *lasting = problems;
    }
}

/// The addresses at `listener` of the unfenced brokers.
fn other_brokers(image: &Image, own_id: BrokerId, listener: Option<&str>) -> BTreeMap<BrokerId, Endpoint> {
    let others = image.brokers.unfenced().filter(|broker| broker.broker_id != own_id);
    others.filter_map(|broker| Some((broker.broker_id, endpoint(broker.listener(listener?)?)))).collect()
}

fn other_controllers(image: &Image, own_id: BrokerId) -> impl Iterator<Item = Endpoint> {
    let others = image.controllers.iter().filter(move |(controller_id, _)| **controller_id != own_id);
    others.flat_map(|(_, controller)| &controller.listeners).map(endpoint)
}

fn endpoint(listener: &Listener) -> Endpoint {
    Endpoint::new(&listener.host, listener.port)
}

/// Lookups that are only slow do no harm once one has ended.
fn is_harmful(problem: &LookupProblem) -> bool {
    problem.failure.is_some() || !problem.has_address
}

fn describe(broker_id: BrokerId, problem: &LookupProblem) -> String {
    let effect = match problem.has_address {
        true => "is reached at its last known address, which a restart forgets",
        false => "cannot be reached",
    };
    format!("{problem}, so broker {broker_id} {effect}: check the name servers, and that broker's advertised.listeners")
}
