//! Tables and their cells. Each new shape of markup adds kilobytes to the dashboard, so tables
//! share these components.

use std::ops::Range;

use leptos::prelude::*;

use crate::logic::time;

/// A table, in a region that scrolls if the page is too narrow.
#[component]
pub(crate) fn Table(
    /// The id of the `table` element.
    #[prop(optional)]
    id: Option<&'static str>,
    /// Names the table for screen readers.
    #[prop(into)]
    label: String,
    /// The heading of each column.
    #[prop(into)]
    heads: Vec<&'static str>,
    /// The indexes of the columns that have numbers.
    #[prop(optional)]
    numbers: Range<usize>,
    /// The rows.
    children: Children,
) -> impl IntoView {
    let heads = heads.into_iter().enumerate().map(|(index, text)| {
        view! { <th scope="col" class:number=numbers.contains(&index)>{text}</th> }
    });

    view! {
        <div class="table-scroll" role="region" aria-label=label tabindex="0">
            <table id=id>
                <thead><tr>{heads.collect_view()}</tr></thead>
                <tbody>{children()}</tbody>
            </table>
        </div>
    }
}

/// A cell with a number. Narrow screens leave out a zero.
#[component]
pub(crate) fn NumberCell(
    /// Narrow screens show it before the number.
    label: &'static str,
    /// The formatted number.
    text: String,
) -> impl IntoView {
    let class = if text == "0" { "number zero" } else { "number" };
    view! { <td class=class data-label=label>{text}</td> }
}

/// A cell with a number that links to what it counts. A zero has no link.
#[component]
pub(crate) fn LinkedCell(
    /// Narrow screens show it before the number.
    label: &'static str,
    number: u64,
    /// The link's target.
    address: String,
) -> impl IntoView {
    let text = time::count(number);
    if number == 0 {
        return view! { <NumberCell label text /> }.into_any();
    }

    view! { <td class="number" data-label=label><a href=address>{text}</a></td> }.into_any()
}

/// A cell with plain text.
#[component]
pub(crate) fn TextCell(
    /// Narrow screens show it before the text.
    label: &'static str,
    #[prop(into)] text: String,
) -> impl IntoView {
    view! { <td data-label=label>{text}</td> }
}

/// A card with a title, around a table and its notes.
#[component]
pub(crate) fn TableCard(title: &'static str, children: Children) -> impl IntoView {
    view! { <section class="card flush"><h2>{title}</h2>{children()}</section> }
}

/// Says that a table has only its first rows, if that is so.
#[component]
pub(crate) fn ShownOf(
    /// How many rows the table shows at most.
    shown: usize,
    /// How many rows exist.
    total: usize,
) -> impl IntoView {
    let text = format!("The first {shown} of {}.", time::count(total as u64));
    (total > shown).then(|| view! { <p class="faint">{text}</p> }.into_any())
}
