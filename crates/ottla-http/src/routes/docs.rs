//! The tables in `docs/reference/http-routes.md`, which are generated: `cargo xtask docs` runs this test with `OTTLA_WRITE_DOCS` set.

use super::{Access, Route, routes};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/http-routes.md");

fn table(of_pages: bool) -> String {
    let line = |route: &Route| {
        let needs = match (route.access, route.needs) {
            (Access::Public, _) => "nothing".to_owned(),
            (_, []) => "a login".to_owned(),
            (_, needs) => needs.join(" and "),
        };
        format!("| {} | `{}` | {} | {needs} |\n", route.method, route.path, route.summary)
    };
    let lines: String = routes().iter().filter(|route| route.is_page() == of_pages).map(line).collect();
    format!("| method | path | purpose | needs |\n|---|---|---|---|\n{lines}")
}

/// `page` with `table` between its two comments with `mark`.
fn with_table(page: &str, mark: &str, table: &str) -> String {
    let (begin, end) = (format!("<!-- {mark} -->\n"), format!("<!-- /{mark} -->"));
    let (before, rest) = page.split_once(&begin).expect("the page has the first mark");
    let (_, after) = rest.split_once(&end).expect("the page has the second mark");
    [before, &begin, table, &end, after].concat()
}

#[test]
#[expect(clippy::disallowed_methods, reason = "reads a page of the tree, and writes it on demand")]
fn the_table_of_routes_is_fresh() {
    let page = std::fs::read_to_string(PAGE).expect("the page can be read");
    let fresh = with_table(&with_table(&page, "api", &table(false)), "console", &table(true));
    if page != fresh && std::env::var_os("OTTLA_WRITE_DOCS").is_some() {
        return std::fs::write(PAGE, fresh).expect("the page can be written");
    }
    assert!(page == fresh, "docs/reference/http-routes.md is stale: run `cargo xtask docs`");
}
