//! `ottla outbox`: publishes the rows of a PostgreSQL table, and prints such a table.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use ottla_base::OsEntropy;
use ottla_client::Topics;
use ottla_net::TaskScope;
use ottla_net::transport::{Dialer, TcpTransport, bind_dual_stack};
use ottla_outbox::{ColumnNames, Database, DatabaseUrl, Error, Options, Relay, TableName};
use tokio::runtime::Handle;

use super::args::duration;
use super::connect::{Connect, Session};
use super::terminal::output::write_to_stdout;
use super::terminal::stop_signal::StopSignal;
use crate::logging;

/// The arguments of `ottla outbox`.
#[derive(Debug, clap::Args)]
pub(super) struct Outbox {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Print the SQL that creates an outbox table and its index
    Init(Init),
    /// Publish the table's rows, and mark them
    Run(Box<Run>),
}

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
    ottla outbox init | psql shop
    ottla outbox init --table billing.events")]
struct Init {
    /// The table, perhaps as SCHEMA.TABLE; case counts
    #[arg(long, value_name = "NAME", default_value = "outbox")]
    table: TableName,
}

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Each committed row is published at least once, with its primary key in the header `id`, and the rows of a key in order.
Further relays for the same table stand by, and one takes over if this one fails. Ctrl-C or SIGTERM finishes the rows under way.

The database is named as for psql. Its PG* variables, service files and ~/.pgpass fill in the rest.

Examples:
    ottla outbox run postgres://app@localhost/shop
    ottla outbox run 'postgres://relay@db/shop?sslmode=verify-full&sslrootcert=ca.pem' --password-file db.password
    ottla outbox run 'host=db1,db2 dbname=shop user=relay channel_binding=require'
    ottla outbox run postgres:///shop --table billing.events --topics 'invoice.*' --delete-after 7d --metrics 9645"
)]
struct Run {
    /// The database, as postgres://USER@HOST:PORT/DATABASE or 'host=HOST dbname=DATABASE'
    // Parsed later, because clap would quote an invalid value with its password.
    #[arg(value_name = "URL")]
    url: String,

    // The rest of a connection string that lacks its quotes, which clap would show too.
    #[arg(hide = true)]
    unquoted: Vec<String>,

    /// The table, perhaps as SCHEMA.TABLE; case counts
    #[arg(long, value_name = "NAME", default_value = "outbox")]
    table: TableName,

    /// File whose first line is the database's password [default: $PGPASSWORD]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// Topics that the relay may write, comma-separated; * stands for any text [default: all but internal ones]
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    topics: Vec<String>,

    /// Text before each topic name [default: outbox.event. for Debezium's table]
    #[arg(long, value_name = "TEXT")]
    topic_prefix: Option<String>,

    /// Publish a NULL payload as a tombstone, not as an empty value
    #[arg(long)]
    tombstones: bool,

    /// Publish only the rows that row security shows to the relay, instead of rejecting a table that may hide some
    #[arg(long)]
    visible_rows_only: bool,

    /// Do not stop at a row that cannot be published, but write the reason to this text column
    #[arg(long, value_name = "COLUMN")]
    set_aside: Option<String>,

    /// Delete published rows of this age, such as 7d; with 0, delete them instead of marking them
    #[arg(long, value_name = "AGE", allow_hyphen_values = true, value_parser = duration::parse)]
    delete_after: Option<Duration>,

    /// Serve /metrics at this port of 127.0.0.1, or at IP:PORT
    #[arg(long, value_name = "ADDRESS", value_parser = listen_address)]
    metrics: Option<SocketAddr>,

    /// Group id and transactional id that the table's relays share [default: ottla-outbox-DATABASE.SCHEMA.TABLE-SERVER]
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: Option<String>,

    /// Pause between two looks for new rows
    #[arg(long, value_name = "TIME", default_value = "100ms", allow_hyphen_values = true, value_parser = positive)]
    poll_interval: Duration,

    /// Time after which another relay takes over from one that has died or hangs
    #[arg(long, value_name = "TIME", default_value = "10s", allow_hyphen_values = true, value_parser = positive)]
    session_timeout: Duration,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    columns: Columns,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Columns")]
struct Columns {
    /// Column with the topic [default: topic, event_type or aggregatetype]
    #[arg(long, value_name = "COLUMN")]
    topic_column: Option<String>,

    /// Column with the record's key [default: key, event_key or aggregateid]
    #[arg(long, value_name = "COLUMN")]
    key_column: Option<String>,

