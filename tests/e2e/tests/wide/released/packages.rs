//! The facts of the files that are released beside the binary: the Helm chart, the alerts and the package for Node.js.
//!
//! The package is read from its compiled declarations, which needs no Node.js. The wide tests check that they are
//! those of its sources.

use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use super::facts::Facts;
use super::files::read;
use super::openapi;

/// The declarations that the entry point has itself, each after its module.
const OWN: [(&str, &str); 2] = [("index", "OttlaOptions"), ("index", "ottlaBackend")];

pub(super) fn add_all(facts: &mut Facts, tree: &Path) -> Result<()> {
    let values: Value = read(&tree.join("packaging/helm/values.schema.json"))?.parse()?;
    openapi::add_schema(facts, &values, "helm values", &values);

    let alerts = read(&tree.join("config/alerts.yml"))?;
    for name in alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        facts.add(format!("alert {name}"));
    }

    add_node_package(facts, &tree.join("packaging/node"))
}

fn add_node_package(facts: &mut Facts, package: &Path) -> Result<()> {
    let manifest: Value = read(&package.join("package.json"))?.parse()?;
    for key in ["name", "type", "engines"] {
        facts.add(format!("node package: {key} = {}", manifest[key]));
    }
    facts.add_json("node package: exports", &manifest["exports"]);

    let index = read(&package.join("dist/index.d.ts"))?;
    for (module, name) in exports(&index).into_iter().chain(OWN) {
        add_declaration(facts, name, &read(&package.join(format!("dist/{module}.d.ts")))?);
    }
    Ok(())
}

/// The module and the name of each export, from lines such as `export { RequestError } from "./errors.js";`.
fn exports(index: &str) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    for (names, file) in index.lines().filter_map(|line| line.split_once(" } from \"./")) {
        let module = file.trim_end_matches(".js\";");
        found.extend(names.split(',').filter_map(|item| item.rsplit(' ').next()).map(|name| (module, name)));
    }
    found
}

/// Adds each line of the declaration of `name`. The compiler prints one member a line, and indents by four spaces.
fn add_declaration(facts: &mut Facts, name: &str, module: &str) {
    let mut path = Vec::new();
    for line in module.lines() {
        let code = line.trim_start().trim_start_matches("export ").trim_start_matches("declare ");
        if code.starts_with(['/', '*', '#', '}']) {
            continue;
        }

        // A member begins with its name, and a declaration with a keyword.
        let depth = (line.len() - line.trim_start().len()) / 4;
        let mut words = code.split(|c: char| !c.is_alphanumeric());
        let declared = if depth == 0 { words.nth(1) } else { words.next() };
        path.truncate(depth);
        path.push(declared.unwrap_or_default());

        if path[0] == name {
            facts.add(format!("node {}: {}", path[..depth.max(1)].join("."), code.trim_end_matches([' ', '{', ';'])));
        }
    }
}
