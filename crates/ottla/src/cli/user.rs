//! `ottla user`: adds, lists and deletes SCRAM users.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use ottla_admin::users::{self, SaltedPassword};
use ottla_admin::{Error, Rejection};
use ottla_base::{CollectMap as _, OsEntropy};
use ottla_metadata::{ScramCredential, ScramMechanism};
use ottla_protocol::ErrorCode;
use ottla_security::credentials;
use serde::Serialize;

use super::connect::client_settings::{ClientSettings, read_text};
use super::connect::{Connect, Session};
use super::produce::utf16::from_utf16;
use super::secure::client_files::{Client, plain_name};
use super::secure::private_files::NewFiles;
use super::terminal::confirm::{can_ask, confirm};
use super::terminal::deletion::{self, Deletion, Kind};
use super::terminal::output::Output;
use super::terminal::table::Table;

/// The length of the longest password that is read.
const PASSWORD_BYTES_MAX: usize = 4096;

/// The arguments of `ottla user`.
#[derive(Debug, clap::Args)]
pub(super) struct User {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Add a user, or replace its password
    Add(Add),
    /// List all users
    List(List),
    /// Delete users and their delegation tokens
    Delete(Delete),
}

/// The arguments of `ottla user add`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The password works with SCRAM-SHA-256 and SCRAM-SHA-512. Unless you give one, it is random and shown only now.

Examples:
    ottla user add billing --write secure/billing
    ottla user add billing --replace --password-stdin < password.txt"
)]
struct Add {
    /// The user's name; in ACLs it is User:NAME
    #[arg(value_parser = new_name)]
    name: String,

    /// Read the password from standard input
    #[arg(long)]
    password_stdin: bool,

