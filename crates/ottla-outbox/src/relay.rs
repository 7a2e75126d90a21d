//! [`Relay`]: one of the processes that serve a table.
//!
//! ```text
//!  check the table ──► join the group ──► stand by ──► win ──► take over the transactional id ──► publish
//!        ▲                                   ▲──────────────────────── replaced ─────────────────────┤
//!        └─────────────────────── a failure that may pass: leave the group ──────────────────────────┘
//! ```
//!
//! The id is taken only once for each win, and a relay that is fenced has to win again. So two relays never fence each other in turns. A
//! relay that cannot reach the database stays out of the group, and lets another publish.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{ClusterClient, Election};
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;
use tracing::{info, warn};

use crate::publisher::Publisher;
use crate::stop::Stop;
use crate::table::{Row, Table, Visibility};
use crate::{Database, Metrics, Options, Result, backlog};

/// The bounds of the pause before the relay starts over. It doubles with each failure in a row.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Time after which a failure that lasts is logged again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// Time for leaving the group. Otherwise the next relay waits for the session's timeout.
const LEAVE_MAX: Duration = Duration::from_secs(2);

/// The longest pause between two searches for old rows.
const CLEANING_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Publishes the rows of a table, or stands by while another relay does.
#[derive(Debug)]
pub struct Relay {
    pub(crate) database: Database,
    pub(crate) options: Options,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) stop: Stop,
    /// Rows whose records are committed, but whose mark has failed or is in doubt. They are marked again, but not
    /// published again. The content counts too, because after a failover another row can have the same primary key.
    pub(crate) unmarked: Mutex<BTreeSet<Row>>,
}

impl Relay {
    /// A relay that has no connection yet.
    pub fn new(database: Database, options: Options) -> Relay {
        Relay { database, options, metrics: Arc::default(), stop: Stop::default(), unmarked: Mutex::default() }
    }

    /// The relay's metrics.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    /// Runs until `stop` resolves; the rows under way are then finished. It waits for a database or a cluster that is down.
    ///
    /// Errors: only those that need a person, such as a wrong password, an unsuitable table, or a row that cannot be published.
    pub async fn run(&self, cluster: &ClusterClient, stop: impl Future<Output = ()>) -> Result<()> {
        let relay_stop = async {
            stop.await;
            self.stop.request();
            pending::<Infallible>().await
        };
        tokio::select! {
            biased;
            never = relay_stop => match never {},
            outcome = self.retry(cluster) => outcome,
            never = backlog::watch(self) => match never {},
        }
    }

    async fn retry(&self, cluster: &ClusterClient) -> Result<()> {
        let (mut pause, mut logged, mut is_described) = (PAUSE_MIN, None::<(String, Instant)>, false);
        loop {
            let published = self.metrics.published();
            let error = match self.attempt(cluster, &mut is_described).await {
                Err(error) if error.is_transient() => error.details(),
                outcome => return outcome,
            };
            self.metrics.on_failure();
            if self.metrics.published() > published {
                (pause, logged) = (PAUSE_MIN, None);
            }
            if logged.as_ref().is_none_or(|(last, at)| *last != error || timer::now() - *at >= REPEAT_INTERVAL) {
                warn!(code = "outbox-interrupted", error, "the relay is interrupted, and keeps retrying");
                logged = Some((error, timer::now()));
            }
            if self.stop.or(timer::sleep(pause)).await.is_none() {
                return Ok(());
            }
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    /// Returns at the request to stop, or with the first error.
    async fn attempt(&self, cluster: &ClusterClient, is_described: &mut bool) -> Result<()> {
        let Some(name) = self.stop.or(self.check_table(is_described)).await.transpose()? else { return Ok(()) };
        let mut election = Election::new(cluster, &name, self.options.session_timeout);
        let outcome = tokio::select! {
            biased;
            outcome = self.take_part(&mut election, cluster, &name) => outcome,
            () = self.stop.overdue() => Ok(()),
        };
        self.metrics.set_active(false);
        let _ = timer::timeout(LEAVE_MAX, election.leave()).await;
        outcome
    }

    /// Returns the name that the table's relays share.
    async fn check_table(&self, is_described: &mut bool) -> Result<String> {
        let mut table = Table::open(&self.database, &self.options).await?;
        table.check_rights(&self.options).await?;
        let visibility = table.check_visibility(&self.options).await?;
        let name = match &self.options.name {
            Some(name) => name.clone(),
            None => table.relay_name().await?,
        };
        if !*is_described {
            let missing_index = table.missing_index().await?;
            info!(database = %self.database, table = %table.shape().name, name, "{}", table.shape());
            if let Some(remedy) = missing_index {
                warn!(code = "outbox-no-index", %remedy, "the table has no index on its unpublished rows");
            }
            if visibility == Visibility::ByPolicy {
                warn!(code = "outbox-row-security", "row security applies to the relay, so it may not see every row");
            }
            *is_described = true;
        }
        Ok(name)
    }

    async fn take_part(&self, election: &mut Election<'_>, cluster: &ClusterClient, name: &str) -> Result<()> {
        while self.stop.or(self.win(election)).await.transpose()?.is_some() {
            tokio::select! {
                biased;
                defeat = election.await_defeat() => defeat?,
                outcome = async { Publisher::take_over(self, cluster, name).await?.run().await } => return outcome,
                Err(error) = self.delete_old_rows() => return Err(error),
            }
            self.metrics.set_active(false);
            warn!(code = "outbox-replaced", "the relay has lost its session, and rejoins its group");
        }
        Ok(())
    }

    /// Returns at once if no rows are to be deleted. It has a connection of its own, so that it never delays new rows.
    async fn delete_old_rows(&self) -> Result<()> {
        let Some(age) = self.options.delete_after else { return Ok(()) };
        let interval = if age.is_zero() { CLEANING_INTERVAL_MAX } else { age.clamp(PAUSE_MIN, CLEANING_INTERVAL_MAX) };
        let table = Table::open(&self.database, &self.options).await?;
        while let Some((deleted, has_more)) = table.delete_published(age).await? {
            self.metrics.on_deleted(deleted);
            if !has_more {
                timer::sleep(interval).await;
            }
        }
        Ok(())
    }

    async fn win(&self, election: &mut Election<'_>) -> Result<()> {
        let mut is_logged = false;
        while !election.join().await? {
            if !std::mem::replace(&mut is_logged, true) {
                info!("standing by, because another relay publishes the table");
            }
            // The other relay marks these rows. If they come back later, an operator wants them replayed.
            self.unmarked.lock().clear();
            election.await_rebalance().await?;
        }
        Ok(())
    }
}
