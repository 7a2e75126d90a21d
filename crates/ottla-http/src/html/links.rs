//! [`Links`]: the URLs of pages, with the console's prefix.

use ottla_admin::queues::QueueName;
use ottla_protocol::registry::SchemaId;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The characters that are encoded in a path segment or a query value.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b':').remove(b',');

/// Makes URLs.
#[derive(Clone, Copy)]
pub(crate) struct Links<'a>(pub(crate) &'a str);

impl Links<'_> {
    pub(crate) fn to(self, path: &str) -> String {
        format!("{}{path}", self.0)
    }

    /// The page `rest` of a topic, such as `/records`.
    pub(crate) fn topic(self, topic: &str, rest: &str) -> String {
        format!("{}/topics/{}{rest}", self.0, encode(topic))
    }

    pub(crate) fn record(self, topic: &str, partition: i32, offset: i64, rest: &str) -> String {
        self.topic(topic, &format!("/partitions/{partition}/records/{offset}{rest}"))
    }

    /// The same in the API.
    pub(crate) fn topic_api(self, topic: &str, rest: &str) -> String {
        format!("{}/api/v1/topics/{}{rest}", self.0, encode(topic))
    }

    /// The id is in the query, because browsers would change one like `..` in a path.
    pub(crate) fn group(self, group: &str, rest: &str) -> String {
        format!("{}/group{rest}?id={}", self.0, encode(group))
    }

    /// The page `rest` of a queue, with further `parameters`. The query names the group, unless that has the topic's name.
    pub(crate) fn queue(self, name: &QueueName, rest: &str, parameters: &[(&str, String)]) -> String {
        let group = (name.group != name.topic).then_some(("group", Some(name.group.as_str())));
        let parameters = parameters.iter().map(|(name, value)| (*name, Some(value.as_str())));
        let query = with_query("", &Vec::from_iter(group.into_iter().chain(parameters)));
        format!("{}/queues/{}{rest}{}", self.0, encode(&name.topic), query.trim_end_matches('?'))
    }

    /// The page `rest` of a job, such as `/cancel`. The id is in the query, where the form that looks it up puts it.
    pub(crate) fn job(self, name: &QueueName, partition: i32, offset: i64, rest: &str) -> String {
        self.queue(name, &format!("/job{rest}"), &[("id", format!("{partition}:{offset}"))])
    }

    /// A version of a subject, by default the latest. The name is in the query, as that of a group is.
    pub(crate) fn subject(self, subject: &str, version: Option<i32>) -> String {
        let version = version.map(|version| format!("&version={version}")).unwrap_or_default();
        format!("{}/subject?name={}{version}", self.0, encode(subject))
    }

    /// The dialog for the next version of a subject.
    pub(crate) fn register(self, subject: &str) -> String {
        format!("{}/subject/register?name={}", self.0, encode(subject))
    }

    pub(crate) fn differences(self, subject: &str, from: i32, to: i32) -> String {
        format!("{}/subject/differences?name={}&from={from}&to={to}", self.0, encode(subject))
    }

    pub(crate) fn schema(self, id: SchemaId) -> String {
        format!("{}/schema?id={id}", self.0)
    }

    pub(crate) fn mirror(self, name: &str) -> String {
        format!("{}/mirrors/{}", self.0, encode(name))
    }

    pub(crate) fn transaction(self, id: &str) -> String {
        format!("{}/transaction?id={}", self.0, encode(id))
    }
}

pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// `query` with a question mark, and with each of `changes`: a new value, or none. Empty parameters are dropped.
pub(crate) fn with_query(query: &str, changes: &[(&str, Option<&str>)]) -> String {
    let kept =
        form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
    let changed = changes.iter().filter_map(|(name, value)| Some(((*name).into(), (*value)?.into())));
    let pairs = kept.chain(changed).filter(|(_, value)| !value.is_empty());
    format!("?{}", Vec::from_iter(pairs.map(|(name, value)| format!("{}={}", encode(&name), encode(&value)))).join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_keeps_the_other_parameters() {
        assert_eq!(
            with_query("q=a+%26&page=2&sort=x&from=", &[("page", None), ("sort", Some("lag"))]),
            "?q=a%20%26&sort=lag"
        );
        assert_eq!(Links("/ops").group("a/../b?", "/skip"), "/ops/group/skip?id=a%2F..%2Fb%3F");
        assert_eq!(Links("").subject("../a&b", Some(2)), "/subject?name=..%2Fa%26b&version=2");
        let queue = |group| Links("").queue(&QueueName::new("mail", group), "/dead", &[]);
        assert_eq!([queue(None), queue(Some("a?"))], ["/queues/mail/dead", "/queues/mail/dead?group=a%3F"]);
    }
}
