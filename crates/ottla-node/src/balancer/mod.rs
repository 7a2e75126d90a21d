//! Automatic balancing. The running broker with the lowest id plans, because only brokers reach the sizes of replicas.
//!
//! ```text
//!   image ──► reason to rest? ──► survey of the disks ──► next steps ──► controller ──► wait for the moves
//!             observations.rs     survey.rs               `admin`        `Balance`
//! ```
//!
//! Two brokers may both plan for a moment. The controller starts only one plan at a time, and none that is outdated.

mod observations;
mod survey;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use ottla_admin::reassignments::balancing::{Policy, Reason, Step};
use ottla_admin::text::first_few;
use ottla_admin::{Admin, Options};
use ottla_base::{BrokerId, Lane, PartitionIndex, Principal};
use ottla_broker::{Broker, ControllerChannel, Forwarder, PublishedImage};
use ottla_metadata::{Balance, BalanceAction, BalancingMove, Image};
use ottla_net::{Forwarded, offload, timer};
use ottla_settings::{BrokerSettings, TopicSettings};

use self::observations::Observations;
use crate::context::NodeContext;
use crate::listeners::Listeners;

/// The timeout of a request to a broker or to the controller.
const TIMEOUT: Duration = Duration::from_secs(10);

struct Balancer {
    context: NodeContext,
    published: PublishedImage,
    controller: ControllerChannel,
    admin: Admin,
    observations: Observations,
}

/// Starts the unit, except on a controller-only node.
pub(crate) fn start(context: &NodeContext, listeners: &Listeners, broker: &Broker) {
    let Some(address) = listeners.inter_broker_address else { return };
    let forwarder = Forwarder::new(&broker.inter_broker, broker.settings(), listeners.acceptor.clone(), address);
    let (context, controller, mut published) =
        (context.clone(), broker.controller.clone(), broker.cluster.published().clone());

    context.scope.clone().spawn(async move {
        while wait_until_wanted(&context, &mut published).await {
            let (admin, observations) = (connect(&context, &forwarder), Observations::new(published.get()));
            let balancer = Balancer {
                context: context.clone(),
                published: published.clone(),
                controller: controller.clone(),
                admin,
                observations,
            };
            Box::pin(balancer.run()).await;
        }
    });
}

/// Returns false if the node stops first.
async fn wait_until_wanted(context: &NodeContext, published: &mut PublishedImage) -> bool {
    while !is_wanted(context, &published.get()) {
        if !published.changed().await {
            return false;
        }
    }
    true
}

/// Once it is switched off, it still has to end its moves and its status.
fn is_wanted(context: &NodeContext, image: &Image) -> bool {
    let is_on = context.live_settings.get().replication.auto_balance_enable && image.brokers.len() > 1;
    is_on || image.balancing_status().is_some() || image.lists_balancing_moves()
}

fn connect(context: &NodeContext, forwarder: &Forwarder) -> Admin {
    let client = Forwarded { principal: Principal::balancer(), address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)) };
    let defaults = Options::new(vec![forwarder.own_endpoint().clone()]);
    let options = Options { timeout: TIMEOUT, client_id: "ottla-balancer", is_in_process: true, ..defaults };
    Admin::new(forwarder.transport(client, context.scope.clone()), options, context.scope.clone())
}

impl Balancer {
    async fn run(mut self) {
        while is_wanted(&self.context, &self.published.get()) {
            let (image, settings) = (self.published.get(), self.context.live_settings.get());
            self.observations.on_image(&image, timer::now());

            let first =
                image.brokers.unfenced().filter(|broker| !broker.shutting_down).map(|broker| broker.broker_id).min();
            if first == Some(self.context.node_id) {
                let request = self
                    .decide(&image, &settings)
                    .await
                    .unwrap_or_else(|error| report(format!("waits for the sizes of replicas: {error}")));
                self.submit(&image, request).await;
            }
            _ = timer::timeout(settings.replication.auto_balance_interval, self.wait_for_news(&settings)).await;
        }
    }

    async fn decide(&mut self, image: &Image, settings: &BrokerSettings) -> ottla_admin::Result<Balance> {
        if !settings.replication.auto_balance_enable {
            return Ok(Balance { action: BalanceAction::Cancel, status: None });
        }
        if image.may_be_outdated() {
            return Ok(cancel("rests while deletion is paused".to_owned()));
        }
        if image.balancing_moves().next().is_some() {
            return self.supervise(image, settings).await;
        }
        if let Some(reason) = self.observations.reason_to_rest(settings, timer::now()) {
            return Ok(report(reason));
        }

        let mut survey = survey::take(&self.admin, image).await?;
        survey.gone = self.observations.gone(settings, timer::now());
        self.observations.planned_without = survey.gone;
        let policy = policy(settings);
        let plan = move || (survey.next_steps(&policy), survey.obstacle(&policy));
        let (steps, obstacle) = offload(&*self.context.environment.workers, Lane::Reports, plan).await;
        if steps.is_empty() {
            return Ok(Balance { action: BalanceAction::Report, status: obstacle });
        }

        self.observations.relief_delay = steps.iter().filter_map(|step| self.relief_delay(image, step)).max();
        let moves = steps.iter().filter_map(|step| to_move(image, step)).collect();
        Ok(Balance { action: BalanceAction::Start(moves), status: Some(describe(&steps)) })
    }

