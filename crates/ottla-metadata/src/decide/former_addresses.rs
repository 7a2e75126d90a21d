//! DropAddresses: a cluster that has moved forgets where its controllers were. Only the active controller asks for it.

use ottla_base::Incarnation;

use super::{Context, Decide, Decision};
use crate::{Record, RegisterControllerRecord};

/// Removes the listeners from the registrations of controllers, which keep their directories and start counters. One that
/// still runs [registers](super::RegisterController) them again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropAddresses {
    /// The runs that registered before the move.
    pub runs: Vec<Incarnation>,
}

impl Decide for DropAddresses {
    type Response = ();

    fn decide(&self, context: &Context<'_>) -> Decision<()> {
        let mut records = Vec::new();
        for controller in context.image.controllers.values() {
            if self.runs.contains(&controller.incarnation) && !controller.listeners.is_empty() {
                let mut registration = RegisterControllerRecord::clone(controller);
                registration.listeners.clear();
                records.push(Record::RegisterController(registration));
            }
        }
        Decision { records, response: () }
    }
}
