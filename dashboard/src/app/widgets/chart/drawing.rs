//! The drawing of a chart. Drag over it to zoom in.

use leptos::html::Div;
use leptos::prelude::*;
use web_sys::{Element, PointerEvent};

use super::query;
use crate::app::App;
use crate::app::browser::dom;
use crate::logic::chart::{Chart, ChartQuery, between, drawing as svg};
use crate::logic::filters::write;

/// A shorter drag is a click. In CSS pixels.
const DRAG_MIN: u32 = 6;

/// The drawing. It is as wide as its place, so that its letters have the size of others.
pub(super) fn drawing(
    app: App,
    id: &'static str,
    title: &'static str,
    data: Memo<Option<Chart>>,
) -> AnyView {
    let (node, width) = (NodeRef::<Div>::new(), RwSignal::new(0));
    let fit = move || {
        // The page may be closed by now.
        let Some(Some(node)) = node.try_get_untracked() else { return };
        let now = u32::try_from(node.client_width()).unwrap_or_default();
        if width.try_get_untracked().is_some_and(|before| before != now) {
            width.set(now);
        }
    };
    Effect::new(move |_| {
        node.track();
        request_animation_frame(fit);
    });
    let resized = window_event_listener(leptos::ev::resize, move |_| fit());
    on_cleanup(move || resized.remove());
    let drawn = move || {
        let width = width.get();
        data.with(|data| Some(svg(data.as_ref()?, dom::to_local, id, title, width)))
    };

    // Where a drag began, and where it is.
    let drag = RwSignal::new(None::<(u32, u32)>);
    let begin = move |event: PointerEvent| {
        if let (0, Some(node)) = (event.button(), node.get_untracked()) {
            // The drag may leave the drawing. Without the capture it ends there.
            let _ = node.set_pointer_capture(event.pointer_id());
            let place = place(&node, &event);
            drag.set(Some((place, place)));
        }
    };
    let go_on = move |event: PointerEvent| {
        if let (Some((from, _)), Some(node)) = (drag.get_untracked(), node.get_untracked()) {
            drag.set(Some((from, place(&node, &event))));
        }
    };
    let end = move |_| {
        let places = drag.get_untracked().filter(|(from, to)| from.abs_diff(*to) >= DRAG_MIN);
        drag.set(None);
        let chosen = |chart: &Chart| Some(between(chart, width.get_untracked(), places?));
        if let Some(time) = data.with_untracked(|data| data.as_ref().and_then(chosen)) {
            let (from, to) = (Some(time.start), Some(time.end));
            app.ask_else(&write(&ChartQuery { from, to, ..untrack(|| query(app)) }));
        }
    };
    let edge = move |of: fn(u32, u32) -> u32| {
        move || drag.get().map(|(from, to)| format!("{}px", of(from, to)))
    };
    view! {
        <div class="drawing" node_ref=node inner_html=drawn
            style:--from=edge(u32::min) style:--to=edge(u32::max)
            on:pointerdown=begin on:pointermove=go_on on:pointerup=end
            on:pointercancel=move |_| drag.set(None)></div>
    }
    .into_any()
}

/// Where a pointer is in `node`, in CSS pixels from its left.
fn place(node: &Element, event: &PointerEvent) -> u32 {
    // Negative numbers become 0.
    (f64::from(event.client_x()) - node.get_bounding_client_rect().left()) as u32
}
