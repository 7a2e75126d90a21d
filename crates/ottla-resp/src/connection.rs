//! [`Connection`]: serves the requests of one client, in order, in one task.
//!
//! ```text
//! read ► parse ► stream commands collect in a batch ► the batch runs ► replies ► one write
//!                any other command runs the batch, and then runs itself
//! ```
//!
//! As in Redis, a connection is never closed for being idle.

use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use ottla_broker::admit_login;
use ottla_net::{End, PreAuthLimits, RawConnection};
use ottla_stream::{Command, Error};

use crate::RespService;
use crate::batch::{self, Batch};
use crate::client::Client;
use crate::commands::{self, Action, Control, Local, OK};
use crate::link::Link;
use crate::multi::Multi;
use crate::parser::Request;
use crate::service::Counted;
use crate::step::Step;

/// The [cost](Request::cost) of the requests after which a batch runs, and the task yields to the other connections of its thread.
const TURN_BYTES: usize = 1024 * 1024;

/// A block of at least [`LONG_BLOCK`] ends this much early. Clients often block for exactly their socket's timeout, and would reconnect.
const EARLY: Duration = Duration::from_millis(100);
const LONG_BLOCK: Duration = Duration::from_secs(1);

struct Connection<'a> {
    link: Link,
    client: Client<'a>,
    batch: Batch,
    multi: Option<Multi>,
    /// The cost of the requests since the task last yielded.
    turn_bytes: usize,
    /// The number of requests since the client was last logged in.
    requests_before_login: u8,
}

/// Serves a connection until its end.
pub(crate) async fn serve(service: &RespService, socket: RawConnection) -> End {
    if !admit_login(&service.broker.quotas, socket.info()) {
        return End::ByService;
    }
    let client = Client::new(service, socket.info().clone());
    let (link, batch) = (Link::new(socket, service.memory.clone()), Batch::default());
    let mut connection = Connection { link, client, batch, multi: None, turn_bytes: 0, requests_before_login: 0 };
    let Err(end) = connection.serve().await;
    let link = connection.into_link();
    link.close(&end).await;
    end
}

