//! A request for each route, and the topics, the group and the queue that the requests are about.

use anyhow::Result;
use ottla_http::Route;
use serde_json::{Value, json};
use testkit::{HttpClient, Page, wait};

use super::support::{V2_JSON, elements, text};

const FORM: &str = "application/x-www-form-urlencoded";

/// The transactional id of the requests.
pub(super) const TRANSACTION: &str = "app-transaction";

/// The settings of a node that has the queue of the requests. Its dead-letter topic begins like the other names, for the sake of the ACLs,
/// and no lock ends during a test.
pub(super) const QUEUE_SETTINGS: [&str; 3] = [
    "errors.deadletterqueue.topic.name.prefix=",
    "group.share.record.lock.duration.ms=3600000",
    "share.coordinator.state.topic.num.partitions=1",
];

/// The receipt in a request until [`Case::set_up`] has taken a job.
const NO_RECEIPT: &str = "0-0-0-0";

/// A schedule that adds no job during a test.
const RARELY: &str = r#"{"cron":"0 0 29 2 *"}"#;

/// The query for the ACL of [`prepare_security`].
const OLD_ACL: &str = "?principal=User:old&permission=ALLOW&operation=READ&resource_type=GROUP&resource_name={topic}&pattern_type=LITERAL&host=*";

