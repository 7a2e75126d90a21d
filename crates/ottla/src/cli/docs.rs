//! Generates the table in `docs/reference/command-line.md` from the help texts. `cargo xtask docs` runs this test with
//! `OTTLA_WRITE_DOCS` set.

use clap::CommandFactory;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/command-line.md");
const BEGIN: &str = "<!-- commands -->\n";
const END: &str = "<!-- /commands -->";

/// A row for each command at or below `command`, which the user types as `name`.
fn rows(name: &str, command: &clap::Command) -> String {
    if !command.has_subcommands() {
        let purpose = command.get_about().expect("every command has a description");
        return format!("| `{name}` | {purpose} |\n");
    }

    let visible = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());
    visible.map(|subcommand| rows(&format!("{name} {}", subcommand.get_name()), subcommand)).collect()
}

#[test]
#[expect(clippy::disallowed_methods, reason = "reads a page of the tree, and writes it on demand")]
fn the_table_of_commands_is_fresh() {
    let page = std::fs::read_to_string(PAGE).expect("the page can be read");
    let (before, rest) = page.split_once(BEGIN).expect("the page has the first mark");
    let (_, after) = rest.split_once(END).expect("the page has the second mark");

    let rows = rows("ottla", &super::Command::command());
    let fresh = format!("{before}{BEGIN}| command | purpose |\n|---|---|\n{rows}{END}{after}");

    if page != fresh && std::env::var_os("OTTLA_WRITE_DOCS").is_some() {
        return std::fs::write(PAGE, fresh).expect("the page can be written");
    }
    assert!(page == fresh, "docs/reference/command-line.md is stale: run `cargo xtask docs`");
}
