//! [`NodeProblems`]: the health problems that both `/healthz` and `ottla cluster describe` show.

use std::sync::Arc;

use ottla_broker::{Broker, ProblemSource};

use crate::name_monitor::NameMonitor;
use crate::security::Security;

/// The units that find such problems.
pub(crate) struct NodeProblems {
    names: Arc<NameMonitor>,
    security: Arc<Security>,
}

impl NodeProblems {
    /// Has `broker` report the problems for as long as the result lives.
    pub(crate) fn attach(broker: &Broker, names: &Arc<NameMonitor>, security: &Arc<Security>) -> Arc<NodeProblems> {
        let problems = Arc::new(NodeProblems { names: names.clone(), security: security.clone() });
        broker.node_problems.attach(problems.clone());
        problems
    }
}

impl ProblemSource for NodeProblems {
    fn problems(&self) -> Vec<String> {
        [self.names.problems(), self.security.problems()].concat()
    }
}
