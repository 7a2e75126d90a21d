//! The commands that add, remove and read entries.

use history::streams::{Entry, EntryId, NEVER, Outcome, Read, Removal, Span, Target};
use ottla_base::{Clock, Entropy};

use super::{ALL, BLOCK_MS, KEY, StreamClient, replies};
use crate::options::one_of;

impl StreamClient {
    /// Sends a pipeline of XADDs. Succeeds if one of them does.
    pub(super) async fn add(&mut self) -> Option<()> {
        let numbers = self.draw_numbers();
        let maxlen = self.plan.maxlen.filter(|_| self.context.entropy.one_in(4));
        let operator = one_of(&self.context.entropy, &["=", "=", "~"]);
        let trim = maxlen.map(|maxlen| format!(" MAXLEN {operator} {maxlen}")).unwrap_or_default();
        let lines: Vec<_> = numbers.iter().map(|n| format!("XADD {KEY}{trim} {} value {n}", self.draw_id())).collect();
        let (replies, span) = self.pipeline(&lines).await?;
        if let Some(maxlen) = maxlen {
            // An XADD that cannot read the log trims nothing and succeeds, so its reply promises no trim.
            let span = if replies.contains(&None) { Span { ended_ns: NEVER, ..span } } else { span };
            self.history.lock().removals.push(Removal {
                target: Target::AllButLast(maxlen),
                is_confirmed: false,
                span,
            });
        }
        let mut last_added = None;
        for (number, reply) in numbers.into_iter().zip(replies) {
            let outcome = match reply.map(|reply| self.decode(reply, replies::added)) {
                Some(Some(id)) => Outcome::Added(*last_added.insert(id)),
                Some(None) => Outcome::Rejected,
                None => Outcome::Unknown,
            };
            self.history.lock().writes.insert(number, (outcome, span));
        }
        self.last_id = last_added?;
        Some(())
    }

    /// Sends one of the plan's removals, if it has any.
    pub(super) async fn remove(&mut self) -> Option<()> {
        let Some(target) = self.draw_target() else { return Some(()) };
        let line = match target {
            Target::Entry(id) => format!("XDEL {KEY} {id}"),
            Target::Below(id) => format!("XTRIM {KEY} MINID {id}"),
            Target::AllButLast(length) => format!("XTRIM {KEY} MAXLEN {length}"),
        };
        let (mut replies, span) = self.pipeline(&[line]).await?;
        let span = if replies.contains(&None) { Span { ended_ns: NEVER, ..span } } else { span };
        let count = replies.remove(0).and_then(|reply| self.decode(reply, replies::count));
        self.history.lock().removals.push(Removal { target, is_confirmed: count.is_some(), span });
        count.map(drop)
    }

    pub(super) async fn follow(&mut self) -> Option<()> {
        let after = self.last_id;
        let count = one_of(&self.context.entropy, &[3, ALL]);
        let line = format!("XREAD COUNT {count} BLOCK {BLOCK_MS} STREAMS {KEY} {after}");
        let (entries, span) = self.call(line, replies::read).await?;
        self.last_id = entries.last().map_or(after, |entry| entry.id);
        self.history.lock().reads.push(Read { after, reaches_end: entries.len() < count, entries, span });
        Some(())
    }

    pub(super) async fn read_all(&mut self) -> Option<Vec<Entry>> {
        let (entries, span) = self.call(format!("XRANGE {KEY} - +"), replies::range).await?;
        let read = Read { after: EntryId::default(), entries: entries.clone(), reaches_end: true, span };
        self.history.lock().reads.push(read);
        Some(entries)
    }

    /// Draws the contents of a pipeline or a batch.
    pub(super) fn draw_numbers(&self) -> Vec<u64> {
        (0..one_of(&self.context.entropy, &[1, 1, 2, 6])).map(|_| self.context.journal.new_number()).collect()
    }

    /// Draws the ID of an XADD. An explicit one may be too low by the time it arrives.
    fn draw_id(&self) -> String {
        let entropy = &self.context.entropy;
        if !self.plan.has_explicit_ids || !entropy.one_in(4) {
            return "*".to_owned();
        }
        let ms = self.last_id.0.max(self.context.clock.wall().0.unsigned_abs());
        let lead_ms = if entropy.one_in(20) { 20_000 } else { one_of(entropy, &[0, 1, 200]) };
        format!("{}-{}", ms + lead_ms, one_of(entropy, &["*", "0", "1000000"]))
    }

    fn draw_target(&self) -> Option<Target> {
        let targets = [
            self.draw_recent_id(8).filter(|_| self.plan.has_xdel).map(Target::Entry),
            self.draw_recent_id(50).filter(|_| self.plan.has_minid).map(Target::Below),
            self.plan.maxlen.map(Target::AllButLast),
        ];
        let targets: Vec<_> = targets.into_iter().flatten().collect();
        (!targets.is_empty()).then(|| one_of(&self.context.entropy, &targets))
    }

    /// Draws one of the last `count` entries that were confirmed to any client.
    fn draw_recent_id(&self, count: u64) -> Option<EntryId> {
        let history = self.history.lock();
        let mut ids = history.writes.values().rev().filter_map(|(outcome, _)| match outcome {
            Outcome::Added(id) => Some(*id),
            Outcome::Produced(_) | Outcome::Rejected | Outcome::Unknown => None,
        });
        ids.nth(self.context.entropy.below(count) as usize)
    }
}
