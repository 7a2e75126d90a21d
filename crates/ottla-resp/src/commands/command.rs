//! COMMAND: describes the commands that are served.

use bytes::Bytes;
use ottla_stream::{COMMANDS, CommandInfo, Writer};

use super::{Reply, TABLE, is, other_subcommand, word, write_strings};
use crate::client::Client;

/// The most names that one request asks about. Their descriptions are a hundred times as long as they are.
const NAMES_MAX: usize = 1000;

const USAGES: &[&str] = &["COMMAND COUNT", "COMMAND DOCS [<name> ...]", "COMMAND INFO [<name> ...]", "COMMAND LIST"];

pub(super) fn command(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    let Some((subcommand, rest)) = args.split_first() else { return Ok(infos(client, &[])) };
    match (word(subcommand).as_str(), rest.len()) {
        ("count", 0) => Ok(client.encode(|writer| writer.integer(top_level().count() as i64))),
        ("list", 0) => {
            Ok(client.encode(|writer| write_strings(writer, &all().map(|info| info.name).collect::<Vec<_>>())))
        }
        ("info", ..=NAMES_MAX) => Ok(infos(client, rest)),
        ("docs", ..=NAMES_MAX) => {
            Ok(client.encode(|writer| write_docs(writer, &named(rest).into_iter().flatten().collect::<Vec<_>>())))
        }
        _ => other_subcommand(client, "command", subcommand, USAGES),
    }
}

fn top_level() -> impl Iterator<Item = &'static CommandInfo> {
    COMMANDS.iter().chain(TABLE.iter().map(|local| &local.info))
}

fn all() -> impl Iterator<Item = &'static CommandInfo> {
    top_level().flat_map(|info| [info].into_iter().chain(info.subcommands))
}

/// The command of each name; all commands if there is no name.
fn named(names: &[Bytes]) -> Vec<Option<&'static CommandInfo>> {
    match names {
        [] => top_level().map(Some).collect(),
        _ => names.iter().map(|name| all().find(|info| is(name, info.name))).collect(),
    }
}

fn infos(client: &Client<'_>, names: &[Bytes]) -> Bytes {
    let infos = named(names);
    client.encode(|writer| {
        writer.array(infos.len());
        for info in infos {
            match info {
                Some(info) => write_info(writer, info),
                None => writer.null(),
            }
        }
    })
}

fn write_info(writer: &mut Writer, info: &CommandInfo) {
    writer.array(10);
    writer.bulk(info.name.as_bytes());
    writer.integer(info.arity);
    writer.set(info.flags.len());
    info.flags.iter().for_each(|flag| writer.simple(flag));
    [info.first_key, info.last_key, info.key_step].into_iter().for_each(|number| writer.integer(number));
    // ACL categories, tips and key specifications.
    (0..3).for_each(|_| writer.set(0));
    writer.array(info.subcommands.len());
    info.subcommands.iter().for_each(|subcommand| write_info(writer, subcommand));
}

/// Writes the part of the documentation that redis-cli needs to complete names.
fn write_docs(writer: &mut Writer, infos: &[&CommandInfo]) {
    writer.map(infos.len());
    for info in infos {
        writer.bulk(info.name.as_bytes());
        writer.map(3 + usize::from(!info.subcommands.is_empty()));
        let group = if info.name.starts_with('x') { "stream" } else { "generic" };
        let summary = "The page Redis Streams of Ottla's manual lists the differences from Redis.";
        ["summary", summary, "group", group].iter().for_each(|text| writer.bulk(text.as_bytes()));
        writer.bulk(b"arguments");
        writer.array(0);
        if !info.subcommands.is_empty() {
            writer.bulk(b"subcommands");
            write_docs(writer, &info.subcommands.iter().collect::<Vec<_>>());
        }
    }
}