    /// The time from the end of `step` until the disk space is free, if that is its purpose.
    fn relief_delay(&self, image: &Image, step: &Step) -> Option<Duration> {
        let topic =
            image.topics.by_name(&step.partition.topic).filter(|_| matches!(step.reason, Reason::DiskFilling(_)))?;
        Some(TopicSettings::of_existing(&self.context.live_settings.layers(), &topic.configs).0.file_delete_delay)
    }

    /// Cancels the moves in progress if one of them should not end, or others are more urgent.
    async fn supervise(&self, image: &Image, settings: &BrokerSettings) -> ottla_admin::Result<Balance> {
        if self.observations.are_several_down() {
            return Ok(cancel("has cancelled its moves, because several brokers are down".to_owned()));
        }

        let (survey, gone) = (survey::take(&self.admin, image).await?, self.observations.gone(settings, timer::now()));
        for (topic, index, partition) in image.balancing_moves() {
            let is_unfit = |id: &&BrokerId| image.is_cordoned(**id) || survey.is_filling(id.0, &policy(settings));
            if let Some(id) = partition.adding.iter().find(is_unfit) {
                return Ok(cancel(format!(
                    "has cancelled its moves, because broker {id} is cordoned or short of disk space"
                )));
            }
            if partition.leader.is_some() && survey.in_doubt.contains(&survey::name(topic, index)) {
                return Ok(cancel(format!(
                    "has cancelled its moves, because {}-{index} may have lost records",
                    topic.name
                )));
            }
        }

        if let Some(id) = gone.filter(|_| gone != self.observations.planned_without) {
            let status = Some(format!("has changed its moves {}", Reason::BrokerGone(id)));
            return Ok(Balance { action: BalanceAction::Replace(BrokerId(id)), status });
        }

        let sources = image.balancing_moves().flat_map(|(.., partition)| &partition.removing).map(|id| id.0).collect();
        let policy = policy(settings);
        let plan = move || survey.waiting_for_relief(&sources, &policy);
        if self.observations.reason_to_rest(settings, timer::now()).is_none()
            && let Some(id) = offload(&*self.context.environment.workers, Lane::Reports, plan).await
        {
            return Ok(cancel(format!("has cancelled its moves, because a disk of broker {id} needs relief first")));
        }
        Ok(Balance { action: BalanceAction::Report, status: image.balancing_status().map(str::to_owned) })
    }

    /// After a failure, the next round decides anew.
    async fn submit(&mut self, image: &Image, request: Balance) {
        let is_status_new = request.status.as_deref() != image.balancing_status();
        let has_moves = image.balancing_moves().next().is_some();
        let changes_moves = match request.action {
            BalanceAction::Start(_) | BalanceAction::Replace(_) => true,
            BalanceAction::Cancel => image.lists_balancing_moves(),
            BalanceAction::Report => image.lists_balancing_moves() && !has_moves,
        };
        if !is_status_new && !changes_moves {
            return;
        }

        let Ok(true) = self.controller.decide(request.clone(), TIMEOUT).await else { return };
        self.observations.on_own_action(&request.action);
        let idle = if request.action == BalanceAction::Cancel { "is off" } else { "has nothing more to do" };
        if is_status_new {
            tracing::info!("automatic balancing {}", request.status.as_deref().unwrap_or(idle));
        }
    }

    /// Returns when its moves have ended, or one of its settings has changed.
    async fn wait_for_news(&mut self, before: &BrokerSettings) {
        let had_moves = self.published.get().balancing_moves().next().is_some();
        let watched = |it: &BrokerSettings| {
            (it.replication.auto_balance_enable, it.replication.auto_balance_interval, it.storage.deletion_paused)
        };
        while self.published.changed().await {
            let have_ended = had_moves && self.published.get().balancing_moves().next().is_none();
            if have_ended || watched(&self.context.live_settings.get()) != watched(before) {
                return;
            }
        }
        std::future::pending().await
    }
}

fn policy(BrokerSettings { replication, .. }: &BrokerSettings) -> Policy {
    Policy {
        moves_max: replication.auto_balance_max_moves,
        tolerance_bytes: replication.auto_balance_tolerance_bytes,
        disk_percent_max: replication.auto_balance_disk_max_percent,
    }
}

fn report(status: String) -> Balance {
    Balance { action: BalanceAction::Report, status: Some(status) }
}

fn cancel(status: String) -> Balance {
    Balance { action: BalanceAction::Cancel, status: Some(status) }
}

fn to_move(image: &Image, step: &Step) -> Option<BalancingMove> {
    let (topic, partition) = (image.topics.by_name(&step.partition.topic)?, PartitionIndex(step.partition.partition));
    let replicas = step.replicas.iter().copied().map(BrokerId).collect();
    Some(BalancingMove {
        topic_id: topic.topic_id,
        partition,
        partition_epoch: topic.partition(partition)?.partition_epoch,
        replicas,
    })
}

fn describe(steps: &[Step]) -> String {
    let parts = steps.chunk_by(|one, other| one.reason == other.reason).map(|steps| {
        let targets = Vec::from_iter(steps.iter().map(|step| format!("{} to {:?}", step.partition, step.replicas)));
        format!("{}, {}", first_few(&targets), steps[0].reason)
    });
    format!("reassigns {}", Vec::from_iter(parts).join("; and "))
}
