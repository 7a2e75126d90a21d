//! `cargo xtask docs`: writes the generated files of the tree. Tests fail if one is outdated.

use anyhow::Context;

use crate::command::{cargo, execute};
use crate::workspace;

pub(crate) fn run() -> anyhow::Result<()> {
    let pages = [("reference.md", ottla_settings::reference()), ("ignored.md", ottla_settings::ignored_reference())];
    for (name, text) in pages {
        let path = workspace::root().join("config").join(name);
        workspace::write(&path, &text).with_context(|| format!("write {}", path.display()))?;
        println!("wrote {}", path.display());
    }
    // Tests write the other tables: this binary does not depend on their crates, so that it is built quickly.
    let apis = "api::tests::docs::the_table_of_served_apis_is_fresh";
    let rights = "api::access::tests::table::the_table_of_rights_is_fresh";
    let routes = "routes::docs::the_table_of_routes_is_fresh";
    let commands = "cli::docs::the_table_of_commands_is_fresh";
    let codes = "log_codes::docs::the_reference_of_codes_is_fresh";
    let packages = ["--package", "ottla-server", "--package", "ottla-http", "--package", "ottla"];
    let tests = [&["test"], &packages[..], &["--lib", "--", "--exact", apis, rights, routes, commands, codes]].concat();
    execute(cargo(&tests).env("OTTLA_WRITE_DOCS", "1"))
}
