//! [`Layout`]: the frame of every page, with the navigation.

use axum::response::{IntoResponse, Response};
use maud::{DOCTYPE, Html, html};

use super::links::Links;
use super::{Tone, badge, text};
use crate::call::Call;
use crate::gate::User;
use crate::{Console, assets};

/// The parts of the console, each with its path.
const SECTIONS: [(&str, &str); 10] = [
    ("Overview", "/"),
    ("Topics", "/topics"),
    ("Groups", "/groups"),
    ("Queues", "/queues"),
    ("Schemas", "/subjects"),
    ("Mirrors", "/mirrors"),
    ("Backup", "/backup"),
    ("Transactions", "/transactions"),
    ("Clients", "/clients"),
    ("Security", "/users"),
];

/// A page without its content.
pub(crate) struct Layout<'a> {
    console: &'a Console,
    user: Option<&'a User>,
    /// The label of the section that the page belongs to.
    section: &'a str,
    title: String,
    /// The pages above this one, each with its URL.
    parents: Vec<(String, String)>,
    tools: Html,
}

impl Call {
    /// The frame for a page of `section`.
    pub(crate) fn layout<'a>(&'a self, section: &'a str, title: impl ToString) -> Layout<'a> {
        Layout::new(&self.console, self.user.as_ref().map(|(user, _)| user), section, title)
    }

    pub(crate) fn links(&self) -> Links<'_> {
        Links(&self.console.options.path_prefix)
    }

    /// A button that leads to a change, unless the console is read-only.
    pub(crate) fn action(&self, class: &str, label: &str, url: String) -> Html {
        html! { @if !self.console.options.is_read_only { a class={ "button " (class) } href=(url) { (label) } } }
    }
}

impl<'a> Layout<'a> {
    pub(crate) fn new(
        console: &'a Console,
        user: Option<&'a User>,
        section: &'a str,
        title: impl ToString,
    ) -> Layout<'a> {
        Layout { console, user, section, title: title.to_string(), parents: Vec::new(), tools: html! {} }
    }

    pub(crate) fn under(mut self, label: &str, url: String) -> Layout<'a> {
        self.parents.push((label.to_owned(), url));
        self
    }

    /// Puts `tools` beside the title.
    pub(crate) fn with_tools(self, tools: Html) -> Layout<'a> {
        Layout { tools, ..self }
    }

    pub(crate) fn render(self, content: Html) -> Response {
        let links = Links(&self.console.options.path_prefix);
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title.replace(char::is_control, " ")) " · Ottla" }
                    link rel="icon" href=(links.to(&assets::path("icon.svg")));
                    link rel="stylesheet" href=(links.to(&assets::path("console.css")));
                    script type="module" src=(links.to(&assets::path("console.js"))) {}
                }
                body {
                    a.skip href="#content" { "Skip to the content" }
                    (self.bar(links))
                    main #content {
                        div.notice.bad #outdated role="alert" hidden {}
                        div.heading {
                            h1 {
                                @for (label, url) in &self.parents { a href=(url) { (text::name(label)) } span.slash { "/" } }
                                (text::name(&self.title))
                            }
                            div.tools { (self.tools) }
                        }
                        (content)
                    }
                }
            }
        };
        axum::response::Html(page.into_string()).into_response()
    }

    fn bar(&self, links: Links<'_>) -> Html {
        let (options, has_login) = (&self.console.options, self.console.seams.login.is_some());
        html! {
            header.bar {
                a.brand href=(links.to("/")) { img src=(links.to(&assets::path("icon.svg"))) alt="" width="22" height="22"; "Ottla" }
                @if self.user.is_some() || !has_login {
                    nav aria-label="Sections" {
                        @for (label, path) in SECTIONS {
                            a href=(links.to(path)) aria-current=[(label == self.section).then_some("page")] { (label) }
                        }
                    }
                    div.who {
                        @if options.is_read_only { (badge(Tone::Plain, "read-only")) }
                        span.faint { "node " (options.node_id) }
                        @if let Some(user) = self.user.filter(|_| has_login) {
                            (text::name(user.principal.name()))
                            @if user.ticket.is_some() { form method="post" action=(links.to("/logout")) { button { "Log out" } } }
                        }
                    }
                }
            }
        }
    }
}

/// Links to the pages of one subject, each with its label and URL. `current` is the label of this one.
pub(crate) fn tabs(current: &str, tabs: &[(&str, String)]) -> Html {
    html! {
        nav.tabs aria-label="Views" {
            @for (label, url) in tabs { a href=(url) aria-current=[(*label == current).then_some("page")] { (label) } }
        }
    }
}

/// Content that the script replaces every few seconds.
pub(crate) fn live(content: Html) -> Html {
    html! { div #live { (content) } }
}