    /// Write client configuration files for this user, instead of showing the password
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "password_stdin")]
    write: Option<PathBuf>,

    /// Replace the password if the user exists
    #[arg(long)]
    replace: bool,

    /// The SCRAM iteration count
    #[arg(long, default_value_t = ScramCredential::ITERATIONS_DEFAULT, value_parser = parse_iterations)]
    iterations: u32,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The arguments of `ottla user list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla user list --json")]
struct List {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The arguments of `ottla user delete`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A user's ACLs remain. Its open connections are closed at their next request, and the schedules that it has set stop.

Example:
    ottla user delete billing && ottla acl delete --user billing --yes"
)]
struct Delete {
    /// The users' names
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,

    /// Skip users that do not exist
    #[arg(long)]
    if_exists: bool,

    /// Do not prompt before deleting the user that this command authenticates as
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `add`.
#[derive(Serialize)]
struct Addition<'a> {
    user: &'a str,
    replaced: bool,
    /// The password, if the caller has no other way to know it.
    password: Option<&'a str>,
}

/// The output of `list` for one user.
#[derive(Debug, Serialize)]
struct Entry<'a> {
    user: &'a str,
    /// The iterations of each mechanism's credential.
    mechanisms: BTreeMap<&'static str, i32>,
}

pub(super) fn run(user: User) -> anyhow::Result<()> {
    match user.action {
        Action::Add(arguments) => add(&arguments),
        Action::List(arguments) => list(&arguments),
        Action::Delete(arguments) => delete(&arguments),
    }
}

/// A password from the system's entropy.
pub(super) fn random_password() -> String {
    credentials::random_password(&OsEntropy)
}

fn add(add: &Add) -> anyhow::Result<()> {
    let user = &add.name;
    let password = if add.password_stdin { read_secret("password")? } else { random_password() };
    let replaced = add.connect.run(async |session| {
        let files =
            add.write.as_ref().map(|directory| client_files(session, directory, user, &password)).transpose()?;
        let exists = session.describe_users().await?.contains_key(user);
        ensure!(add.replace || !exists, "user {user} already exists: add --replace to change its password");
        // The files come first, so that an admin who replaces its own password cannot end up without the new one.
        files.as_ref().map_or(Ok(()), NewFiles::write)?;
        let salted = ScramMechanism::ALL.map(|mechanism| salt(mechanism, &password, add.iterations));
        let outcome = session.set_password(user, &salted).await;
        // Files with a password that the cluster has definitely rejected would block a retry.
        if outcome.as_ref().is_err_and(is_definite_rejection) {
            files.iter().for_each(NewFiles::discard);
        }
        Ok(outcome.map(|()| exists)?)
    })?;
    let password = (!add.password_stdin && add.write.is_none()).then_some(password.as_str());
    let mut human = format!("{} user {user}\n", if replaced { "replaced the password of" } else { "added" });
    human.extend(password.map(|password| format!("password: {password}\n")));
    human.extend(
        add.write.iter().map(|directory| format!("wrote its client configuration to {}\n", directory.display())),
    );
    add.output.show(&Addition { user, replaced, password }, &human)
}

fn is_definite_rejection(error: &Error) -> bool {
    use ErrorCode::{ClusterAuthorizationFailed, UnacceptableCredential, UnsupportedVersion};
    matches!(error.code(), Some(ClusterAuthorizationFailed | UnacceptableCredential | UnsupportedVersion))
}

fn new_name(name: &str) -> Result<String, users::InvalidName> {
    users::check_name(name).map(|()| name.to_owned())
}

/// Salts `password` with a random salt. `iterations` has passed [`parse_iterations`].
pub(super) fn salt(mechanism: ScramMechanism, password: &str, iterations: u32) -> SaltedPassword {
    let salted =
        credentials::SaltedPassword::new(mechanism, password, credentials::random_salt(&OsEntropy), iterations);
    SaltedPassword { mechanism, iterations, salt: salted.salt, bytes: salted.bytes }
}

/// Parses an iteration count that brokers accept.
pub(super) fn parse_iterations(text: &str) -> anyhow::Result<u32> {
    let (min, max) = ScramCredential::ITERATIONS.into_inner();
    let count = text.parse().ok().filter(|count| (min..=max).contains(count));
    count.with_context(|| format!("expected {min} to {max} iterations"))
}

/// Reads the one line of `--password-stdin` or `--token-stdin`; `kind` is the word in the flag.
pub(super) fn read_secret(kind: &str) -> anyhow::Result<String> {
    ensure!(!can_ask(), "--{kind}-stdin reads from a pipe or a file: a terminal would show the {kind}");
    let mut text = String::new();
    from_utf16(io::stdin())
        .and_then(|input| input.take(2 * PASSWORD_BYTES_MAX as u64).read_to_string(&mut text))
        .with_context(|| format!("read the {kind}"))?;
    let password = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    let is_one_line = (1..=PASSWORD_BYTES_MAX).contains(&password.len()) && !password.contains(['\n', '\0']);
    ensure!(is_one_line, "standard input must be one line with the {kind}, of at most {PASSWORD_BYTES_MAX} bytes");
    Ok(password.to_owned())
}

/// The files for a client that reaches the cluster as this command does.
fn client_files(session: &Session, directory: &Path, user: &str, password: &str) -> anyhow::Result<NewFiles> {
    let settings = &session.settings;
    let is = |name, value| settings.get(name).is_some_and(|set| set.eq_ignore_ascii_case(value));
    let truststore = settings.get("ssl.truststore.location").filter(|_| is("ssl.truststore.type", "PEM"));
    let ca = truststore.or(settings.get("ssl.ca.location")).filter(|_| is("security.protocol", "SASL_SSL"));
    let ca =
        read_text(ca.context("--write needs a --command-config with SASL_SSL and the CA in a PEM file")?.as_ref())?;
    ensure!(!ca.contains("PRIVATE KEY"), "--write would copy the CA's file, which also contains a private key");
    let mut files = NewFiles::default();
    Client { bootstrap: session.bootstrap(), ca: &ca, user: &plain_name(user)?, password }
        .add_files(&mut files, directory)?;
    Ok(files)
}

fn list(List { connect, output }: &List) -> anyhow::Result<()> {
    let users = connect.run(async |admin| Ok(admin.describe_users().await?))?;
    let (mut entries, mut table) = (Vec::new(), Table::new(["user", "mechanisms"]));
    for (user, iterations) in &users {
        table.row([user.clone(), iterations.keys().map(|it| it.name()).collect::<Vec<_>>().join(", ")]);
        entries
            .push(Entry { user, mechanisms: iterations.iter().map(|(it, count)| (it.name(), *count)).collect_map() });
    }
    match entries.is_empty() {
        true => output.show(&entries, &"there are no users: `ottla user add NAME` adds one\n"),
        false => output.show(&entries, &table),
    }
}

fn delete(Delete { names, if_exists, yes, connect, output }: &Delete) -> anyhow::Result<()> {
    connect.run(async |session| {
        if let Some(own) = names.iter().find(|name| !yes && authenticates_as(&session.settings, name)) {
            confirm(&format!(
                "this command authenticates as {own}, and will no longer be able to connect. Without another administrator, only a \
                 broker's restart with new settings brings one back"
            ))?;
        }
        let deletions = names.iter().zip(session.delete_users(names).await?).map(|(name, existed)| {
            let missing = Rejection::of(ErrorCode::ResourceNotFound.code(), Some(&"there is no such user".into()));
            Deletion::new(Kind::User, name.clone(), missing.filter(|_| !existed), *if_exists)
        });
        deletion::show(&deletions.collect::<Vec<_>>(), *output)
    })
}

/// Returns true if `settings` name `user` in one of the usual ways.
fn authenticates_as(settings: &ClientSettings, user: &str) -> bool {
    let mut options = settings.get("sasl.jaas.config").unwrap_or_default().split([' ', ';']);
    let names_user =
        |option: &str| option.strip_prefix("username=").is_some_and(|it| it.trim_matches(['"', '\'']) == user);
    settings.get("sasl.username") == Some(user) || options.any(names_user)
}