/// The routes whose request has a query or a body, or is about another topic: the route, the suffix of its name, the
/// query, the body. Each change has an effect after all that come before it in the table of routes.
#[rustfmt::skip]
const DETAILED: &[(&str, &str, &str, &str)] = &[
    ("POST /api/v1/topics/{topic}/records", "", "?partition=0", "plain"),
    ("POST /topics/{topic}", "", "", r#"{"records":[{"value":0,"partition":0},{"value":1,"partition":1},{"value":2,"partition":2}]}"#),
    ("POST /topics/{topic}/partitions/{partition}", "", "", r#"{"records":[{"value":3}]}"#),
    ("GET /api/v1/topics/{topic}/search", "", "?q=record", ""),
    ("GET /api/v1/queues/{topic}", "-jobs", "", ""),
    ("GET /api/v1/queues/{topic}/open", "-jobs", "", ""),
    ("GET /api/v1/queues/{topic}/dead", "-jobs", "", ""),
    ("POST /api/v1/queues/{topic}/take", "-jobs", "?wait=10", ""),
    ("POST /api/v1/queues/{topic}/retry", "-jobs", "", "{}"),
    ("POST /api/v1/queues/{topic}/redrive", "-jobs", "", "{}"),
    ("PUT /api/v1/queues/{topic}", "-jobs", "", r#"{"attempts":7}"#),
    ("POST /api/v1/queues/{topic}/pause", "-jobs", "", ""),
    ("POST /api/v1/queues/{topic}/resume", "-jobs", "", ""),
    ("POST /api/v1/queues/{topic}/jobs", "-jobs", "", r#"{"jobs":[{"value":"job","unique":"once","attempts":3}]}"#),
    ("GET /api/v1/queues/{topic}/jobs", "-jobs", "", ""),
    ("GET /api/v1/queues/{topic}/jobs/{partition}/{offset}", "-jobs", "", ""),
    ("POST /api/v1/queues/{topic}/jobs/{partition}/{offset}/promote", "-jobs", "", ""),
    ("POST /api/v1/queues/{topic}/jobs/{partition}/{offset}/cancel", "-jobs", "", ""),
    ("POST /api/v1/queues/{topic}/jobs/{partition}/{offset}/remove", "-jobs", "", ""),
    ("GET /api/v1/queues/{topic}/job", "-jobs", "?id=named", ""),
    ("GET /api/v1/queues/{topic}/changes", "-jobs", "?cursor=0:0", ""),
    ("GET /api/v1/queues/{topic}/schedules", "-jobs", "", ""),
    ("PUT /api/v1/queues/{topic}/schedules/{name}", "-jobs", "", RARELY),
    ("DELETE /api/v1/queues/{topic}/schedules/{name}", "-jobs", "", ""),
    ("POST /api/v1/queues/{topic}/drain", "-purged", "", "{}"),
    ("POST /api/v1/queues/{topic}/purge", "-purged", "", "{}"),
    ("POST /api/v1/topics", "", "", r#"{"topic":"{topic}-new-1","replication_factor":1}"#),
    ("PATCH /api/v1/topics/{topic}", "", "", r#"{"partitions":4,"configs":{"retention.ms":"100000000"}}"#),
    ("DELETE /api/v1/topics/{topic}", "-old-1", "", ""),
    ("POST /api/v1/topics/{topic}/partitions/{partition}/records/{offset}/resend", "", "", "{}"),
    ("POST /api/v1/groups/{group}/reset", "", "", r#"{"to":"1","topic":"{topic}","partition":0}"#),
    ("POST /api/v1/groups/{group}/skip", "", "", r#"{"topic":"{topic}","partition":0}"#),
    ("DELETE /api/v1/groups/{group}", "-old-1", "", ""),
    ("POST /api/v1/rebalance", "", "", r#"{"throttle":100000000,"min_replication_factor":2}"#),
    ("POST /login", "", "", "user={user}&password={password}"),
    ("GET /group", "", "?id={group}", ""),
    ("GET /queues/{topic}", "-jobs", "", ""),
    ("GET /queues/{topic}/open", "-jobs", "", ""),
    ("GET /queues/{topic}/dead", "-jobs", "", ""),
    ("GET /queues/{topic}/waiting", "-jobs", "", ""),
    ("GET /queues/{topic}/delayed", "-jobs", "", ""),
    ("GET /queues/{topic}/completed", "-jobs", "", ""),
    ("GET /queues/{topic}/job", "-jobs", "?id=0:1", ""),
    ("GET /queues/{topic}/schedules", "-jobs", "", ""),
    ("GET /queues/{topic}/alter", "-jobs", "", ""),
    ("GET /queues/{topic}/pause", "-jobs", "", ""),
    ("GET /queues/{topic}/resume", "-jobs", "", ""),
    ("GET /queues/{topic}/job/promote", "-jobs", "?id=0:1", ""),
    ("GET /queues/{topic}/job/cancel", "-jobs", "?id=0:1", ""),
    ("GET /queues/{topic}/job/remove", "-jobs", "?id=0:1", ""),
    ("GET /queues/{topic}/schedules/create", "-jobs", "", ""),
    ("GET /queues/{topic}/schedules/delete", "-jobs", "?name=old", ""),
    ("GET /queues/{topic}/retry", "-jobs", "", ""),
    ("GET /queues/{topic}/redrive", "-jobs", "", ""),
    ("GET /queues/{topic}/purge-dead", "-jobs", "", ""),
    ("GET /queues/{topic}/add", "-jobs", "", ""),
    ("GET /subject", "-old-1", "?name={topic}-value", ""),
    ("GET /subject/differences", "-old-1", "?name={topic}-value&from=1&to=1", ""),
    ("GET /schema", "", "?id=1", ""),
    ("GET /transaction", "", "?id={id}", ""),
    ("GET /group/reset", "", "?id={group}", ""),
    ("GET /group/skip", "", "?id={group}", ""),
    ("GET /group/delete", "", "?id={group}", ""),
    ("POST /create-topic", "", "", "step=confirm&topic={topic}-new-2&replication_factor=1"),
    ("POST /topics/{topic}/alter", "", "", "step=confirm&partitions=5&configs=retention.ms%3D200000000"),
    ("POST /topics/{topic}/delete", "-old-2", "", "step=confirm"),
    ("POST /topics/{topic}/produce", "", "", "step=confirm&partition=0&value=form"),
    ("POST /topics/{topic}/partitions/{partition}/records/{offset}/resend", "", "", "step=confirm"),
    ("POST /group/reset", "", "?id={group}", "step=confirm&to=0&topic={topic}&partition=0"),
    ("POST /group/skip", "", "?id={group}", "step=confirm&topic={topic}&partition=0&copy_topic={topic}-copies"),
    ("POST /group/delete", "-old-2", "?id={group}", "step=confirm"),
    ("POST /queues/{topic}/retry", "-jobs", "", "step=confirm"),
    ("POST /queues/{topic}/redrive", "-jobs", "", "step=confirm"),
    ("POST /queues/{topic}/purge-dead", "-jobs", "", "step=confirm"),
    ("POST /queues/{topic}/add", "-jobs", "", "step=confirm&value=form&id=form&delay=1h"),
    ("POST /queues/{topic}/alter", "-jobs", "", "step=confirm&attempts=8"),
    ("POST /queues/{topic}/pause", "-jobs", "", "step=confirm"),
    ("POST /queues/{topic}/resume", "-jobs", "", "step=confirm"),
    ("POST /queues/{topic}/job/promote", "-jobs", "?id=0:1", "step=confirm"),
    ("POST /queues/{topic}/job/cancel", "-jobs", "?id=0:1", "step=confirm"),
    ("POST /queues/{topic}/job/remove", "-jobs", "?id=0:32", "step=confirm"),
    ("POST /queues/{topic}/schedules/create", "-jobs", "", "step=confirm&name=new-2&cron=0+0+29+2+*"),
    ("POST /queues/{topic}/schedules/delete", "-jobs", "?name=old", "step=confirm"),
    ("GET /users/password", "", "?name=old-{topic}", ""),
    ("GET /users/delete", "", "?name=old-{topic}", ""),
    ("GET /acls/delete", "", OLD_ACL, ""),
    ("GET /quotas/delete", "", "?user=old-{topic}", ""),
    ("POST /subject/register", "", "", "step=confirm&subject={topic}-key&schema=%22long%22"),
    ("POST /users/add", "", "", "step=confirm&name=new-{topic}"),
    ("POST /users/password", "", "?name=old-{topic}", "step=confirm&password=another"),
    ("POST /users/logout", "", "", "step=confirm&name=old-{topic}"),
    ("POST /users/delete", "", "?name=old-{topic}", "step=confirm"),
    ("POST /acls/add", "", "", "step=confirm&user=new&permission=ALLOW&operation=READ&resource_type=GROUP&resource_name={topic}&pattern_type=LITERAL"),
    ("POST /acls/delete", "", OLD_ACL, "step=confirm"),
    ("POST /quotas/set", "", "", "step=confirm&user=new-{topic}&producer_byte_rate=1M"),
    ("POST /quotas/delete", "", "?user=old-{topic}", "step=confirm"),
    ("POST /rebalance", "", "", "step=confirm&throttle_mib=100&min_replication_factor=3"),
];

/// The routes whose request is only their path.
const PLAIN: &[&str] = &[
    "GET /api/v1/openapi.json",
    "GET /api/v1/cluster",
    "GET /api/v1/cluster/history",
    "GET /api/v1/topics",
    "GET /api/v1/topics/{topic}",
    "GET /api/v1/topics/{topic}/configs",
    "GET /api/v1/groups",
    "GET /api/v1/groups/{group}",
    "GET /api/v1/mirrors",
    "GET /api/v1/mirrors/{name}",
    "GET /api/v1/backup",
    "GET /api/v1/backup/points",
    "GET /api/v1/transactions",
    "GET /api/v1/transactions/{id}",
    "GET /api/v1/clients",
    "GET /api/v1/users",
    "GET /api/v1/acls",
    "GET /api/v1/quotas",
    "GET /api/v1/rebalance",
    "GET /api/v1/topics/{topic}/records",
    "GET /api/v1/topics/{topic}/events",
    "GET /api/v1/topics/{topic}/download",
    "GET /api/v1/topics/{topic}/partitions/{partition}/records/{offset}",
    "GET /api/v1/topics/{topic}/partitions/{partition}/records/{offset}/value",
    "GET /api/v1/queues",
    "POST /api/v1/receipts/{receipt}/accept",
    "POST /api/v1/receipts/{receipt}/release",
    "POST /api/v1/receipts/{receipt}/reject",
    "POST /api/v1/receipts/{receipt}/renew",
    "POST /api/v1/receipts/{receipt}/defer",
    "GET /assets/{file}",
    "GET /login",
    "GET /login/provider",
    "GET /login/callback",
    "POST /logout",
    "GET /",
    "GET /topics",
    "GET /topics/{topic}",
    "GET /topics/{topic}/settings",
    "GET /topics/{topic}/schemas",
    "GET /topics/{topic}/records",
    "GET /topics/{topic}/tail",
    "GET /topics/{topic}/partitions/{partition}/records/{offset}",
    "GET /groups",
    "GET /queues",
    "GET /subjects",
    "GET /mirrors",
    "GET /mirrors/{name}",
    "GET /backup",
    "GET /transactions",
    "GET /clients",
    "GET /users",
    "GET /acls",
    "GET /quotas",
    "GET /reassignments",
    "GET /create-topic",
    "GET /topics/{topic}/alter",
    "GET /topics/{topic}/delete",
    "GET /topics/{topic}/produce",
    "GET /topics/{topic}/partitions/{partition}/records/{offset}/resend",
    "GET /subject/register",
    "GET /users/add",
    "GET /users/logout",
    "GET /acls/add",
    "GET /quotas/set",
    "GET /rebalance",
];

/// The request for one route.
pub(super) struct Case {
    pub(super) route: Route,
    /// The method and the path of the route.
    pub(super) name: String,
    pub(super) target: String,
    body: String,
}

/// The cases of all routes, about the topic and the group that are both named `subject`. Panics if a route has none.
pub(super) fn all(subject: &str) -> Vec<Case> {
    let case = |route: Route| {
        let name = format!("{} {}", route.method, route.path);
        let plain = PLAIN.contains(&&*name).then_some(("", "", "", ""));
        let found = DETAILED.iter().copied().find(|case| case.0 == name).or(plain);
        let (_, suffix, query, body) = found.unwrap_or_else(|| panic!("the route {name} needs a case in {}", file!()));
        let values = [
            ("{topic}", &*format!("{subject}{suffix}")),
            ("{group}", &*format!("{subject}{suffix}")),
            ("{id}", TRANSACTION),
            ("{partition}", "0"),
            ("{offset}", if name.ends_with("/remove") { "2" } else { "0" }),
            ("{name}", "new-1"),
            ("{receipt}", NO_RECEIPT),
            ("{file}", "console.css"),
            ("{user}", "nobody"),
            ("{password}", super::secured::PASSWORD),
        ];
        let fill = |text: &str| values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value));
        Case { target: fill(&format!("{}{query}", route.path)), body: fill(body), name, route }
    };
    ottla_http::routes().into_iter().map(case).collect()
}

impl Case {
    /// Has `worker` take the job that the request is about, if it is about one, and leave it in the state that the request needs.
    pub(super) fn set_up(&mut self, worker: &HttpClient, subject: &str) -> Result<()> {
        let queue = format!("/api/v1/queues/{subject}-jobs");
        let take = || worker.call("POST", &format!("{queue}/take?wait=10"), "")?.json();
        let receipt = || take().map(|jobs| text(&jobs["jobs"][0]["receipt"]).to_owned());
        let end = |verb| worker.call("POST", &format!("/api/v1/receipts/{}/{verb}", receipt()?), "")?.json();
        match self.route.path.rsplit('/').next().filter(|_| self.is_change()) {
            _ if self.target.contains(NO_RECEIPT) => self.target = self.target.replace(NO_RECEIPT, &receipt()?),
            Some("retry") => drop(end("release")?),
            Some("redrive" | "purge-dead") => {
                end("reject")?;
                let is_dead = |queue: &Value| queue["dying"] == 0 && queue["dead"] != 0;
                wait::until("the job is dead", || worker.get(&queue).ok()?.json().ok().filter(is_dead));
            }
            _ => {}
        }
        Ok(())
    }

    /// Sends the request. Of a stream of events, only the head is read.
    pub(super) fn send(&self, client: &HttpClient) -> Result<Page> {
        let media_type = match self.route.path {
            _ if self.route.is_page() => FORM,
            path if path.starts_with("/api/") => "application/json",
            _ => V2_JSON,
        };
        let (client, method) = (client.header("Content-Type", media_type), self.route.method.as_str());
        if !self.target.ends_with("/events") && !self.target.ends_with("/tail") {
            return client.call(method, &self.target, &self.body);
        }
        let mut connection = client.connect()?;
        connection.send(method, &self.target, &self.body)?;
        let page = connection.receive_head()?;
        let is_endless = page.header("content-type") == Some("text/event-stream");
        Ok(if is_endless { page } else { Page { body: String::from_utf8(connection.read_body()?)?, ..page } })
    }

    /// Returns true if the request changes the cluster.
    pub(super) fn is_change(&self) -> bool {
        self.route.access == ottla_http::Access::Change && self.route.method != "GET"
    }
}

/// Creates the topics, the schema, the group and the queue of `subject`, and waits until each of `nodes` shows them. The main topic has
/// three partitions with one replica and a record each, so that any node of three has to ask the others. `ottla` runs a command line.
pub(super) fn prepare(nodes: &[HttpClient], subject: &str, ottla: impl Fn(&str) -> Result<String>) -> Result<()> {
    for (suffix, partitions) in [("-old-1", 1), ("-old-2", 1), ("", 3)] {
        let topic = json!({ "topic": format!("{subject}{suffix}"), "partitions": partitions, "replication_factor": 1 });
        nodes[0].call("POST", "/api/v1/topics", topic.to_string())?.json()?;
    }
    let on_all = |path: &str| {
        nodes.iter().for_each(|node| drop(wait::until(path, || node.get(path).ok()?.json().ok())));
    };
    on_all(&format!("/api/v1/topics/{subject}"));
    for partition in 0..3 {
        nodes[0].call("POST", &format!("/api/v1/topics/{subject}/records?partition={partition}"), "record")?.json()?;
    }
    let with_schema = json!({ "value_schema": r#""int""#, "records": [{ "value": 1 }] }).to_string();
    let avro = nodes[0].header("Content-Type", "application/vnd.kafka.avro.v2+json");
    avro.call("POST", &format!("/topics/{subject}-old-1"), with_schema)?.json()?;
    let reset = json!({ "to": "beginning", "topic": subject }).to_string();
    for suffix in ["-old-1", "-old-2", ""] {
        nodes[0].call("POST", &format!("/api/v1/groups/{subject}{suffix}/reset"), &reset)?.json()?;
    }
    on_all(&format!("/api/v1/groups/{subject}"));
    ottla(&format!("queue create {subject}-jobs --backoff 1h --dead-letter-topic {subject}-dead"))?;
    on_all(&format!("/api/v1/queues/{subject}-jobs/dead"));
    let delayed = vec![json!({ "value": "later", "delay_ms": 3_600_000 }); 2];
    let named = vec![json!({ "value": "named", "id": "named", "delay_ms": 3_600_000 })];
    let jobs = [delayed, named, vec![json!({ "value": "job" }); 30]].concat();
    let queue = format!("/api/v1/queues/{subject}-jobs");
    nodes[0].call("POST", &format!("{queue}/jobs"), json!({ "jobs": jobs }).to_string())?.json()?;
    nodes[0].call("PUT", &format!("{queue}/schedules/old"), RARELY)?.json()?;
    ottla(&format!("queue create {subject}-purged --dead-letter-topic {subject}-purged-dead"))?;
    on_all(&format!("/api/v1/queues/{subject}-purged"));
    ottla(&format!("queue add {subject}-purged job"))?;
    ottla(&format!("queue add {subject}-purged later --delay 1h"))?;
    Ok(())
}

/// Adds the user, the ACL and the quota of `subject`, and waits until each of `nodes` shows them.
pub(super) fn prepare_security(
    nodes: &[HttpClient],
    subject: &str,
    ottla: impl Fn(&str) -> Result<String>,
) -> Result<()> {
    ottla(&format!("user add old-{subject} --iterations 8192"))?;
    ottla(&format!("acl add --user old --operation read --group {subject}"))?;
    ottla(&format!("quota set --user old-{subject} producer_byte_rate=1M"))?;
    for node in nodes {
        wait::until("the node has the quota", || {
            node.get("/api/v1/quotas").ok().filter(|it| it.body.contains(subject))
        });
    }
    Ok(())
}

/// The users, ACLs, quotas and subjects. Logouts are in the cluster's settings.
pub(super) fn security_state(admin: &HttpClient, ottla: impl Fn(&str) -> Result<String>) -> Result<Value> {
    let lists = ["/api/v1/users", "/api/v1/acls", "/api/v1/quotas", "/subjects"].map(|path| Ok(admin.get(path)?.body));
    Ok(json!([lists.into_iter().collect::<Result<Vec<_>>>()?, ottla("config describe --cluster")?]))
}

/// All that the cases of `subject` can change. `api` is the path of the API.
pub(super) fn state(client: &HttpClient, api: &str, subject: &str) -> Result<Value> {
    let get = |path: &str| client.get(&format!("{api}{path}"))?.json();
    let (topics, group) = (get("/topics")?, get(&format!("/groups/{subject}"))?);
    let topics = elements(&topics["items"]).iter().filter(|it| text(&it["topic"]).starts_with(subject));
    let topics = topics.map(|it| json!([it["topic"], it["partitions"], it["replication_factor"], it["records"]]));
    let offsets = elements(&group["partitions"]).iter().map(|it| &it["committed_offset"]);
    let configs = get(&format!("/topics/{subject}/configs"))?;
    let retention = elements(&configs["items"]).iter().find(|it| it["name"] == "retention.ms").map(|it| &it["value"]);
    let queue = get(&format!("/queues/{subject}-jobs"))?;
    let jobs = ["waiting", "delayed", "active", "retrying", "dead", "paused", "settings"].map(|field| &queue[field]);
    let schedules = get(&format!("/queues/{subject}-jobs/schedules"))?;
    let old_groups = [1, 2].map(|number| get(&format!("/groups/{subject}-old-{number}")).is_ok());
    let purged = get(&format!("/queues/{subject}-purged"))?;
    let purged = [&purged["waiting"], &purged["delayed"]];
    Ok(json!([Vec::from_iter(topics), old_groups, Vec::from_iter(offsets), retention, jobs, schedules, purged]))
}
