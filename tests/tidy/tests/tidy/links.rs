//! Links between documents lead to files and headings, and the pages that other files name exist.

use std::collections::BTreeSet;

use tidy::{Source, assert_none, read, root, sources};

/// The page without its fenced code, where `#` begins a comment and `](` is no link.
fn outside_fences(page: &str) -> String {
    let mut is_code = false;
    let mut prose = String::new();
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code {
            prose.push_str(line);
            prose.push('\n');
        }
    }
    prose
}

/// The anchors that GitHub gives to the headings: lower case, no punctuation but `-` and `_`, a hyphen for each space, and a number after
/// a repeated one.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for line in outside_fences(page).lines().filter(|line| line.starts_with('#')) {
        let Some(heading) = line.trim_start_matches('#').strip_prefix(' ') else { continue };
        let mut plain = heading.trim().to_lowercase().replace(' ', "-");
        plain.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
        let (mut anchor, mut repeats) = (plain.clone(), 0);
        while anchors.contains(&anchor) {
            repeats += 1;
            anchor = format!("{plain}-{repeats}");
        }
        anchors.insert(anchor);
    }
    anchors
}

/// The targets of the page's links, except those on other sites.
fn links(page: &str) -> Vec<String> {
    let prose = outside_fences(page);
    let links = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    links.filter(|link| !link.contains("://")).map(str::to_owned).collect()
}

/// True if `link` names a file or directory of the tree and, if it has an anchor into a page, one of that page's headings.
fn leads_somewhere(link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let has_heading = || anchor.is_empty() || !path.ends_with(".md") || anchors(&read(path)).contains(anchor);
    root().join(path).exists() && has_heading()
}

fn broken_links(document: &Source) -> Vec<String> {
    let directory = document.path.rsplit_once('/').map_or(".", |(directory, _)| directory);
    let from_root = |link: &str| {
        if link.starts_with('#') { format!("{}{link}", document.path) } else { format!("{directory}/{link}") }
    };
    links(&document.text).into_iter().filter(|link| !leads_somewhere(&from_root(link))).collect()
}

/// Each `docs/….md` in `text`, with its anchor if it has one.
fn named_pages(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"/._-#:".contains(c));
    let paths = words.filter(|word| !word.contains("://")).filter_map(|word| word.find("docs/").map(|at| &word[at..]));
    paths.map(|path| path.trim_end_matches(['.', ':'])).filter(|path| path.contains(".md")).collect()
}

#[test]
fn links_between_documents_lead_somewhere() {
    let mut broken = Vec::new();
    for document in sources().iter().filter(|source| source.path.ends_with(".md")) {
        broken.extend(broken_links(document).iter().map(|link| format!("{}: {link}", document.path)));
    }
    assert_none(&broken, "links between documents lead to files and headings");
}

/// Alerts, sample configurations and messages send their readers to these pages.
#[test]
fn pages_that_the_product_names_exist() {
    let is_shipped = |source: &Source| {
        source.is_product()
            || ["config/", "packaging/", "docker-compose"].iter().any(|start| source.path.starts_with(start))
    };
    let mut missing = Vec::new();
    for source in sources().into_iter().filter(is_shipped) {
        let pages = named_pages(source.without_tests()).into_iter().filter(|page| !leads_somewhere(page));
        missing.extend(pages.map(|page| format!("{}: {page}", source.path)));
    }
    assert_none(&missing, "configurations, packages and code name pages that exist");
}

#[test]
fn a_missing_file_or_heading_is_found() {
    let text = "[a](../CHANGELOG.md#unreleased) [b](../CHANGELOG.md#no-such-heading) [c](no-such-page.md)\n\
                [d](#no-such-heading) [e](https://example.com/#e) [f](../config)\n```\n[g](in-code.md)\n```\n";
    let document = Source { path: "docs/README.md".to_owned(), text: text.to_owned() };
    assert_eq!(broken_links(&document), ["../CHANGELOG.md#no-such-heading", "no-such-page.md", "#no-such-heading"]);
}

#[test]
fn headings_get_githubs_anchors() {
    let page = "# Kafka's `log.dirs`, set-aside\n```sh\n# a comment\n```\n## Limits\n#hashtag\n### Limits\n";
    assert_eq!(Vec::from_iter(anchors(page)), ["kafkas-logdirs-set-aside", "limits", "limits-1"]);
}

#[test]
fn pages_are_found_in_comments_and_messages() {
    let text = "See docs/a.md. Or `../docs/b/c.md#d`, but not docs/ or https://example.com/docs/e.md";
    assert_eq!(named_pages(text), ["docs/a.md", "docs/b/c.md#d"]);
}
