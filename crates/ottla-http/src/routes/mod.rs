//! The table of all routes. The router, the OpenAPI document and the table of permissions derive from it.

#[cfg(test)]
mod docs;
mod route;

use std::sync::Arc;

use axum::Router;
use axum::routing::{MethodFilter, on};
use hyper::{Method, StatusCode};

pub use self::route::{Access, Route};
pub(crate) use self::route::{Content, JSON, Load, SchemaFn};
use crate::actions::{
    AlterTopic, CreateQueue, CreateTopic, DryRun, JobChoice, Rebalance, Resend, ResetOffsets, SetSchedule, SkipRecord,
};
use crate::error::Error;
use crate::produce::{self, plain, v2};
use crate::records::{download, events, query};
use crate::stream::EVENTS;
use crate::{api, assets, gate, pages, workers};

const GET: Method = Method::GET;
const POST: Method = Method::POST;

const NOTHING: &[&str] = &[];
const DESCRIBE_CLUSTER: &[&str] = &["DESCRIBE on cluster"];
const DESCRIBE_TOPIC: &[&str] = &["DESCRIBE on topic"];
const DESCRIBE_GROUP: &[&str] = &["DESCRIBE on group"];
const DESCRIBE_TRANSACTION: &[&str] = &["DESCRIBE on transactional id"];
const DESCRIBE_CONFIGS: &[&str] = &["DESCRIBE on topic", "DESCRIBE_CONFIGS on topic"];
const DESCRIBE_QUOTAS: &[&str] = &["DESCRIBE_CONFIGS on cluster"];
const ALTER_CLUSTER: &[&str] = &["ALTER on cluster"];
const ALTER_CLUSTER_CONFIGS: &[&str] = &["ALTER_CONFIGS on cluster"];
const READ: &[&str] = &["READ on topic"];
const WRITE: &[&str] = &["WRITE on topic"];
const CREATE: &[&str] = &["CREATE on topic"];
const ALTER: &[&str] = &["ALTER on topic", "ALTER_CONFIGS on topic"];
const DELETE: &[&str] = &["DELETE on topic"];
const DELETE_GROUP: &[&str] = &["DELETE on group"];
const RESEND: &[&str] = &["READ on topic", "WRITE on topic"];
const RESET: &[&str] = &["READ on group", "READ on topic"];
const SKIP: &[&str] = &["READ on group", "READ on topic", "WRITE on topic", "CREATE on topic"];
const DESCRIBE_QUEUE: &[&str] = &["DESCRIBE on group", "DESCRIBE on topic"];
const WORK: &[&str] = &["READ on group", "READ on topic"];
const READ_DEAD: &[&str] = &["DESCRIBE on group", "DESCRIBE_CONFIGS on group", "READ on topic"];
const REDRIVE: &[&str] = &["READ on group", "DESCRIBE_CONFIGS on group", "READ on topic"];
const READ_SCHEDULES: &[&str] = &["DESCRIBE on group", "READ on topic"];
const SCHEDULE: &[&str] = &["READ on group", "WRITE on topic"];
const PAUSE: &[&str] = &["DESCRIBE on group", "ALTER_CONFIGS on group", "DESCRIBE on topic"];
const CREATE_QUEUE: &[&str] =
    &["READ on group", "ALTER_CONFIGS on group", "CREATE on topic", "ALTER_CONFIGS on topic", "READ on topic"];
const REBALANCE: &[&str] =
    &["ALTER on cluster", "ALTER_CONFIGS on cluster", "DESCRIBE on topic", "ALTER_CONFIGS on topic"];

/// All routes.
pub fn routes() -> Vec<Route> {
    [views(), records(), queues(), jobs(), actions(), console(), dialogs()].into_iter().flatten().collect()
}

pub(crate) fn router(prefix: &str) -> Router {
    let add = |router: Router, route: Route| {
        let (path, route) = (format!("{prefix}{}", route.path), Arc::new(route));
        let method = MethodFilter::try_from(route.method.clone()).expect("the method is a standard one");
        router.route(&path, on(method, move |request| gate::enter(route.clone(), request)))
    };
    let wrong_method = async || Error::new(StatusCode::METHOD_NOT_ALLOWED, "the path does not have this method");
    routes().into_iter().fold(Router::new(), add).fallback(gate::not_found).method_not_allowed_fallback(wrong_method)
}

