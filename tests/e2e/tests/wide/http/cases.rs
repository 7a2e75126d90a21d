//! A request for each route, and the topics and the group that the requests are about.

use anyhow::Result;
use ottla_http::Route;
use serde_json::{Value, json};
use testkit::{HttpClient, Page, wait};

use super::support::{V2_JSON, elements, text};

const FORM: &str = "application/x-www-form-urlencoded";

/// The transactional id of the requests.
pub(super) const TRANSACTION: &str = "app-transaction";

/// The routes whose request has a query or a body, or is about another topic: the route, the suffix of `{topic}`, the query, the body.
/// Each change has an effect after all that come before it in the table of routes.
#[rustfmt::skip]
const DETAILED: &[(&str, &str, &str, &str)] = &[
    ("POST /api/v1/topics/{topic}/records", "", "?partition=0", "plain"),
    ("POST /topics/{topic}", "", "", r#"{"records":[{"value":0,"partition":0},{"value":1,"partition":1},{"value":2,"partition":2}]}"#),
    ("POST /topics/{topic}/partitions/{partition}", "", "", r#"{"records":[{"value":3}]}"#),
    ("GET /api/v1/topics/{topic}/search", "", "?q=record", ""),
    ("POST /api/v1/topics", "", "", r#"{"topic":"{topic}-new-1","replication_factor":1}"#),
    ("PATCH /api/v1/topics/{topic}", "", "", r#"{"partitions":4,"configs":{"retention.ms":"100000000"}}"#),
    ("DELETE /api/v1/topics/{topic}", "-old-1", "", ""),
    ("POST /api/v1/topics/{topic}/partitions/{partition}/records/{offset}/resend", "", "", "{}"),
    ("POST /api/v1/groups/{group}/reset", "", "", r#"{"to":"1","topic":"{topic}","partition":0}"#),
    ("POST /api/v1/groups/{group}/skip", "", "", r#"{"topic":"{topic}","partition":0}"#),
    ("POST /api/v1/rebalance", "", "", r#"{"throttle":100000000,"min_replication_factor":2}"#),
    ("POST /login", "", "", "user={user}&password={password}"),
    ("GET /group", "", "?id={group}", ""),
    ("GET /transaction", "", "?id={id}", ""),
    ("GET /group/reset", "", "?id={group}", ""),
    ("GET /group/skip", "", "?id={group}", ""),
    ("POST /create-topic", "", "", "step=confirm&topic={topic}-new-2&replication_factor=1"),
    ("POST /topics/{topic}/alter", "", "", "step=confirm&partitions=5&configs=retention.ms%3D200000000"),
    ("POST /topics/{topic}/delete", "-old-2", "", "step=confirm"),
    ("POST /topics/{topic}/produce", "", "", "step=confirm&partition=0&value=form"),
    ("POST /topics/{topic}/partitions/{partition}/records/{offset}/resend", "", "", "step=confirm"),
    ("POST /group/reset", "", "?id={group}", "step=confirm&to=0&topic={topic}&partition=0"),
    ("POST /group/skip", "", "?id={group}", "step=confirm&topic={topic}&partition=0&copy_topic={topic}-copies"),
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
    "GET /assets/{file}",
    "GET /login",
    "POST /logout",
    "GET /",
    "GET /topics",
    "GET /topics/{topic}",
    "GET /topics/{topic}/settings",
    "GET /topics/{topic}/records",
    "GET /topics/{topic}/tail",
    "GET /topics/{topic}/partitions/{partition}/records/{offset}",
    "GET /groups",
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
            ("{group}", subject),
            ("{id}", TRANSACTION),
            ("{partition}", "0"),
            ("{offset}", "0"),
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

/// Creates the topics and the group of `subject`, and waits until each of `nodes` shows them. The main topic has three partitions with one
/// replica and a record each, so that any node of three has to ask the others.
pub(super) fn prepare(nodes: &[HttpClient], subject: &str) -> Result<()> {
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
    let reset = json!({ "to": "beginning", "topic": subject }).to_string();
    nodes[0].call("POST", &format!("/api/v1/groups/{subject}/reset"), reset)?.json()?;
    on_all(&format!("/api/v1/groups/{subject}"));
    Ok(())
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
    Ok(json!([Vec::from_iter(topics), Vec::from_iter(offsets), retention]))
}