impl Connection<'_> {
    async fn serve(&mut self) -> Result<Infallible, End> {
        loop {
            let mut next = Some(self.link.next_request(self.client.is_logged_in()).await?);
            self.client.wait_for_turn(&mut self.link).await?;
            while let Some(request) = next {
                self.turn_bytes += request.cost;
                self.handle(request).await?;
                let goes_on = !self.batch.is_empty() && self.turn_bytes < TURN_BYTES;
                next = if goes_on { self.link.buffered_request() } else { None };
            }
            self.batch.run(&mut self.link, &mut self.client, false).await?;
            if !self.multi.as_ref().is_some_and(Multi::holds_requests) {
                self.link.release_requests();
            }
            if self.turn_bytes >= TURN_BYTES {
                self.turn_bytes = 0;
                self.link.finish(tokio::task::yield_now()).await?;
            }
        }
    }

    /// Drops everything that holds requests.
    fn into_link(self) -> Link {
        self.link
    }

    async fn handle(&mut self, request: Request) -> Result<(), End> {
        self.admit(&request.args[0])?;
        let cost = request.cost;
        match (Step::of(&self.client, request), &mut self.multi) {
            (Ok(Step::Local(Local { action: Action::Control(control), .. }, _)), _) => {
                self.batch.run(&mut self.link, &mut self.client, false).await?;
                // Rare, and so kept out of every connection's future.
                Box::pin(self.control(*control)).await?;
            }
            (Ok(step), None) => self.run(step, false).await?,
            (Ok(step), Some(multi)) => {
                let queued = multi.queue(step, cost);
                self.reply(queued.map(|()| Bytes::from_static(b"+QUEUED\r\n")));
            }
            (Err(error), multi) => {
                multi.iter_mut().for_each(Multi::abort);
                self.reply(Err(error));
            }
        }
        Ok(())
    }

    /// Counts a request. Errors: the connection ends without a reply.
    fn admit(&mut self, name: &[u8]) -> Result<(), End> {
        self.client.service.counts.commands.fetch_add(1, Ordering::Relaxed);
        self.requests_before_login = if self.client.is_logged_in() { 0 } else { self.requests_before_login + 1 };
        // A web page can make a browser send a request whose body has commands.
        let (cause, reason) = if name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:") {
            ("http", "HTTP request on a RESP listener: HTTP is served on admin.listeners")
        } else if self.requests_before_login > PreAuthLimits::REQUESTS_MAX {
            ("stranger", "too many commands before AUTH")
        } else {
            return Ok(());
        };
        self.client.info.refuse((cause, "Redis"), reason, None);
        Err(End::ByService)
    }

    /// Runs a step, or adds it to the batch. Within EXEC nothing blocks.
    async fn run(&mut self, step: Step, is_in_exec: bool) -> Result<(), End> {
        if self.batch.has_alias_in(&step) {
            self.run_batch(is_in_exec).await?;
        }
        match step {
            Step::Reply(reply) => self.reply(Ok(reply)),
            Step::Stream(command) => self.batch.push(command, false),
            Step::Read { mut reads, block } if reads.len() == 1 && (block.is_none() || is_in_exec) => {
                self.batch.push(reads.remove(0), true);
            }
            Step::Read { reads, block } => {
                self.run_batch(is_in_exec).await?;
                self.read(&reads, block.filter(|_| !is_in_exec)).await?;
            }
            Step::Local(local, args) => {
                if !local.is_independent() {
                    self.run_batch(is_in_exec).await?;
                }
                let reply = self.link.finish(Box::pin(commands::run(&mut self.client, local, &args))).await?;
                self.reply(reply);
            }
        }
        if self.batch.is_full() {
            self.run_batch(is_in_exec).await?;
        }
        Ok(())
    }

    /// Runs the batch, and waits until a further command may be served.
    async fn run_batch(&mut self, is_atomic: bool) -> Result<(), End> {
        self.batch.run(&mut self.link, &mut self.client, is_atomic).await?;
        self.client.wait_for_turn(&mut self.link).await
    }

    async fn read(&mut self, reads: &[Command], block: Option<Duration>) -> Result<(), End> {
        let (service, protocol) = (self.client.service, self.client.protocol);
        let block = block.map(|span| if span >= LONG_BLOCK { span - EARLY } else { span });
        let read = self.client.streams().read(reads, protocol, block);
        let outcomes = if block.is_some() {
            let _blocked = Counted::new(&service.counts.blocked);
            // Shared memory is lent for a limited time only.
            self.link.release_requests();
            self.link.block(read).await?
        } else {
            self.link.finish(read).await?
        };
        // The user may have been deleted while the read was blocked.
        self.client.check_login()?;
        batch::send_read(&mut self.link, &self.client, reads, &outcomes.map_err(|_| End::ByService)?);
        Ok(())
    }

    /// Runs a command that a MULTI does not queue.
    async fn control(&mut self, control: Control) -> Result<(), End> {
        let reply = match (control, self.multi.take()) {
            (Control::Multi, None) => {
                self.multi = Some(Multi::new(self.link.cost_max()));
                Ok(OK)
            }
            (Control::Multi, open) => {
                self.multi = open;
                Err(Error::new("ERR MULTI calls can not be nested"))
            }
            (Control::Exec, Some(multi)) => return self.exec(multi).await,
            (Control::Exec, None) => Err(Error::new("ERR EXEC without MULTI")),
            (Control::Discard, Some(_)) => Ok(OK),
            (Control::Discard, None) => Err(Error::new("ERR DISCARD without MULTI")),
            (Control::Reset, _) => {
                self.client.reset();
                Ok(Bytes::from_static(b"+RESET\r\n"))
            }
            (Control::Quit, _) => {
                self.link.send(OK);
                return Err(End::ByClient);
            }
        };
        self.reply(reply);
        Ok(())
    }

    async fn exec(&mut self, multi: Multi) -> Result<(), End> {
        match multi.into_steps(self.client.service.settings.multi_cross_stream_enable) {
            Ok(steps) => {
                self.link.send(self.client.encode(|writer| writer.array(steps.len())));
                for step in steps {
                    self.run(step, true).await?;
                }
            }
            Err(error) => self.reply(Err(error)),
        }
        self.batch.run(&mut self.link, &mut self.client, true).await
    }

    /// Queues a reply behind those of the batch.
    fn reply(&mut self, reply: Result<Bytes, Error>) {
        let reply = reply.unwrap_or_else(|error| error.reply());
        if self.batch.is_empty() {
            batch::send(&mut self.link, &self.client, reply)
        } else {
            self.batch.push_reply(reply)
        }
    }
}
