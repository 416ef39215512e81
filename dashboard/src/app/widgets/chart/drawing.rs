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

/// A drag over the drawing, in CSS pixels from its left edge.
#[derive(Clone, Copy)]
struct Drag {
    from: u32,
    to: u32,
}

/// The drawing. It is as wide as its container, so that its letters have the size of other text.
#[component]
pub(super) fn Drawing(
    app: App,
    /// The id of the chart's card.
    id: &'static str,
    title: &'static str,
    /// `None` until the first response.
    data: Memo<Option<Chart>>,
) -> impl IntoView {
    let node = NodeRef::<Div>::new();
    let width = track_width(node);
    let markup = move || {
        let width = width.get();
        data.with(|data| Some(svg(data.as_ref()?, dom::to_local, id, title, width)))
    };

    let drag = RwSignal::new(None::<Drag>);
    let begin_drag = move |event: PointerEvent| {
        if event.button() == 0
            && let Some(node) = node.get_untracked()
        {
            // The drag may leave the drawing. Without the capture it ends there.
            let _ = node.set_pointer_capture(event.pointer_id());
            let x = pointer_x(&node, &event);
            drag.set(Some(Drag { from: x, to: x }));
        }
    };
    let continue_drag = move |event: PointerEvent| {
        if let Some(Drag { from, .. }) = drag.get_untracked()
            && let Some(node) = node.get_untracked()
        {
            drag.set(Some(Drag { from, to: pointer_x(&node, &event) }));
        }
    };
    let end_drag = move |_| {
        let ended = drag.get_untracked();
        drag.set(None);
        if let Some(ended) = ended {
            zoom(app, data, width.get_untracked(), ended);
        }
    };
    // The style sheet shades the dragged area between the CSS variables `--from` and `--to`.
    let edge = move |pick: fn(u32, u32) -> u32| {
        move || drag.get().map(|drag| format!("{}px", pick(drag.from, drag.to)))
    };

    view! {
        <div
            class="drawing"
            node_ref=node
            inner_html=markup
            style:--from=edge(u32::min)
            style:--to=edge(u32::max)
            on:pointerdown=begin_drag
            on:pointermove=continue_drag
            on:pointerup=end_drag
            on:pointercancel=move |_| drag.set(None)
        >
        </div>
    }
}

/// The width of `node` in CSS pixels, measured again when the window is resized.
fn track_width(node: NodeRef<Div>) -> RwSignal<u32> {
    let width = RwSignal::new(0);
    let measure = move || {
        // The page may be closed by now.
        let Some(Some(node)) = node.try_get_untracked() else { return };
        let now = u32::try_from(node.client_width()).unwrap_or_default();
        if width.try_get_untracked().is_some_and(|before| before != now) {
            width.set(now);
        }
    };

    Effect::new(move |_| {
        node.track();
        request_animation_frame(measure);
    });
    let listener = window_event_listener(leptos::ev::resize, move |_| measure());
    on_cleanup(move || listener.remove());

    width
}

/// Puts the time that a drag covers into the address.
fn zoom(app: App, data: Memo<Option<Chart>>, width: u32, Drag { from, to }: Drag) {
    if from.abs_diff(to) < DRAG_MIN {
        return;
    }

    let time = data.with_untracked(|data| Some(between(data.as_ref()?, width, (from, to))));
    let Some(time) = time else { return };

    let current = untrack(|| query(app));
    app.set_query(&write(&ChartQuery { from: Some(time.start), to: Some(time.end), ..current }));
}

/// Where a pointer is in `node`, in CSS pixels from its left.
fn pointer_x(node: &Element, event: &PointerEvent) -> u32 {
    // Negative numbers become 0.
    (f64::from(event.client_x()) - node.get_bounding_client_rect().left()) as u32
}
