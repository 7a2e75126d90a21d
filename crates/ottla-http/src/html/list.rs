//! [`Listed`]: one page of a list that can be filtered and sorted. The choices are in the URL, so links keep them.

use std::cmp::Ordering;

use maud::{Html, ToHtml, html};
use serde::Deserialize;

use super::links::with_query;
use super::{count, text};
use crate::call::Call;
use crate::error::Result;

const PAGE_LEN: usize = 100;

type Order<T> = Box<dyn Fn(&T, &T) -> Ordering + Send + Sync>;
type Cell<T> = Box<dyn Fn(&T, &Call) -> Html + Send + Sync>;

/// A column that the list can be sorted by. A page names it by an alias, from which its closures get the type of the items.
pub(crate) struct Column<T> {
    /// The value of `sort` in the query.
    key: &'static str,
    label: &'static str,
    class: &'static str,
    is_wide: bool,
    order: Order<T>,
    cell: Cell<T>,
}

impl<T: 'static> Column<T> {
    /// A column that has no order yet.
    pub(crate) fn new(
        key: &'static str,
        label: &'static str,
        cell: impl Fn(&T, &Call) -> Html + Send + Sync + 'static,
    ) -> Column<T> {
        Column { key, label, class: "", is_wide: false, order: Box::new(|_, _| Ordering::Equal), cell: Box::new(cell) }
    }

    /// A column of names, which may be hostile text.
    pub(crate) fn name(key: &'static str, label: &'static str, name: fn(&T) -> &str) -> Column<T> {
        Column::<T>::new(key, label, move |item, _| text::name(name(item))).ascending(name).class("name")
    }

    /// A column of numbers, each as `show` formats it.
    pub(crate) fn number<N, S>(
        key: &'static str,
        label: &'static str,
        number: fn(&T) -> N,
        show: fn(N) -> S,
    ) -> Column<T>
    where
        N: PartialOrd + 'static,
        S: ToHtml + 'static,
    {
        Column::<T>::new(key, label, move |item, _| html! { (show(number(item))) }).numeric(number)
    }

    /// A column of buttons, which has no heading and no order.
    pub(crate) fn actions(cell: fn(&T, &Call) -> Html) -> Column<T> {
        Column::new("", "", cell).class("number")
    }

    /// Sets the order after the first click.
    pub(crate) fn order(self, order: impl Fn(&T, &T) -> Ordering + Send + Sync + 'static) -> Column<T> {
        Column { order: Box::new(order), ..self }
    }

    /// Sorts by `field`, the lowest first.
    pub(crate) fn ascending<F: Ord + ?Sized + 'static>(self, field: fn(&T) -> &F) -> Column<T> {
        self.order(move |one, other| field(one).cmp(field(other)))
    }

    /// Aligns the cells right, and sorts by `number`: the highest first, and an unknown one last.
    pub(crate) fn numeric<N: PartialOrd + 'static>(self, number: fn(&T) -> N) -> Column<T> {
        self.order(move |one, other| number(other).partial_cmp(&number(one)).unwrap_or(Ordering::Equal)).class("number")
    }

    /// Sets the class of the cells.
    pub(crate) fn class(self, class: &'static str) -> Column<T> {
        Column { class, ..self }
    }

    /// Hides the column on a phone.
    pub(crate) fn wide(self) -> Column<T> {
        Column { is_wide: true, ..self }
    }

    fn classes(&self) -> String {
        if self.is_wide { format!("{} wide", self.class).trim_start().to_owned() } else { self.class.to_owned() }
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
    columns: Vec<Column<T>>,
    choices: Choices,
    /// All items that pass the filter, in order.
    items: Vec<T>,
}

impl<'a, T: 'static> Listed<'a, T> {
    /// Keeps the `items` of which one of the `texts` contains the filter in any case. They come in the order of the first column.
    pub(crate) fn new(
        call: &'a Call,
        columns: Vec<Column<T>>,
        mut items: Vec<T>,
        texts: fn(&T) -> Vec<&str>,
    ) -> Result<Listed<'a, T>> {
        let choices: Choices = call.query()?;
        let wanted = choices.q.trim().to_lowercase();
        items.retain(|item| wanted.is_empty() || texts(item).iter().any(|text| text.to_lowercase().contains(&wanted)));
        let order =
            &columns.iter().find(|column| Some(column.key) == choices.sort.as_deref()).unwrap_or(&columns[0]).order;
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
                tr { @for column in &self.columns { td class=(column.classes()) { ((column.cell)(item, self.call)) } } }
            }
        };
        html! {
            (super::table(noun, html! { @for column in &self.columns { (self.heading(column)) } }, rows))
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
        let is_descending = (column.class == "number") != self.choices.reverse;
        let direction = is_sorted.then_some(if is_descending { "descending" } else { "ascending" });
        let reverse = (is_sorted && !self.choices.reverse).then_some("true");
        let link =
            with_query(self.call.query_string(), &[("sort", Some(column.key)), ("reverse", reverse), ("page", None)]);
        html! { th class=(column.classes()) aria-sort=[direction] { a href=(link) { (column.label) } } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Row = (String, Option<i64>);

    fn sorted_by(column: &Column<Row>) -> String {
        let mut rows = [("b", None), ("c", Some(9)), ("a", Some(2))].map(|(name, lag)| (name.to_owned(), lag));
        rows.sort_by(&column.order);
        rows.map(|(name, _)| name).concat()
    }

    #[test]
    fn names_begin_with_the_lowest_and_numbers_with_the_highest() {
        let name = Column::<Row>::name("name", "Name", |row| &row.0);
        let lag = Column::<Row>::number("lag", "Lag", |row| row.1, crate::html::or_dash).wide();

        assert_eq!([sorted_by(&name), sorted_by(&lag)], ["abc", "cab"]);
        assert_eq!([name.classes(), lag.classes(), name.class("").wide().classes()], ["name", "number wide", "wide"]);
    }
}
