//! [`Listed`]: one page of a list that can be filtered and sorted. The choices are in the URL, so links keep them.

use std::cmp::Ordering;

use maud::{Html, html};
use serde::Deserialize;

use super::count;
use super::links::with_query;
use crate::call::Call;
use crate::error::Result;

const PAGE_LEN: usize = 100;

/// A column that the list can be sorted by.
pub(crate) struct Column<T> {
    /// The value of `sort` in the query.
    pub(crate) key: &'static str,
    pub(crate) label: &'static str,
    /// The classes of its cells: `number` to align it right, and `wide` to hide it on a phone.
    pub(crate) class: &'static str,
    /// The order after the first click. Numbers begin with the highest.
    pub(crate) order: fn(&T, &T) -> Ordering,
    pub(crate) cell: fn(&T, &Call) -> Html,
}

impl<T> Column<T> {
    /// A column of buttons, which has no heading and no order.
    pub(crate) const fn actions(cell: fn(&T, &Call) -> Html) -> Column<T> {
        Column { key: "", label: "", class: "number", order: |_, _| Ordering::Equal, cell }
    }
}

#[derive(Deserialize)]
struct Choices {
    #[serde(default)]
    q: String,
    sort: Option<String>,
    #[serde(default)]
    reverse: bool,
    page: Option<usize>,
}

/// The items that a request has chosen.
pub(crate) struct Listed<'a, T> {
    call: &'a Call,
    columns: &'a [Column<T>],
    choices: Choices,
    /// All items that pass the filter, in order.
    items: Vec<T>,
}

impl<'a, T> Listed<'a, T> {
    /// Keeps the `items` of which one of the `texts` contains the filter in any case. They come in the order of the first column.
    pub(crate) fn new(
        call: &'a Call,
        columns: &'a [Column<T>],
        mut items: Vec<T>,
        texts: fn(&T) -> Vec<&str>,
    ) -> Result<Listed<'a, T>> {
        let choices: Choices = call.query()?;
        let wanted = choices.q.trim().to_lowercase();
        items.retain(|item| wanted.is_empty() || texts(item).iter().any(|text| text.to_lowercase().contains(&wanted)));
        let order =
            columns.iter().find(|column| Some(column.key) == choices.sort.as_deref()).unwrap_or(&columns[0]).order;
        items.sort_by(|one, other| if choices.reverse { order(other, one) } else { order(one, other) });
        Ok(Listed { call, columns, choices, items })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The form that filters the list. `noun` is the plural of its items.
    pub(crate) fn filter(&self, noun: &str) -> Html {
        html! {
            form.filter role="search" {
                input type="search" name="q" value=(self.choices.q) placeholder={ "Filter " (noun) } aria-label={ "Filter " (noun) };
                @if let Some(sort) = &self.choices.sort { input type="hidden" name="sort" value=(sort); }
            }
        }
    }

    /// The table, with links to the other pages.
    pub(crate) fn table(&self, noun: &str) -> Html {
        if self.items.is_empty() {
            return super::empty(&format!("No {noun} match"), html! { p { a href="?" { "Clear the filter" } } });
        }
        let page_count = self.items.len().div_ceil(PAGE_LEN);
        let page = self.choices.page.unwrap_or(1).clamp(1, page_count);
        let (first, end) = ((page - 1) * PAGE_LEN, self.items.len().min(page * PAGE_LEN));
        let link = |page: usize| with_query(self.call.query_string(), &[("page", Some(&page.to_string()))]);
        let rows = html! {
            @for item in &self.items[first..end] {
                tr { @for column in self.columns { td class=(column.class) { ((column.cell)(item, self.call)) } } }
            }
        };
        html! {
            (super::table(noun, html! { @for column in self.columns { (self.heading(column)) } }, rows))
            @if page_count > 1 {
                nav.pager aria-label="Pages" {
                    span.faint { (count(first + 1)) "–" (count(end)) " of " (count(self.items.len())) }
                    @if page > 1 { a.button href=(link(page - 1)) rel="prev" { "Previous" } }
                    @if page < page_count { a.button href=(link(page + 1)) rel="next" { "Next" } }
                }
            }
        }
    }

    fn heading(&self, column: &Column<T>) -> Html {
        if column.key.is_empty() {
            return html! { th aria-label="Actions" {} };
        }

        let is_sorted = self.choices.sort.as_deref().unwrap_or(self.columns[0].key) == column.key;
        let is_descending = column.class.contains("number") != self.choices.reverse;
        let direction = is_sorted.then_some(if is_descending { "descending" } else { "ascending" });
        let reverse = (is_sorted && !self.choices.reverse).then_some("true");
        let link =
            with_query(self.call.query_string(), &[("sort", Some(column.key)), ("reverse", reverse), ("page", None)]);
        html! { th class=(column.class) aria-sort=[direction] { a href=(link) { (column.label) } } }
    }
}

/// Orders the higher number first, and an unknown one last.
pub(crate) fn highest_first<N: PartialOrd>(one: N, other: N) -> Ordering {
    other.partial_cmp(&one).unwrap_or(Ordering::Equal)
}