    /// Column with the record's value [default: payload]
    #[arg(long, value_name = "COLUMN")]
    payload_column: Option<String>,

    /// Boolean or timestamp that marks published rows [default: published or published_at]
    #[arg(long, value_name = "COLUMN")]
    published_column: Option<String>,

    /// Column that rises with each row of a key [default: the one that a sequence numbers]
    #[arg(long, value_name = "COLUMN")]
    order_column: Option<String>,

    /// Column with the time of the row [default: created_at or timestamp]
    #[arg(long, value_name = "COLUMN")]
    time_column: Option<String>,

    /// Column that becomes a header; can be repeated [default: type for Debezium's table]
    #[arg(long, value_name = "COLUMN")]
    header_column: Vec<String>,
}

pub(super) fn run(outbox: Outbox) -> anyhow::Result<()> {
    match outbox.action {
        Action::Init(init) => write_to_stdout(init.table.definition().as_bytes()),
        Action::Run(run) => {
            if !run.unquoted.is_empty() {
                let message = "expected one database: put quotes around a connection string\n";
                clap::Error::raw(clap::error::ErrorKind::TooManyValues, message).exit();
            }
            let format = logging::Format::from_environment()?;
            logging::init(format)?;
            run.connect.run(async |session| relay(&run, session).await).inspect_err(|error| format.exit_if_json(error))
        }
    }
}

async fn relay(run: &Run, session: &Session) -> anyhow::Result<()> {
    let scope = TaskScope::new("outbox", Handle::current(), Arc::new(OsEntropy));
    let url = DatabaseUrl::parse(&run.url, variable)?;
    let database =
        Database::new(url, run.password_file.clone(), session.timeout(), Arc::new(Dialer::of_system()), scope.clone());
    let relay = Relay::new(database, run.options());
    if let Some(address) = run.metrics {
        let listener =
            bind_dual_stack(&TcpTransport, address).with_context(|| format!("listen on {address} for --metrics"))?;
        tracing::info!("serving http://{}/metrics", listener.local_address());
        relay.metrics().serve(listener, &scope);
    }
    let mut signals = StopSignal::listen()?;
    tokio::select! {
        biased;
        () = signals.received() => return Ok(()),
        checked = check_authentication(session) => checked?,
    }
    relay.run(session.client(), signals.received()).await.map_err(|error| match error {
        // Unwrapped, so that it gets the advice of all commands.
        Error::Cluster(error) => anyhow::Error::from(error),
        other => other.into(),
    })?;
    tracing::info!("stopped");
    Ok(())
}

/// An environment variable. Like libpq, this finds the home directory without `HOME` too, which a service may lack.
fn variable(name: &str) -> Option<String> {
    let value = if name == "HOME" { std::env::home_dir()?.into_os_string() } else { std::env::var_os(name)? };
    Some(value.to_string_lossy().into_owned())
}

/// A listener that demands SASL just closes the connection, which the relay would take for a restart of the broker.
async fn check_authentication(session: &Session) -> ottla_admin::Result<()> {
    match session.client().metadata(Topics::None).await {
        Ok(_) => Ok(()),
        Err(error) => session.check_authentication(&ottla_admin::Error::Network(error)).await,
    }
}

impl Run {
    fn options(&self) -> Options {
        let columns = ColumnNames {
            topic: self.columns.topic_column.clone(),
            key: self.columns.key_column.clone(),
            payload: self.columns.payload_column.clone(),
            published: self.columns.published_column.clone(),
            order: self.columns.order_column.clone(),
            time: self.columns.time_column.clone(),
            headers: self.columns.header_column.clone(),
            set_aside: self.set_aside.clone(),
        };
        Options {
            table: self.table.clone(),
            columns,
            topic_prefix: self.topic_prefix.clone(),
            topics: self.topics.iter().map(|pattern| pattern.trim().to_owned()).collect(),
            has_tombstones: self.tombstones,
            visible_rows_only: self.visible_rows_only,
            delete_after: self.delete_after,
            name: self.name.clone(),
            poll_interval: self.poll_interval,
            session_timeout: self.session_timeout,
        }
    }
}

fn positive(text: &str) -> Result<Duration, &'static str> {
    Some(duration::parse(text)?).filter(|span| !span.is_zero()).ok_or("must be more than 0")
}

fn listen_address(text: &str) -> Result<SocketAddr, &'static str> {
    let on_loopback = text.parse().map(|port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    on_loopback.or_else(|_| text.parse()).map_err(|_| "expected PORT or IP:PORT, as in 9645 or 0.0.0.0:9645")
}
