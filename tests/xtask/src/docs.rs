//! `cargo xtask docs`: writes the generated files of the tree. Tests fail if one is outdated.

use anyhow::Context;

use crate::command::{cargo, execute};
use crate::{prove, workspace};

pub(crate) fn run() -> anyhow::Result<()> {
    let pages = [("reference.md", ottla_settings::reference()), ("ignored.md", ottla_settings::ignored_reference())];
    for (name, text) in pages {
        let path = workspace::root().join("config").join(name);
        workspace::write(&path, &text).with_context(|| format!("write {}", path.display()))?;
        println!("wrote {}", path.display());
    }
    prove::write_page()?;
    // Tests of the server write the tables of APIs: this binary does not depend on the server, so that it is built quickly.
    let apis = "api::tests::docs::the_table_of_served_apis_is_fresh";
    let rights = "api::access::tests::table::the_table_of_rights_is_fresh";
    let tests = ["test", "--package", "ottla-server", "--lib", "--", "--exact", apis, rights];
    execute(cargo(&tests).env("OTTLA_WRITE_DOCS", "1"))
}
