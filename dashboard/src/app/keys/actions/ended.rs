//! The result for each key.

use latchkey_api::keys::operations::Operated;
use leptos::prelude::*;

use super::super::doubts;
use super::Form;
use crate::app::browser::dom;
use crate::app::browser::location::href;
use crate::app::widgets::icons;
use crate::app::widgets::parts::badge;
use crate::logic::actions::results_file;
use crate::logic::route::Route;
use crate::logic::words;

/// Each key with its result.
pub(super) fn ended(form: Form) -> AnyView {
    let it = form.app.acting;
    let results = &it.results.get();
    // Among 200 results, nobody would find the keys that still need a person.
    let (in_doubt, others): (Vec<_>, Vec<_>) =
        results.iter().partition(|result| !result.doubts.is_empty());
    let advice = (!in_doubt.is_empty()).then(|| view! {
        <p>"A selection never overrides a doubt. Open each of the keys in doubt, and decide it on its own page."</p>
    });
    let rows = in_doubt.into_iter().chain(others).map(row).collect_view();
    // The button that had the focus is gone.
    Effect::new(|_| dom::focus("dialog-close"));
    view! {
        <p role="status">{words::sentence(results)}</p>
        {advice}
        <ul class="preview" tabindex="0" aria-label="Results">{rows}</ul>
        <div class="buttons">
            <a class="button" download="latchkey-results.csv" href=results_file(results)>"Save as CSV"</a>
            <button type="button" class="primary" id="dialog-close"
                on:click=move |_| it.open.set(false)>"Close"</button>
        </div>
    }
    .into_any()
}

fn row(result: &Operated) -> AnyView {
    let (outcome, tone) = words::result(result);
    let detail = if result.doubts.is_empty() {
        view! { <p>{result.detail.clone()}</p> }.into_any()
    } else {
        doubts::list(&result.doubts)
    };
    let link = href(&Route::Key(result.identity.clone()), "");
    let name = result.shown_name().to_owned();
    let now = result.key.as_ref().map(|key| {
        view! { <span class="faint">" now: "{key.state_label()}</span> }
    });
    view! {
        <li class=format!("outcome {}", tone.class()) data-outcome=result.outcome.name()
            data-identity=result.identity.clone()>
            <p class="preview-key">
                <a href=link>{name}</a>
                {badge(outcome, tone, icons::of_tone(tone))}
                {now}
            </p>
            {detail}
        </li>
    }
    .into_any()
}
