//! `ottla secure`: writes the certificates and settings of a cluster with TLS, SASL and ACLs. It talks to no node.
//!
//! ```text
//! secure/ca/       ca.pem  ca.key  plan.json              stays with the operator
//!        node-1/   ca.pem  node.pem  server.properties    goes to the node
//!        admin/    ca.pem and the files of `client_files.rs`
//! ```

mod authority;
pub(super) mod client_files;
mod plan;
pub(super) mod private_files;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use ottla_base::OsEntropy;
use ottla_metadata::{ScramCredential, ScramMechanism};
use ottla_net::transport::Endpoint;
use ottla_security::credentials::{SaltedPassword, random_salt};
use ottla_security::initial_users;

use self::authority::Authority;
use self::client_files::{Client, plain_name};
use self::plan::{Layout, Node, Plan};
use self::private_files::NewFiles;
use super::connect::client_settings::{FILE_VARIABLE, read_text};
use super::connect::endpoint;
use super::terminal::output::write_to_stdout;
use super::user::random_password;

const CA_CERTIFICATE: &str = "ca/ca.pem";
const CA_KEY: &str = "ca/ca.key";
const PLAN: &str = "ca/plan.json";

/// The arguments of `ottla secure`.
#[derive(Debug, clap::Args)]
pub(super) struct Secure {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Generate a CA, a certificate and settings for each node, and client settings for an admin user
    Init(Init),
    /// Generate the certificate and settings of an additional broker
    AddNode(AddNode),
    /// Replace the keys and certificates of nodes
    Renew(Renew),
}

/// The arguments of `ottla secure init`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Each node also uses the next two ports, for its controller and inter-broker listeners. Existing files are never overwritten.

Examples:
    ottla secure init localhost:9092 localhost:9192 localhost:9292
    ottla secure init a.example.com b.example.com c.example.com --node-dir /etc/ottla --log-dirs /var/lib/ottla"
)]
struct Init {
    /// The advertised address of each node; node ids are assigned from 1
    #[arg(value_name = "HOST[:PORT]", required = true, value_delimiter = ',', value_parser = endpoint)]
    nodes: Vec<Endpoint>,

    /// The name of the first user, who is a super user
    #[arg(long, value_name = "NAME", default_value = "admin", value_parser = plain_name)]
    admin: String,

    #[command(flatten)]
    layout: Layout,

    #[command(flatten)]
    directory: Directory,
}

/// The arguments of `ottla secure add-node`.
#[derive(Debug, clap::Args)]
#[command(after_help = "The other nodes need no change.

Example:
    ottla secure add-node d.example.com")]
struct AddNode {
    /// The advertised address of the node, which gets the next node id
    #[arg(value_name = "HOST[:PORT]", value_parser = endpoint)]
    node: Endpoint,

    #[command(flatten)]
    directory: Directory,
}

/// The arguments of `ottla secure renew`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla secure renew --days 90")]
struct Renew {
    /// The node ids [default: all nodes]
    #[arg(value_name = "ID")]
    nodes: Vec<usize>,

    #[command(flatten)]
    directory: Directory,
}

/// The options that all three commands have.
#[derive(Debug, clap::Args)]
struct Directory {
    /// The directory with the cluster's files
    #[arg(long, value_name = "DIRECTORY", default_value = "secure")]
    dir: PathBuf,

    /// The validity of node certificates, in days
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=i64::from(authority::DAYS)))]
    days: u32,
}

pub(super) fn run(secure: Secure) -> anyhow::Result<()> {
    let report = match secure.action {
        Action::Init(arguments) => init(arguments),
        Action::AddNode(arguments) => add_node(&arguments),
        Action::Renew(arguments) => renew(&arguments),
    };
    write_to_stdout(report?.as_bytes())
}

fn init(Init { nodes, admin, layout, directory }: Init) -> anyhow::Result<String> {
    let dir = &directory.dir;
    ensure!(
        !dir.join(PLAN).exists(),
        "{} already contains a cluster's files: choose another --dir, or use `ottla secure add-node` or `ottla secure renew`",
        dir.display()
    );
    let plan = Plan::new(&nodes, admin, layout)?;
    let (authority, password) = (Authority::new()?, random_password());
    let salted = |it| SaltedPassword::new(it, &password, random_salt(&OsEntropy), ScramCredential::ITERATIONS_DEFAULT);
    let users = ScramMechanism::ALL.map(|mechanism| initial_users::entry(&plan.admin, &salted(mechanism)));

    let mut files = NewFiles::default();
    files.add(dir.join(CA_CERTIFICATE), &authority.certificate);
    files.add(dir.join(CA_KEY), &authority.key());
    plan.nodes().iter().try_for_each(|node| directory.add_node(&mut files, &plan, &authority, node, &users))?;
    let client = Client { bootstrap: &nodes, ca: &authority.certificate, user: &plan.admin, password: &password };
    client.add_files(&mut files, &dir.join("admin"))?;
    files.add(dir.join(PLAN), &serde_json::to_string_pretty(&plan)?);
    files.write()?;

    let (ca, admin) = (dir.join("ca"), std::path::absolute(dir.join("admin"))?);
    Ok(format!(
        "Wrote {}. Keep {} private: its key grants full access to the cluster.\n\n{}\nThen connect as {}:\n    export {FILE_VARIABLE}={}\n    \
         ottla cluster describe\n\n{}{}",
        dir.display(),
        ca.display(),
        directory.start_instructions(&plan, plan.nodes())?,
        plan.admin,
        for_shell(&admin.join(client_files::JAVA)),
        console_instructions(&plan, &admin),
        registry_instructions(&plan),
    ))
}

