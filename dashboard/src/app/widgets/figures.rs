//! A row of numbers, each with a link to its page.

use leptos::prelude::*;

use super::chart;
use super::live::live;
use crate::app::App;
use crate::logic::figures::Figure;
use crate::logic::route::Link;

/// The part of a [`Figure`] that stays when its number changes.
#[derive(Clone, PartialEq)]
struct Tile {
    name: &'static str,
    label: &'static str,
    to: Link,
}

impl Tile {
    fn of(figure: &Figure) -> Self {
        Self { name: figure.name, label: figure.label, to: figure.to.clone() }
    }
}

/// Only the texts are drawn again when a number changes, so a link keeps the focus.
#[component]
pub(crate) fn Figures(app: App, figures: Memo<Vec<Figure>>) -> impl IntoView {
    let tiles = Memo::new(move |_| figures.with(|all| Vec::from_iter(all.iter().map(Tile::of))));
    let links = move || {
        let mut links = Vec::new();
        for (index, Tile { name, label, to }) in tiles.get().into_iter().enumerate() {
            let figure = move || figures.with(|all| all.get(index).cloned());
            let is_marked = move || figure().is_some_and(|figure| figure.needs_attention);
            links.push(view! {
                <a
                    class="figure"
                    data-figure=name
                    href=chart::address(app, &to)
                    class:warn=is_marked
                >
                    <span class="figure-label">{label}</span>
                    <span class="figure-value">
                        {live(move || figure().map(|figure| figure.value))}
                    </span>
                    <span class="faint">{live(move || figure().map(|figure| figure.note))}</span>
                </a>
            });
        }
        links
    };

    view! { <div class="figures">{live(links)}</div> }
}
