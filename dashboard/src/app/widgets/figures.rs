//! A row of numbers, each with a link to its page.

use leptos::prelude::*;

use super::chart;
use super::parts::live;
use crate::app::App;
use crate::logic::figures::Figure;

/// Only the texts are drawn again when a number changes, so a link keeps the focus.
pub(crate) fn figures(app: App, all: Memo<Vec<Figure>>) -> AnyView {
    let pages = Memo::new(move |_| {
        all.with(|all| all.iter().map(|it| (it.name, it.label, it.to.clone())).collect::<Vec<_>>())
    });
    let tiles = move || {
        let mut tiles = Vec::new();
        for (at, (name, label, to)) in pages.get().into_iter().enumerate() {
            let figure = move || all.with(|all| all.get(at).cloned());
            let is_marked = move || figure().is_some_and(|it| it.needs_attention);
            tiles.push(view! {
                <a class="figure" data-figure=name href=chart::address(app, &to) class:warn=is_marked>
                    <span class="figure-label">{label}</span>
                    <span class="figure-value">{live(move || figure().map(|it| it.value))}</span>
                    <span class="faint">{live(move || figure().map(|it| it.note))}</span>
                </a>
            });
        }
        tiles
    };
    view! { <div class="figures">{live(tiles)}</div> }.into_any()
}
