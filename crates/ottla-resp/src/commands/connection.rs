//! The commands about the connection itself.

use bytes::Bytes;
use ottla_stream::{Error, Protocol};

use super::{OK, REDIS_VERSION, Reply, integer, is, other_subcommand, syntax_error, word};
use crate::client::{Client, DEFAULT_USER};
use crate::parser;
use crate::step::quoted;

/// The longest name of a client or of its library, in bytes.
const NAME_BYTES_MAX: usize = 1024;

const CLIENT_USAGES: &[&str] = &[
    "CLIENT GETNAME",
    "CLIENT ID",
    "CLIENT INFO",
    "CLIENT LIST (this connection only)",
    "CLIENT SETINFO <LIB-NAME|LIB-VER> <value>",
    "CLIENT SETNAME <name>",
];

pub(super) fn ping(client: &Client<'_>, args: &[Bytes]) -> Reply {
    match args {
        [] => Ok(Bytes::from_static(b"+PONG\r\n")),
        [_] => echo(client, args),
        _ => Err(Error::arity("ping")),
    }
}

pub(super) fn echo(client: &Client<'_>, args: &[Bytes]) -> Reply {
    Ok(client.encode(|writer| writer.bulk(&args[0])))
}

pub(super) fn select(_: &Client<'_>, args: &[Bytes]) -> Reply {
    if integer(&args[0])? == 0 { Ok(OK) } else { Err(Error::new("ERR DB index is out of range")) }
}

pub(super) async fn auth(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    let (user, password) = match args {
        [_] if !client.requires_login => {
            return Err(Error::new(
                "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is \
                 correct?",
            ));
        }
        [password] => (DEFAULT_USER.as_bytes(), password),
        [user, password] => (&user[..], password),
        _ => return Err(syntax_error()),
    };
    client.log_in(user, password).await.map(|()| OK)
}

/// `HELLO [version [AUTH user password] [SETNAME name]]`. It changes nothing unless all of it succeeds.
pub(super) async fn hello(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    let protocol = match args.first().map(|version| parser::integer(version)) {
        None => client.protocol,
        Some(Some(2)) => Protocol::Resp2,
        Some(Some(3)) => Protocol::Resp3,
        Some(Some(_)) => return Err(Error::new("NOPROTO unsupported protocol version")),
        Some(None) => return Err(Error::new("ERR Protocol version is not an integer or out of range")),
    };
    let (mut options, mut credentials, mut name) = (args.get(1..).unwrap_or_default(), None, None);
    while let [option, rest @ ..] = options {
        match rest {
            [user, password, rest @ ..] if is(option, "auth") => {
                (credentials, options) = (Some((user, password)), rest)
            }
            [new, rest @ ..] if is(option, "setname") => {
                (name, options) = (Some(checked_name("Client names", new)?), rest)
            }
            _ => return Err(Error::new(format!("ERR Syntax error in HELLO option '{}'", quoted(option)))),
        }
    }
    if let Some((user, password)) = credentials {
        client.log_in(user, password).await?;
    }
    if !client.is_logged_in() {
        return Err(Error::new(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can \
             be used to authenticate the client and select the RESP protocol version at the same time",
        ));
    }
    if let Some(name) = name {
        client.set_name(name);
    }
    client.protocol = protocol;
    Ok(greeting(client))
}

pub(super) fn client(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    match (word(&args[0]).as_str(), &args[1..]) {
        ("id", []) => Ok(client.encode(|writer| writer.integer(client.id()))),
        ("getname", []) if client.name().is_empty() => Ok(client.encode(|writer| writer.null())),
        ("getname", []) => Ok(client.encode(|writer| writer.bulk(client.name().as_bytes()))),
        ("setname", [name]) => {
            client.set_name(checked_name("Client names", name)?);
            Ok(OK)
        }
        ("setinfo", [attribute, value]) => {
            let name = word(attribute);
            let field = match name.as_str() {
                "lib-name" => &mut client.library_name,
                "lib-ver" => &mut client.library_version,
                _ => return Err(Error::new(format!("ERR Unrecognized option '{}'", quoted(attribute)))),
            };
            *field = checked_name(&name, value)?;
            Ok(OK)
        }
        ("info" | "list", []) => Ok(client.encode(|writer| writer.verbatim(&description(client)))),
        _ => other_subcommand(client, "client", &args[0], CLIENT_USAGES),
    }
}

fn greeting(client: &Client<'_>) -> Bytes {
    client.encode(|writer| {
        writer.map(7);
        ["server", "redis", "version", REDIS_VERSION, "proto"].iter().for_each(|text| writer.bulk(text.as_bytes()));
        writer.integer(version(client.protocol));
        writer.bulk(b"id");
        writer.integer(client.id());
        ["mode", "standalone", "role", "master", "modules"].iter().for_each(|text| writer.bulk(text.as_bytes()));
        writer.array(0);
    })
}

/// The line of CLIENT INFO.
fn description(client: &Client<'_>) -> String {
    let Client { info, library_name, library_version, .. } = client;
    let (id, name, age, resp) =
        (client.id(), client.name(), client.connected_at.elapsed().as_secs(), version(client.protocol));
    let user = info.session.principal().name().replace(|c: char| c.is_whitespace(), "_");
    format!(
        "id={id} addr={} laddr={} name={name} age={age} idle=0 flags=N db=0 sub=0 psub=0 multi=-1 user={user} resp={resp} \
         lib-name={library_name} lib-ver={library_version}\n",
        info.peer_address, info.local_address
    )
}

fn version(protocol: Protocol) -> i64 {
    match protocol {
        Protocol::Resp2 => 2,
        Protocol::Resp3 => 3,
    }
}

fn checked_name(subject: &str, name: &[u8]) -> Result<String, Error> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Error::new(format!("ERR {subject} cannot have more than {NAME_BYTES_MAX} bytes")));
    }
    if !name.iter().all(u8::is_ascii_graphic) {
        return Err(Error::new(format!("ERR {subject} cannot contain spaces, newlines or special characters.")));
    }
    Ok(String::from_utf8_lossy(name).into_owned())
}
