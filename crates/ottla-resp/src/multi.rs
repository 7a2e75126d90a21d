//! [`Multi`]: the commands between MULTI and EXEC.

use ottla_stream::Error;

use crate::step::Step;

/// An open MULTI.
pub(crate) struct Multi {
    /// `None` once a command was rejected: EXEC then runs none.
    steps: Option<Vec<Step>>,
    /// The memory of the steps, in bytes.
    cost: usize,
    cost_max: usize,
}

impl Multi {
    pub(crate) fn new(cost_max: usize) -> Multi {
        Multi { steps: Some(Vec::new()), cost: 0, cost_max }
    }

    /// Queues a step whose request has this `cost`. Errors: the limit is exceeded, which aborts the MULTI.
    pub(crate) fn queue(&mut self, step: Step, cost: usize) -> Result<(), Error> {
        let Some(steps) = &mut self.steps else { return Ok(()) };
        self.cost += cost + if let Step::Reply(reply) = &step { reply.len() } else { 0 };
        if self.cost > self.cost_max {
            self.abort();
            return Err(Error::new(format!("ERR the commands of a MULTI may have at most {} bytes", self.cost_max)));
        }
        steps.push(step);
        Ok(())
    }

    pub(crate) fn abort(&mut self) {
        self.steps = None;
    }

    pub(crate) fn holds_requests(&self) -> bool {
        self.steps.as_ref().is_some_and(|steps| !steps.is_empty())
    }

    /// The steps for EXEC to run. Errors: the MULTI is aborted, or names several streams though that is not allowed.
    pub(crate) fn into_steps(self, allows_several_streams: bool) -> Result<Vec<Step>, Error> {
        let steps =
            self.steps.ok_or_else(|| Error::new("EXECABORT Transaction discarded because of previous errors."))?;
        let mut keys = steps.iter().flat_map(Step::keys);
        if !allows_several_streams && keys.next().is_some_and(|first| keys.any(|key| key != first)) {
            return Err(Error::new(
                "CROSSSLOT Keys in request don't hash to the same slot: a MULTI is atomic on one stream only. Use a pipeline without \
                 MULTI, or set redis.multi.cross.stream.enable=true",
            ));
        }
        drop(keys);
        Ok(steps)
    }
}