#[rustfmt::skip]
fn views() -> Vec<Route> {
    use api::views::*;
    vec![
        Route::json(GET, "/api/v1/openapi.json", api::openapi::document).public().about("This API in OpenAPI 3.1.", NOTHING),
        Route::json(GET, "/api/v1/cluster", cluster).about("Health, brokers, controllers and disks.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/cluster/history", history).about("Throughput and latency of the last three hours.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/topics", topics).about("Topics with size, rates and lag.", NOTHING),
        Route::json(GET, "/api/v1/topics/{topic}", topic).about("A topic with its partitions and readers.", DESCRIBE_TOPIC),
        Route::json(GET, "/api/v1/topics/{topic}/configs", configs).about("A topic's settings with their source.", DESCRIBE_CONFIGS),
        Route::json(GET, "/api/v1/groups", groups).about("Groups with their lag.", NOTHING),
        Route::json(GET, "/api/v1/groups/{group}", group).about("A group with its members, offsets and lag curve.", DESCRIBE_GROUP),
        Route::json(GET, "/api/v1/backup", api::backup::status).about("The backup with its problems.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/backup/points", api::backup::points).about("The newest 60 restore points.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/mirrors", api::mirrors::list).about("Mirrors with their lag and problems.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/mirrors/{name}", api::mirrors::mirror).about("A mirror with its partitions.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/transactions", transactions).about("Transactional ids.", NOTHING),
        Route::json(GET, "/api/v1/transactions/{id}", transaction).about("A transactional id.", DESCRIBE_TRANSACTION),
        Route::json(GET, "/api/v1/clients", clients).about("Connected clients.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/users", users).about("SCRAM users.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/acls", acls).about("ACLs.", DESCRIBE_CLUSTER),
        Route::json(GET, "/api/v1/quotas", quotas).about("Client quotas.", DESCRIBE_QUOTAS),
        Route::json(GET, "/api/v1/rebalance", rebalance).about("The progress of partition reassignments.", DESCRIBE_CLUSTER),
    ]
}

