//! The table of served APIs in `docs/reference/apis.md`, which is generated: `cargo xtask docs` runs this test with `OTTLA_WRITE_DOCS` set.

use crate::api::TABLE;
use crate::api::table::Api;

fn table() -> String {
    let line = |api: &Api| {
        let (first, last) = (api.served.start(), api.served.end());
        let advertised = match api.advertised_from {
            from if from < *first => format!(", advertised from {from}"),
            _ => String::new(),
        };
        let versions = if first == last { format!("{first}") } else { format!("{first} to {last}") };
        format!("| {} | {} | {versions}{advertised} |\n", api.key, api.key.code())
    };
    let lines: String = TABLE.iter().map(line).collect();
    format!("| API | key | versions |\n|---|---|---|\n{lines}")
}

#[test]
fn the_table_of_served_apis_is_fresh() {
    assert_fresh("reference/apis.md", "served", &table());
}

/// Asserts that a page in `docs` has `table` between its two comments with `mark`, or writes it there.
#[expect(clippy::disallowed_methods, reason = "reads a page of the tree, and writes it on demand")]
pub(crate) fn assert_fresh(name: &str, mark: &str, table: &str) {
    let path = format!("{}/../../docs/{name}", env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(&path).expect("the page can be read");
    let (begin, end) = (format!("<!-- {mark} -->\n"), format!("<!-- /{mark} -->"));
    let (before, rest) = page.split_once(&begin).expect("the page has the first mark");
    let (found, after) = rest.split_once(&end).expect("the page has the second mark");
    if found != table && std::env::var_os("OTTLA_WRITE_DOCS").is_some() {
        return std::fs::write(path, [before, &begin, table, &end, after].concat()).expect("the page can be written");
    }
    assert!(found == table, "docs/{name} is stale: run `cargo xtask docs`");
}
