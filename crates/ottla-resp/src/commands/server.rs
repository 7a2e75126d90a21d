//! The commands about the server, with the replies that clients and their test suites need.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use ottla_stream::Error;

use super::keys::check_flush_mode;
use super::{OK, REDIS_VERSION, Reply, is, other_subcommand, word, write_strings};
use crate::client::Client;
use crate::glob::Glob;

/// The parameters of Redis that clients ask for, with the values that come closest to a node's behaviour.
const PARAMETERS: &[(&str, &str)] = &[
    ("appendfsync", "always"),
    ("appendonly", "yes"),
    ("databases", "1"),
    ("maxmemory", "0"),
    ("maxmemory-policy", "noeviction"),
    ("notify-keyspace-events", ""),
    ("save", ""),
    ("stream-node-max-bytes", "4096"),
    ("stream-node-max-entries", "100"),
    ("timeout", "0"),
];

/// The most patterns of one CONFIG GET.
const PATTERNS_MAX: usize = 1000;

const CONFIG_USAGES: &[&str] = &["CONFIG GET <pattern> ...", "CONFIG SET <parameter> <value> ... (without effect)"];

/// `INFO [section …]`.
pub(super) fn info(client: &mut Client<'_>, names: &[Bytes]) -> Reply {
    let is_named = |name: &str| names.iter().any(|named| is(named, name));
    let wants_all = names.is_empty() || ["all", "default", "everything"].into_iter().any(is_named);
    let titles = ["Server", "Clients", "Persistence", "Stats", "Replication", "Cluster", "Keyspace"];
    let wanted = titles.into_iter().filter(|title| wants_all || is_named(title));
    let sections: Vec<String> = wanted.map(|title| format!("# {title}\n{}", section(client, title))).collect();
    Ok(client.encode(|writer| writer.verbatim(&sections.join("\n").replace('\n', "\r\n"))))
}

fn section(client: &mut Client<'_>, title: &str) -> String {
    let (service, read) = (client.service, |count: &AtomicU64| count.load(Ordering::Relaxed));
    let counts = &service.counts;
    match title {
        "Server" => format!(
            "redis_version:{REDIS_VERSION}\nottla_version:{}\nredis_mode:standalone\narch_bits:{}\ntcp_port:{}\nuptime_in_seconds:{}\n",
            env!("CARGO_PKG_VERSION"),
            usize::BITS,
            client.info.local_address.port(),
            service.started_at.elapsed().as_secs()
        ),
        "Clients" => {
            format!("connected_clients:{}\nblocked_clients:{}\n", read(&counts.connections), read(&counts.blocked))
        }
        "Persistence" => "loading:0\n".to_owned(),
        "Stats" => format!(
            "total_commands_processed:{}\ntotal_error_replies:{}\n",
            read(&counts.commands),
            read(&counts.errors)
        ),
        "Replication" => "role:master\nconnected_slaves:0\n".to_owned(),
        "Cluster" => "cluster_enabled:0\n".to_owned(),
        _ => match client.streams().keys().len() {
            0 => String::new(),
            keys => format!("db0:keys={keys},expires=0,avg_ttl=0\n"),
        },
    }
}

pub(super) fn time(client: &Client<'_>, _: &[Bytes]) -> Reply {
    let millis = client.service.clock.wall().0;
    Ok(client
        .encode(|writer| write_strings(writer, &[(millis / 1000).to_string(), (millis % 1000 * 1000).to_string()])))
}

pub(super) fn config(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    match (word(&args[0]).as_str(), &args[1..]) {
        ("get", patterns) if (1..=PATTERNS_MAX).contains(&patterns.len()) => get_parameters(client, patterns),
        ("set", pairs @ [_, _, ..]) if pairs.len() % 2 == 0 => {
            // Whoever sets a password must not believe that it protects anything.
            if client.service.settings.flush_enable && !pairs.iter().step_by(2).any(|name| is(name, "requirepass")) {
                return Ok(OK);
            }
            Err(Error::new("ERR Redis' parameters have no effect in Ottla: use `ottla config alter`"))
        }
        _ => other_subcommand(client, "config", &args[0], CONFIG_USAGES),
    }
}

fn get_parameters(client: &Client<'_>, patterns: &[Bytes]) -> Reply {
    let mut found = BTreeSet::new();
    for pattern in patterns.iter().map(|pattern| pattern.to_ascii_lowercase()) {
        let glob = Glob::new(&pattern)?;
        found.extend(PARAMETERS.iter().filter(|(name, _)| glob.matches(name.as_bytes())));
    }
    Ok(client.encode(|writer| {
        writer.map(found.len());
        found.iter().flat_map(|(name, value)| [name, value]).for_each(|text| writer.bulk(text.as_bytes()));
    }))
}

/// FUNCTION FLUSH, which test suites send between tests. There are no functions to delete.
pub(super) fn function(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    match is(&args[0], "flush") {
        true => check_flush_mode(&args[1..]).map(|()| OK),
        false => other_subcommand(client, "function", &args[0], &["FUNCTION FLUSH [ASYNC|SYNC]"]),
    }
}
