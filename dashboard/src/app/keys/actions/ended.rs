//! The results of a change: what happened to each key, and which keys were skipped because of a
//! doubt (the server's warning that the change may be unsafe).

use latchkey_api::keys::operations::Operated;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::dom;
use crate::app::browser::location::href;
use crate::app::keys::doubts;
use crate::app::widgets::badges::Badge;
use crate::app::widgets::live::live;
use crate::app::widgets::times::with_local_times;
use crate::logic::actions::results_file;
use crate::logic::keys::results::{doubt_ends_at, groups};
use crate::logic::route::Route;
use crate::logic::{time, words};

/// The results above the list of keys, until you dismiss them or begin another change.
#[component]
pub(crate) fn ResultCard(app: App) -> impl IntoView {
    let acting = app.acting;
    let dismiss = move |_| {
        acting.forget_results();
        dom::focus_page();
    };

    live(move || {
        if acting.results.with(Vec::is_empty) {
            return None;
        }

        // The dialog has closed, perhaps far down the list. The focus scrolls the card into view.
        request_animation_frame(|| dom::focus("result"));
        Some(view! {
            <section class="card" id="result" tabindex="-1" aria-labelledby="result-title">
                <h2 id="result-title">"Result"</h2>
                <Results app><button type="button" on:click=dismiss>"Dismiss"</button></Results>
            </section>
        })
    })
}

/// The results in the dialog.
#[component]
pub(super) fn DialogResults(app: App) -> impl IntoView {
    // The button that had the focus is gone.
    Effect::new(|_| dom::focus("dialog-close"));

    view! {
        <Results app>
            <button
                type="button"
                class="primary"
                id="dialog-close"
                on:click=move |_| app.acting.open.set(false)
            >
                "Close"
            </button>
        </Results>
    }
}

/// The results, with one line for those that are equal.
#[component]
fn Results(
    app: App,
    /// The last button.
    children: Children,
) -> impl IntoView {
    let results = &app.acting.results.get_untracked();

    let advice = results.iter().any(needs_operator).then(|| view! {
        <p>
            "A selection never overrides a warning. Open each key that has a warning, and decide it on \
             its own page."
        </p>
    });
    let rows = groups(results).iter().filter_map(|group| row(app, group)).collect_view();
    let is_single = results.len() == 1;
    let file = (!is_single).then(|| {
        view! {
            <a class="button" download="latchkey-results.csv" href=results_file(results)>
                "Save as CSV"
            </a>
        }
    });

    view! {
        {(!is_single).then(|| view! { <p role="status">{words::sentence(results)}</p> })}
        {advice}
        <div role=is_single.then_some("status")>
            <ul class="preview" tabindex="0" aria-label="Results">{rows}</ul>
        </div>
        <div class="buttons">{file}{children()}</div>
    }
}

/// Some doubts end by themselves after a wait. Any other needs an operator's decision.
fn needs_operator(result: &Operated) -> bool {
    !result.doubts.is_empty() && doubt_ends_at(result).is_none()
}

/// One line for a `group` of equal results.
fn row(app: App, group: &[&Operated]) -> Option<AnyView> {
    let first = *group.first()?;
    let (outcome, tone) = words::result(first);
    let detail = explanation(app, first, group);

    let (name, names) = if group.len() == 1 {
        (link(first), None)
    } else {
        let links = group.iter().map(|result| view! { {link(result)}" " }).collect_view();
        let names = view! { <details><summary>"Show the keys"</summary>{links}</details> };
        (words::keys(group.len()).into_any(), Some(names))
    };

    let row = view! {
        <li class=format!("outcome {}", tone.class()) data-outcome=first.outcome.name()>
            <p class="preview-key">{name}<Badge text=outcome tone /></p>
            {detail}
            {names}
        </li>
    };
    Some(row.into_any())
}

/// The text for a `group` that begins with `first`: how long to wait, the doubts, or the server's
/// detail.
fn explanation(app: App, first: &Operated, group: &[&Operated]) -> AnyView {
    if let Some(at) = group.iter().copied().filter_map(doubt_ends_at).max() {
        let wait = move || time::wait(at, app.store_now());
        return view! {
            <p>
                "Your service may still be working. "{live(wait)}
                " Then check its records, and try again."
            </p>
        }
        .into_any();
    }
    if !first.doubts.is_empty() {
        return doubts::list(&first.doubts);
    }

    // The details in a group can name different expiry times. Then only the CSV file has them.
    let is_shared = group.iter().all(|result| result.detail == first.detail);
    view! { <p>{is_shared.then(|| with_local_times(&first.detail))}</p> }.into_any()
}

fn link(result: &Operated) -> AnyView {
    let address = href(&Route::Key(result.identity.clone()), "");
    view! {
        <a href=address data-identity=result.identity.clone()>{result.shown_name().to_owned()}</a>
    }
    .into_any()
}