/// The URLs of the schema registry; empty if the nodes do not serve it.
fn registry_instructions(plan: &Plan) -> String {
    let url = |node: &Node| Some(format!("https://{}", Endpoint::new(&node.host, plan.registry_port(node)?)));
    match plan.nodes().iter().map(url).collect::<Option<Vec<_>>>() {
        Some(urls) => format!("Serializers use the same users and CA, with schema.registry.url={}\n", urls.join(",")),
        None => String::new(),
    }
}

/// The instructions for logging in to the first node's console. `admin` is the directory with the first user's files.
fn console_instructions(plan: &Plan, admin: &Path) -> String {
    let node = plan.nodes().first().expect("the command requires a node");
    let port = plan.admin_port(node);
    let tunnel = match node.is_local() {
        true => String::new(),
        false => {
            format!("It listens on localhost only. To reach it:\n    ssh -L {port}:localhost:{port} {}\n", node.host)
        }
    };
    format!(
        "The console is at https://localhost:{port}. Log in as {}, with the password in that file.\nYour browser trusts it once you \
         import {}.\n{tunnel}",
        plan.admin,
        admin.join(plan::TRUSTSTORE).display(),
    )
}

fn add_node(AddNode { node, directory }: &AddNode) -> anyhow::Result<String> {
    let (mut plan, authority) = directory.open()?;
    let (node, mut files) = (plan.add(node)?, NewFiles::default());
    directory.add_node(&mut files, &plan, &authority, &node, &[])?;
    files.write()?;
    private_files::replace(&directory.dir.join(PLAN), &serde_json::to_string_pretty(&plan)?)?;
    // A single node accepts no other nodes before the upgrade.
    let first = if node.node_id == 2 { "Allow other nodes to join node 1:\n    ottla cluster upgrade\n" } else { "" };
    Ok(first.to_owned() + &directory.start_instructions(&plan, &[node])?)
}

fn renew(Renew { nodes, directory }: &Renew) -> anyhow::Result<String> {
    let (plan, authority) = directory.open()?;
    let count = plan.nodes().len();
    ensure!(nodes.iter().all(|id| (1..=count).contains(id)), "invalid node id: expected 1 to {count}");
    let mut report = String::new();
    for node in plan.nodes().iter().filter(|node| nodes.is_empty() || nodes.contains(&node.node_id)) {
        let path = directory.of(node).join(plan::KEYSTORE);
        private_files::replace(&path, &authority.issue(plan.names(node), directory.days)?)?;
        writeln!(report, "renewed {} for {}", path.display(), node.host)?;
    }
    Ok(report + "No restart is needed: a node reloads its certificate when the file changes.\n")
}

impl Directory {
    /// Reads the files that `init` has written for later.
    fn open(&self) -> anyhow::Result<(Plan, Authority)> {
        let read =
            |name| read_text(&self.dir.join(name)).context("--dir must be a directory that `ottla secure init` wrote");
        let plan = serde_json::from_str(&read(PLAN)?).with_context(|| format!("read {PLAN}"))?;
        Ok((plan, Authority::of(read(CA_CERTIFICATE)?, &read(CA_KEY)?).context("read the CA")?))
    }

    /// The directory with the files of `node`.
    fn of(&self, node: &Node) -> PathBuf {
        self.dir.join(format!("node-{}", node.node_id))
    }

    fn add_node(
        &self,
        files: &mut NewFiles,
        plan: &Plan,
        authority: &Authority,
        node: &Node,
        initial_users: &[String],
    ) -> anyhow::Result<()> {
        let directory = self.of(node);
        files.add(directory.join(plan::TRUSTSTORE), &authority.certificate);
        files.add(directory.join(plan::KEYSTORE), &authority.issue(plan.names(node), self.days)?);
        files.add(
            directory.join(plan::SETTINGS),
            &plan.settings(node, &std::path::absolute(&directory)?, initial_users)?,
        );
        Ok(())
    }

    /// The instructions for starting `nodes`.
    fn start_instructions(&self, plan: &Plan, nodes: &[Node]) -> anyhow::Result<String> {
        let mut advice = String::new();
        for node in nodes {
            let (own, host) = (self.of(node), &node.host);
            match &plan.layout.node_dir {
                Some(there) => {
                    write!(advice, "Copy the files in {} to {} on {host}, and start", own.display(), there.display())
                }
                None if node.is_local() => write!(advice, "Start"),
                None => {
                    write!(advice, "With {} at the same path on {host}, start", std::path::absolute(&own)?.display())
                }
            }?;
            let settings = plan.layout.node_dir.as_ref().unwrap_or(&own).join(plan::SETTINGS);
            writeln!(advice, " node {}:\n    ottla start {}", node.node_id, for_shell(&settings))?;
        }
        Ok(advice)
    }
}

/// `path` as one word of a command that the user copies.
fn for_shell(path: &Path) -> String {
    let path = path.to_string_lossy();
    match path.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
        true => path.into_owned(),
        false => format!("'{}'", path.replace('\'', r"'\''")),
    }
}