#[rustfmt::skip]
fn records() -> Vec<Route> {
    use api::records::*;
    let v2_produce = |path| {
        let route = Route::raw(POST, path, v2::RESPONSE_TYPE, v2::produce).with_records().returns::<v2::ProduceResponse>();
        v2::FORMATS.iter().fold(route, |route, (media_type, _)| route.takes::<v2::ProduceRequest<'_>>(media_type))
    };
    vec![
        Route::json(POST, "/api/v1/topics/{topic}/records", plain::produce).with_records().query::<plain::Parameters>().takes_bytes()
            .about("Produce a record whose value is the body.", WRITE),
        v2_produce("/topics/{topic}").about("Produce records, as with v2 of Confluent's REST proxy.", WRITE),
        v2_produce("/topics/{topic}/partitions/{partition}").about("The same, to one partition.", WRITE),
        Route::json(GET, "/api/v1/topics/{topic}/records", poll).with_own_limits().query::<query::Parameters>()
            .about("Read records, and wait for some if there are none. Pass the returned cursor to read on.", READ),
        Route::raw(GET, "/api/v1/topics/{topic}/events", EVENTS, events::json).with_own_limits().query::<query::Parameters>()
            .about("Follow a topic as server-sent events. Last-Event-ID resumes the stream.", READ),
        Route::json(GET, "/api/v1/topics/{topic}/search", search).query::<query::Parameters>()
            .about("Search for about half a second. Pass the returned cursor to search on, until it is null.", READ),
        Route::raw(GET, "/api/v1/topics/{topic}/download", "*/*", download::records).with_own_limits().query::<query::Parameters>()
            .about("Download records up to the current end, as JSON lines or CSV.", READ),
        Route::json(GET, "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}", record).query::<OfRecord>()
            .about("One record.", READ),
        Route::raw(GET, "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}/value", download::BYTES, download::value)
            .with_own_limits().about("Download the value of a record, whatever its size.", READ),
    ]
}

#[rustfmt::skip]
fn queues() -> Vec<Route> {
    use api::queues::*;
    vec![
        Route::json(GET, "/api/v1/queues", queues).about("Queues with the numbers of their jobs.", NOTHING),
        Route::json(GET, "/api/v1/queues/{topic}", queue).query::<OfGroup>()
            .about("A queue with its attempts, processing latency, partitions, members and settings.", DESCRIBE_QUEUE),
        Route::json(GET, "/api/v1/queues/{topic}/open", open).query::<OfGroup>()
            .about("Up to 1,000 jobs that were delivered and are not finished.", DESCRIBE_QUEUE),
        Route::json(GET, "/api/v1/queues/{topic}/dead", dead).query::<DeadChoice>()
            .about("Dead jobs with their letters. Pass the returned cursor to read on, until it is null.", READ_DEAD),
        Route::json(POST, "/api/v1/queues/{topic}/take", workers::take).with_own_limits().query::<workers::Take>()
            .takes::<workers::Acknowledgements>(JSON)
            .about("Take jobs, and wait for one if there is none. Or acknowledge jobs, and take the next at once.", WORK),
        Route::json(POST, "/api/v1/receipts/{receipt}/accept", workers::accept).with_own_limits().takes::<workers::Accept>(JSON)
            .about("Finish a job, with its result.", WORK),
        Route::json(POST, "/api/v1/receipts/{receipt}/release", workers::release).with_own_limits().takes::<workers::Release>(JSON)
            .about("Give a job back, for another attempt after its backoff or after a delay.", WORK),
        Route::json(POST, "/api/v1/receipts/{receipt}/reject", workers::reject).with_own_limits().takes::<workers::Reject>(JSON)
            .about("Fail a job, without another attempt.", WORK),
        Route::json(POST, "/api/v1/receipts/{receipt}/renew", workers::renew).with_own_limits().takes::<workers::Renew>(JSON)
            .about("Restart the lock on a job, and report its progress.", WORK),
        Route::json(POST, "/api/v1/receipts/{receipt}/defer", workers::defer).with_own_limits().takes::<workers::Defer>(JSON)
            .about("Give a job back, at once or for a time, without using an attempt.", WORK),
        Route::json(POST, "/api/v1/queues/{topic}/retry", retry).query::<Change>().takes::<JobChoice>(JSON)
            .about("End the backoff of one job or of all. A single job that is finished runs again.", WORK),
        Route::json(POST, "/api/v1/queues/{topic}/redrive", redrive).query::<Change>().takes::<JobChoice>(JSON)
            .about("Send one dead job or all back to the queue.", REDRIVE),
        Route::json(Method::PUT, "/api/v1/queues/{topic}", create).query::<Change>().takes::<CreateQueue>(JSON)
            .about("Create what is missing of a queue, and apply the settings in the body. A dry run returns null.", CREATE_QUEUE),
        Route::json(POST, "/api/v1/queues/{topic}/pause", pause).query::<Change>().about("Stop delivering jobs.", PAUSE),
        Route::json(POST, "/api/v1/queues/{topic}/resume", resume).query::<Change>().about("Deliver jobs again.", PAUSE),
    ]
}

#[rustfmt::skip]
fn jobs() -> Vec<Route> {
    use api::queues::{Change, OfGroup};
    use api::{jobs, schedules};
    vec![
        Route::json(POST, "/api/v1/queues/{topic}/jobs", produce::jobs::add).with_records().query::<produce::jobs::Parameters>()
            .takes::<produce::jobs::AddJobs>(JSON).about("Add up to 1,000 jobs.", WRITE),
        Route::json(GET, "/api/v1/queues/{topic}/jobs", jobs::list).query::<jobs::ListChoice>()
            .about("Waiting or delayed jobs. Pass the returned cursor to read on, until it is null.", DESCRIBE_QUEUE),
        Route::json(GET, "/api/v1/queues/{topic}/jobs/{partition}/{offset}", jobs::job).with_own_limits().query::<jobs::Lookup>()
            .about("A job's state and attempts. With READ on the topic, also its reason, result and record.", DESCRIBE_QUEUE),
        Route::json(GET, "/api/v1/queues/{topic}/job", jobs::find).with_own_limits().query::<jobs::Search>()
            .about("The same for the latest job with the id that its user gave it.", DESCRIBE_QUEUE),
        Route::json(GET, "/api/v1/queues/{topic}/changes", jobs::changes).with_own_limits().query::<jobs::ChangeChoice>()
            .about("Jobs whose progress, reason or outcome has changed. Pass the returned cursor to read on.", DESCRIBE_QUEUE),
        Route::json(POST, "/api/v1/queues/{topic}/jobs/{partition}/{offset}/promote", jobs::promote).query::<Change>()
            .about("End the delay or the backoff of a job.", WORK),
        Route::json(POST, "/api/v1/queues/{topic}/jobs/{partition}/{offset}/cancel", jobs::cancel).query::<Change>()
            .about("Cancel a waiting, delayed or retrying job.", WORK),
        Route::json(POST, "/api/v1/queues/{topic}/jobs/{partition}/{offset}/remove", jobs::remove).query::<Change>()
            .about("Cancel a job, or drop the result and free the id of one that has ended.", WORK),
        Route::json(GET, "/api/v1/queues/{topic}/schedules", schedules::list).query::<OfGroup>()
            .about("A queue's schedules.", READ_SCHEDULES),
        Route::json(Method::PUT, "/api/v1/queues/{topic}/schedules/{name}", schedules::set).query::<Change>()
            .takes::<SetSchedule>(JSON).about("Create or replace a schedule, which adds a job at each tick.", SCHEDULE),
        Route::json(Method::DELETE, "/api/v1/queues/{topic}/schedules/{name}", schedules::delete).query::<Change>()
            .about("Delete a schedule.", SCHEDULE),
        Route::json(POST, "/api/v1/queues/{topic}/drain", api::queues::drain).query::<Change>().takes::<api::queues::Drain>(JSON)
            .about("Drop the waiting jobs, and on request the delayed and retrying ones. Active jobs stay.", WORK),
        Route::json(POST, "/api/v1/queues/{topic}/purge", api::queues::purge).query::<Change>().takes::<api::queues::Purge>(JSON)
            .about("Drop all unfinished jobs. Or drop one dead job or all, which needs the ACLs of a redrive.", WORK),
    ]
}

#[rustfmt::skip]
fn actions() -> Vec<Route> {
    use api::actions::*;
    let actions = [
        Route::json(POST, "/api/v1/topics", create_topic).takes::<CreateTopic>(JSON).about("Create a topic.", CREATE),
        Route::json(Method::PATCH, "/api/v1/topics/{topic}", alter_topic).takes::<AlterTopic>(JSON)
            .about("Add partitions to a topic, and change its settings.", ALTER),
        Route::json(Method::DELETE, "/api/v1/topics/{topic}", delete_topic).about("Delete a topic.", DELETE),
        Route::json(POST, "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}/resend", resend).takes::<Resend>(JSON)
            .about("Produce a copy of a record.", RESEND),
        Route::json(POST, "/api/v1/groups/{group}/reset", reset_offsets).takes::<ResetOffsets>(JSON)
            .about("Reset the offsets of an empty group.", RESET),
        Route::json(POST, "/api/v1/groups/{group}/skip", skip_record).takes::<SkipRecord>(JSON)
            .about("Skip the record that an empty group is stuck at, and keep a copy.", SKIP),
        Route::json(Method::DELETE, "/api/v1/groups/{group}", delete_group).about("Delete an empty group.", DELETE_GROUP),
        Route::json(POST, "/api/v1/rebalance", rebalance).takes::<Rebalance>(JSON)
            .about("Begin to balance replicas and leaders over all brokers.", REBALANCE),
    ];
    actions.into_iter().map(Route::query::<DryRun>).collect()
}

#[rustfmt::skip]
fn console() -> Vec<Route> {
    use pages::*;
    vec![
        Route::page(GET, "/assets/{file}", assets::serve).public().about("Style sheet, script and icon.", NOTHING),
        Route::page(GET, "/login", login::form).public().about("The login form.", NOTHING),
        Route::page(POST, "/login", login::log_in).public().about("Begin a session.", NOTHING),
        Route::page(GET, "/login/provider", login::to_provider).public().about("Go to the OpenID Connect provider.", NOTHING),
        Route::page(GET, "/login/callback", login::from_provider).public().about("Return from it, and begin a session.", NOTHING),
        Route::page(POST, "/logout", login::log_out).public().about("End the user's sessions.", NOTHING),
        Route::page(GET, "/", overview::page).about("Overview. A user who may not see it is sent to the topics.", NOTHING),
        Route::page(GET, "/topics", topics::list).about("Topics.", NOTHING),
        Route::page(GET, "/topics/{topic}", topic::partitions).about("A topic's partitions and readers.", DESCRIBE_TOPIC),
        Route::page(GET, "/topics/{topic}/settings", topic::settings).about("A topic's settings.", DESCRIBE_CONFIGS),
        Route::page(GET, "/topics/{topic}/schemas", schemas::subjects::of_topic).about("A topic's subjects.", DESCRIBE_TOPIC),
        Route::page(GET, "/topics/{topic}/records", records::page).about("Browse and search records.", READ),
        Route::page(GET, "/topics/{topic}/tail", records::tail).with_own_limits().about("The events of the live tail.", READ),
        Route::page(GET, "/topics/{topic}/partitions/{partition}/records/{offset}", record::page).about("One record.", READ),
        Route::page(GET, "/groups", groups::list).about("Groups.", NOTHING),
        Route::page(GET, "/group", group::page).about("The group `?id=`.", DESCRIBE_GROUP),
        Route::page(GET, "/queues", queues::list).about("Queues.", NOTHING),
        Route::page(GET, "/queues/{topic}", queue::page).about("A queue, by default that of the group with its name.", DESCRIBE_QUEUE),
        Route::page(GET, "/queues/{topic}/waiting", backlog::waiting).about("A queue's waiting jobs.", DESCRIBE_QUEUE),
        Route::page(GET, "/queues/{topic}/delayed", backlog::delayed).about("A queue's delayed jobs.", DESCRIBE_QUEUE),
        Route::page(GET, "/queues/{topic}/open", jobs::open).about("A queue's open jobs.", DESCRIBE_QUEUE),
        Route::page(GET, "/queues/{topic}/completed", backlog::completed).about("A queue's completed jobs.", DESCRIBE_QUEUE),
        Route::page(GET, "/queues/{topic}/dead", jobs::dead).about("A queue's dead jobs.", READ_DEAD),
        Route::page(GET, "/queues/{topic}/job", job::page).about("The job `?id=`.", DESCRIBE_QUEUE),
        Route::page(GET, "/queues/{topic}/schedules", schedules::list).about("A queue's schedules.", READ_SCHEDULES),
        Route::page(GET, "/subjects", schemas::subjects::list).about("Subjects of the schema registry.", NOTHING),
        Route::page(GET, "/subject", schemas::subject::page).about("The subject `?name=` with its versions.", DESCRIBE_TOPIC),
        Route::page(GET, "/subject/differences", schemas::subject::differences)
            .about("The differences between two versions of the subject `?name=`.", DESCRIBE_TOPIC),
        Route::page(GET, "/schema", schemas::schema::page).about("The schema `?id=`.", DESCRIBE_TOPIC),
        Route::page(GET, "/backup", backup::page).about("The backup and its restore points.", DESCRIBE_CLUSTER),
        Route::page(GET, "/mirrors", mirrors::list).about("Mirrors.", DESCRIBE_CLUSTER),
        Route::page(GET, "/mirrors/{name}", mirrors::mirror::page).about("A mirror, or its topic `?topic=`.", DESCRIBE_CLUSTER),
        Route::page(GET, "/transactions", transactions::list).about("Transactional ids.", NOTHING),
        Route::page(GET, "/transaction", transactions::page).about("The transactional id `?id=`.", DESCRIBE_TRANSACTION),
        Route::page(GET, "/clients", clients::list).about("Connected clients.", DESCRIBE_CLUSTER),
        Route::page(GET, "/users", security::users).about("SCRAM users.", DESCRIBE_CLUSTER),
        Route::page(GET, "/acls", security::acls).about("ACLs.", DESCRIBE_CLUSTER),
        Route::page(GET, "/quotas", security::quotas).about("Client quotas.", DESCRIBE_QUOTAS),
        Route::page(GET, "/reassignments", reassignments::page).about("The progress of a rebalance.", DESCRIBE_CLUSTER),
    ]
}

/// Each dialog is a form (GET), whose POST shows a preview, and with `step=confirm` makes the change.
#[rustfmt::skip]
fn dialogs() -> Vec<Route> {
    use pages::dialogs::*;
    let dialogs = |method: Method| [
        Route::page(method.clone(), "/create-topic", topics::create).about("Create a topic.", CREATE),
        Route::page(method.clone(), "/topics/{topic}/alter", topics::alter).about("Alter a topic.", ALTER),
        Route::page(method.clone(), "/topics/{topic}/delete", topics::delete).about("Delete a topic.", DELETE),
        Route::page(method.clone(), "/topics/{topic}/produce", records::produce).about("Produce a record.", WRITE),
        Route::page(method.clone(), "/topics/{topic}/partitions/{partition}/records/{offset}/resend", records::resend)
            .about("Send a record again.", RESEND),
        Route::page(method.clone(), "/group/reset", groups::reset).about("Reset the offsets of the group `?id=`.", RESET),
        Route::page(method.clone(), "/group/skip", groups::skip).about("Skip a record of the group `?id=`.", SKIP),
        Route::page(method.clone(), "/group/delete", groups::delete).about("Delete the group `?id=`.", DELETE_GROUP),
        Route::page(method.clone(), "/queues/{topic}/retry", queues::retry).about("End the backoff of one job or of all.", WORK),
        Route::page(method.clone(), "/queues/{topic}/redrive", queues::redrive).about("Retry one dead job or all.", REDRIVE),
        Route::page(method.clone(), "/queues/{topic}/purge-dead", queues::purge_dead).about("Drop one dead job or all.", REDRIVE),
        Route::page(method.clone(), "/queues/{topic}/add", add_job::dialog).about("Add a job.", WRITE),
        Route::page(method.clone(), "/queues/{topic}/alter", queue_settings::alter).about("Change a queue's settings.", CREATE_QUEUE),
        Route::page(method.clone(), "/queues/{topic}/pause", queues::pause).about("Pause a queue.", PAUSE),
        Route::page(method.clone(), "/queues/{topic}/resume", queues::resume).about("Resume a queue.", PAUSE),
        Route::page(method.clone(), "/queues/{topic}/job/promote", jobs::promote).about("Run the job `?id=` now.", WORK),
        Route::page(method.clone(), "/queues/{topic}/job/cancel", jobs::cancel).about("Cancel the job `?id=`.", WORK),
        Route::page(method.clone(), "/queues/{topic}/job/remove", jobs::remove).about("Remove the job `?id=`.", WORK),
        Route::page(method.clone(), "/queues/{topic}/schedules/create", schedules::create).about("Create a schedule.", SCHEDULE),
        Route::page(method.clone(), "/queues/{topic}/schedules/delete", schedules::delete)
            .about("Delete the schedule `?name=`.", SCHEDULE),
        Route::page(method.clone(), "/subject/register", schemas::register).with_records()
            .about("Register a schema, or a new version of the subject `?name=`.", WRITE),
        Route::page(method.clone(), "/users/add", users::add).about("Add a user.", ALTER_CLUSTER),
        Route::page(method.clone(), "/users/password", users::set_password).about("Replace the password of `?name=`.", ALTER_CLUSTER),
        Route::page(method.clone(), "/users/logout", users::log_out).about("End the sessions of a user.", ALTER_CLUSTER_CONFIGS),
        Route::page(method.clone(), "/users/delete", users::delete).about("Delete the user `?name=`.", ALTER_CLUSTER),
        Route::page(method.clone(), "/acls/add", acls::add).about("Add ACLs.", ALTER_CLUSTER),
        Route::page(method.clone(), "/acls/delete", acls::delete).about("Delete the ACL in the query.", ALTER_CLUSTER),
        Route::page(method.clone(), "/quotas/set", quotas::set).about("Set the quotas of an entity.", ALTER_CLUSTER_CONFIGS),
        Route::page(method.clone(), "/quotas/delete", quotas::delete)
            .about("Delete the quotas of the entity in the query.", ALTER_CLUSTER_CONFIGS),
        Route::page(method, "/rebalance", rebalance::dialog).about("Rebalance the cluster.", REBALANCE),
    ];
    let forms = dialogs(GET).map(|route| {
        // These forms show their subject as it is.
        let needs = match route.path {
            "/topics/{topic}/alter" => DESCRIBE_CONFIGS,
            "/topics/{topic}/delete" => DESCRIBE_TOPIC,
            "/group/delete" => DESCRIBE_GROUP,
            "/queues/{topic}/retry" | "/queues/{topic}/pause" | "/queues/{topic}/resume" => DESCRIBE_QUEUE,
            "/queues/{topic}/job/promote" | "/queues/{topic}/job/cancel" | "/queues/{topic}/job/remove" => DESCRIBE_QUEUE,
            "/queues/{topic}/purge-dead" => DESCRIBE_QUEUE,
            "/queues/{topic}/schedules/delete" => READ_SCHEDULES,
            "/queues/{topic}/redrive" => READ_DEAD,
            "/users/password" | "/users/delete" | "/acls/delete" => DESCRIBE_CLUSTER,
            "/quotas/delete" => DESCRIBE_QUOTAS,
            _ => NOTHING,
        };
        route.of_change().about("The form for the POST of this path.", needs)
    });
    forms.into_iter().chain(dialogs(POST)).collect()
}
