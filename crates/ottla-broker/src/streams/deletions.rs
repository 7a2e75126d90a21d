//! [`Deletions`]: reports the commands that delete entries or groups to the audit log.
//!
//! Applications trim with each XADD, and delete each entry that they have handled. So a connection gets one line for each such
//! command and stream.

use std::collections::BTreeSet;

use ottla_net::ConnectionInfo;
use ottla_protocol::ErrorCode;
use ottla_security::audit::Change;
use ottla_stream::{Command, Kind, Outcome};
use parking_lot::Mutex;

use crate::audit::Attempts;
use crate::authorization::Authorization;

/// The most streams and commands that a connection remembers. Then it begins anew.
const REPORTED_MAX: usize = 1000;

/// The commands and topics that a connection has had its line for.
#[derive(Default)]
pub(super) struct Deletions(Mutex<BTreeSet<(String, String)>>);

impl Deletions {
    /// Begins the reports that `commands` need, by their position.
    pub(super) fn begin(
        &self,
        authorization: &Authorization,
        connection: &ConnectionInfo,
        topic: &str,
        commands: &[Command],
    ) -> Option<Attempts<usize>> {
        let mut attempts = None;
        for (position, command) in commands.iter().enumerate() {
            let Some(name) = name_of(command) else { continue };
            let group = command.group().map(|group| String::from_utf8_lossy(group).into_owned());
            if group.is_some() || self.is_first(&name, topic) {
                let change = Change::StreamAltered { topic: topic.to_owned(), command: name, group };
                attempts.get_or_insert_with(|| Attempts::new(authorization, connection)).add(position, change);
            }
        }
        attempts
    }

    /// Ends `attempts`. A command that has failed or has not run leaves an unknown outcome, which stands for its repetitions.
    pub(super) async fn end(attempts: Attempts<usize>, outcomes: &[Outcome]) {
        let is_error = |outcome: &Outcome| matches!(outcome, Outcome::Reply(reply) if reply.starts_with(b"-"));
        let done = (0..outcomes.len()).filter(|position| !is_error(&outcomes[*position]));
        let codes = done.map(|position| (position, ErrorCode::None.code())).collect();
        attempts.settle(codes).await;
    }

    fn is_first(&self, name: &str, topic: &str) -> bool {
        let mut reported = self.0.lock();
        if reported.len() == REPORTED_MAX {
            reported.clear();
        }
        reported.insert((name.to_owned(), topic.to_owned()))
    }
}

/// The name of `command`, if it deletes anything.
fn name_of(command: &Command) -> Option<String> {
    let words = match command.kind() {
        Kind::AddAndTrim | Kind::Delete => 1,
        Kind::DestroyGroup => 2,
        Kind::Add | Kind::SetId | Kind::Read | Kind::Describe | Kind::Consume => return None,
    };
    Some(String::from_utf8_lossy(&command.args()[..words].join(&b' ')).to_ascii_uppercase())
}
