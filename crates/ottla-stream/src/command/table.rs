//! The list of commands, with their arities and help texts.

/// A command as Redis' COMMAND describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandInfo {
    /// The name in lower case. That of a subcommand is written `xgroup|create`.
    pub name: &'static str,
    /// The number of arguments with the name; if negative, the least number.
    pub arity: i64,
    /// Redis' flags, such as `write`.
    pub flags: &'static [&'static str],
    /// The index of the first key; 0 if there is none, or if it depends on the arguments.
    pub first_key: i64,
    /// The index of the last key.
    pub last_key: i64,
    /// The distance between keys.
    pub key_step: i64,
    /// The subcommands.
    pub subcommands: &'static [CommandInfo],
}

/// The stream commands of Redis 7.2.
pub const COMMANDS: &[CommandInfo] = &[
    command("xadd", -5, &["write", "denyoom", "fast"], 1),
    command("xack", -4, &["write", "fast"], 1),
    command("xreadgroup", -7, &["write", "blocking", "movablekeys"], 0),
    command("xread", -4, &["readonly", "blocking", "movablekeys"], 0),
    command("xautoclaim", -6, &["write", "fast"], 1),
    command("xclaim", -6, &["write", "fast"], 1),
    command("xdel", -3, &["write", "fast"], 1),
    CommandInfo { subcommands: XGROUP, ..command("xgroup", -2, &[], 0) },
    CommandInfo { subcommands: XINFO, ..command("xinfo", -2, &[], 0) },
    command("xlen", 2, &["readonly", "fast"], 1),
    command("xpending", -3, &["readonly"], 1),
    command("xrange", -4, &["readonly"], 1),
    command("xrevrange", -4, &["readonly"], 1),
    command("xsetid", -3, &["write", "denyoom", "fast"], 1),
    command("xtrim", -4, &["write"], 1),
];

const XGROUP: &[CommandInfo] = &[
    command("xgroup|create", -5, &["write", "denyoom"], 2),
    command("xgroup|createconsumer", 5, &["write", "denyoom"], 2),
    command("xgroup|delconsumer", 5, &["write"], 2),
    command("xgroup|destroy", 4, &["write"], 2),
    command("xgroup|help", 2, &["loading", "stale"], 0),
    command("xgroup|setid", -5, &["write"], 2),
];

const XINFO: &[CommandInfo] = &[
    command("xinfo|consumers", 4, &["readonly"], 2),
    command("xinfo|groups", 3, &["readonly"], 2),
    command("xinfo|help", 2, &["loading", "stale"], 0),
    command("xinfo|stream", -3, &["readonly"], 2),
];

pub(super) const XGROUP_HELP: &[&str] = &[
    "XGROUP <subcommand> [<arg> ...], with one of these subcommands:",
    "CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]",
    "    Creates a group that reads the entries after the ID. MKSTREAM also creates a missing stream.",
    "CREATECONSUMER <key> <group> <consumer>",
    "    Adds a consumer to the group.",
    "DELCONSUMER <key> <group> <consumer>",
    "    Deletes a consumer. Its entries are no longer pending.",
    "DESTROY <key> <group>",
    "    Deletes the group with its consumers and pending entries.",
    "SETID <key> <group> <id|$> [ENTRIESREAD <count>]",
    "    Makes the group read the entries after the ID.",
    "HELP",
    "    Shows this text.",
];

pub(super) const XINFO_HELP: &[&str] = &[
    "XINFO <subcommand> [<arg> ...], with one of these subcommands:",
    "CONSUMERS <key> <group>",
    "    Lists the consumers of the group.",
    "GROUPS <key>",
    "    Lists the groups of the stream.",
    "STREAM <key> [FULL [COUNT <count>]]",
    "    Describes the stream. FULL adds its entries, groups and pending entries.",
    "HELP",
    "    Shows this text.",
];

const fn command(name: &'static str, arity: i64, flags: &'static [&'static str], key: i64) -> CommandInfo {
    CommandInfo { name, arity, flags, first_key: key, last_key: key, key_step: key.signum(), subcommands: &[] }
}
