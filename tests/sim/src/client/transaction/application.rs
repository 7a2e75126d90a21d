//! [`Application`]: starts one producer after another under the same transactional id.
//!
//! A producer is replaced when it has ended, and sometimes while it still works: it is then a zombie, which goes on until it is fenced.
//! Now and then the application takes a new transactional id instead, so that only the timeout can end what the old producer left open.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ottla_base::Entropy;
use ottla_net::{TaskScope, timer};

use super::courier::Courier;
use super::producer::{Exit, Producer, Role};
use super::{Ledger, draw_span};
use crate::client::ClientContext;
use crate::transaction_options::ApplicationPlan;

/// A client that writes in transactions.
pub(crate) struct Application {
    context: ClientContext,
    ledger: Ledger,
    scope: TaskScope,
    plan: ApplicationPlan,
    /// The role of its newest producer.
    role: Role,
}

impl Application {
    /// Creates the application that commits offsets for `partition`. Its producers run in `scope`.
    pub(crate) fn new(
        context: ClientContext,
        ledger: Ledger,
        scope: TaskScope,
        partition: i32,
        plan: ApplicationPlan,
        timeout: Duration,
    ) -> Application {
        let role = Role { partition, group: 0, timeout, number: 0, newest: Arc::default() };
        Application { context, ledger, scope, plan, role }
    }

    pub(crate) async fn run(mut self) {
        loop {
            let Some(producer) = self.start_producer().await else { continue };
            let mut task = self.scope.spawn(Box::pin(producer.run()));
            let exit = match timer::timeout(draw_span(&self.context.entropy, self.plan.lifetime_max), &mut task).await {
                Ok(exit) => exit,
                Err(_) if self.context.is_healed() => task.await,
                Err(_) => continue,
            };
            match exit {
                Ok(Exit::Served) | Err(_) => return,
                Ok(Exit::Ended) if self.context.entropy.one_in(4) => {
                    self.role.group += 1;
                    self.role.newest = Arc::new(AtomicU32::new(0));
                }
                Ok(Exit::Ended) => {}
            }
        }
    }

    /// Starts a producer, and waits until it has fenced its predecessors.
    async fn start_producer(&mut self) -> Option<Producer> {
        self.role.number += 1;
        self.ledger.add_group(self.role.group);
        let context = self.context.another(format!("{}.{}", self.context.name, self.role.number));
        let courier = Courier::new(&context, self.ledger.clone(), self.scope.clone(), self.plan);
        let mut producer = Producer::new(context, self.ledger.clone(), courier, self.plan, self.role.clone());
        if producer.take_epoch().await.is_err() {
            self.context.cluster.back_off().await;
            return None;
        }
        self.role.newest.store(self.role.number, Ordering::Relaxed);
        Some(producer)
    }
}
