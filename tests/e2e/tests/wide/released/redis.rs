//! The facts of Redis' protocol.

use anyhow::Result;
use testkit::{Resp, RespClient};

use super::facts::Facts;

/// Adds the names of all commands, of the settings of CONFIG GET, and of the fields of INFO.
pub(super) fn add_names(facts: &mut Facts, client: &mut RespClient) -> Result<()> {
    for name in client.run("COMMAND LIST")?.items()? {
        facts.add(format!("redis command {}", name.text()?));
    }
    for name in client.run("CONFIG GET *")?.items()?.iter().step_by(2) {
        facts.add(format!("redis setting {}", name.text()?));
    }
    for (name, _) in client.run("INFO")?.text()?.lines().filter_map(|line| line.split_once(':')) {
        facts.add(format!("redis info {name}"));
    }
    Ok(())
}

/// A reply with types in place of its values. Statuses, error codes and the keys of maps stay.
pub(super) fn shape(reply: &Resp) -> String {
    match reply {
        Resp::Simple(status) => format!("+{status}"),
        Resp::Error(text) => format!("-{}", text.split(' ').next().unwrap_or_default()),
        Resp::Integer(_) => "integer".to_owned(),
        Resp::Bulk(_) | Resp::Verbatim(_) => "string".to_owned(),
        Resp::Null | Resp::NullBulk | Resp::NullArray => "null".to_owned(),
        Resp::Array(items) | Resp::Set(items) => format!("[{}]", Vec::from_iter(items.iter().map(shape)).join(" ")),
        Resp::Map(items) => {
            let field = |pair: &[Resp]| format!("{}={}", pair[0].text().unwrap_or_default(), shape(&pair[1]));
            format!("{{{}}}", Vec::from_iter(items.chunks(2).map(field)).join(" "))
        }
    }
}
