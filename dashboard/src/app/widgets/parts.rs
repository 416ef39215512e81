//! Small parts of pages: badges, times, copy buttons, notices, alerts, tables and empty states.

use std::ops::Range;
use std::sync::Arc;

use latchkey_api::Open;
use latchkey_api::keys::{Headline, KeyState, KeySummary};
use leptos::prelude::*;

use super::icons::{self, icon};
use crate::app::App;
use crate::app::browser::dom;
use crate::logic::failure::Failure;
use crate::logic::keys::headline;
use crate::logic::time;
use crate::logic::words::{self, Tone};

/// A part that is drawn again whenever the signals that it reads change.
///
/// Each closure in a view generates a lot of code. With this one type it is generated once, which
/// makes the dashboard a sixth smaller.
pub(crate) fn live<V: IntoAny + 'static>(draw: impl Fn() -> V + Send + Sync + 'static) -> AnyView {
    fn drawn(draw: Arc<dyn Fn() -> AnyView + Send + Sync>) -> AnyView {
        (move || draw()).into_any()
    }
    drawn(Arc::new(move || draw().into_any()))
}

/// A word with a shape and a colour.
pub(crate) fn badge(text: &'static str, tone: Tone, shape: &'static str) -> AnyView {
    view! { <span class=format!("badge {}", tone.class())>{icon(shape)}<span>{text}</span></span> }
        .into_any()
}

/// A state that keys have in common.
pub(crate) fn state_badge(state: KeyState) -> AnyView {
    badge(state.label(), words::state_tone(state), icons::of_state(state))
}

/// The headline of a key, an order or a try.
pub(crate) fn headline_badge(sent: Option<Open<Headline>>) -> AnyView {
    let known = headline::known(sent);
    badge(known.label(), headline::tone(known), icons::of_headline(known))
}

/// A key's headline, and what the key waits for.
pub(crate) fn key_badge(key: &KeySummary) -> AnyView {
    let second_line =
        headline::second_line(key).map(|text| view! { <span class="second-line">{text}</span> });
    view! { {headline_badge(key.headline)}{second_line} }.into_any()
}

/// How long ago something was.
pub(crate) fn ago(app: App, at_us: u64) -> AnyView {
    view! { {age(app, at_us)}" ago" }.into_any()
}

/// The date and the time of day in the browser's zone, to the second.
pub(crate) fn date_and_time(at_us: u64) -> String {
    let zone = time::zone(at_us / 1_000_000, dom::to_local);
    format!("{} {zone}", dom::local_time(at_us).replace('T', " "))
}

/// The time of day in the browser's zone, of seconds since the Unix epoch.
pub(crate) fn clock(at_s: u64) -> String {
    format!("{} {}", time::clock(dom::to_local(at_s)), time::zone(at_s, dom::to_local))
}

/// A `text` of the server, with its times in the browser's zone.
pub(crate) fn with_local_times(text: &str) -> String {
    time::replace_times(text, |utc| dom::parse_time(utc).map(date_and_time))
}

/// How old something is, kept up to date, with its date and time.
pub(crate) fn age(app: App, at_us: u64) -> AnyView {
    let text = move || time::age(at_us, app.store_now());
    view! { <time datetime=dom::iso(at_us) title=date_and_time(at_us)>{live(text)}</time> }
        .into_any()
}

/// How long something still works, kept up to date, or that it has expired.
pub(crate) fn expiry(app: App, at_us: u64) -> AnyView {
    let left = Memo::new(move |_| time::left(at_us, app.store_now()));
    let text = move || match left.get() {
        Some(left) => format!("In {left}").into_any(),
        None => badge("Expired", Tone::Bad, icons::BAD),
    };
    view! { <span title=date_and_time(at_us)>{live(text)}</span> }.into_any()
}

/// A button that copies `text`, and says so.
pub(crate) fn copy_button(
    app: App,
    label: &'static str,
    what: &'static str,
    text: impl Fn() -> String + Send + 'static,
) -> AnyView {
    let copied = RwSignal::new(None::<bool>);
    let click = move |_| {
        let text = text();
        leptos::task::spawn_local(async move {
            let done = dom::copy(&text).await;
            app.say(if done { format!("Copied: {what}") } else { "Could not copy".into() });
            copied.set(Some(done));
            dom::sleep(1_600).await;
            copied.set(None);
        });
    };
    let says = move || match copied.get() {
        None => label,
        Some(true) => "Copied",
        Some(false) => "Not copied",
    };
    view! {
        <button type="button" class="quiet small" aria-label=format!("{label}: {what}") on:click=click>
            {icon(icons::COPY)}<span>{live(says)}</span>
        </button>
    }
    .into_any()
}

/// What a page shows, on the command line. `choices` are between the title and the lines.
pub(crate) fn shell_lines(
    app: App,
    choices: Option<AnyView>,
    cli: impl Fn() -> String + Send + Sync + Clone + 'static,
    curl: impl Fn() -> String + Send + Sync + Clone + 'static,
) -> AnyView {
    view! {
        <details class="shell">
            <summary>{icon(icons::COPY)}"Copy as CLI or curl"</summary>
            {choices}{shell_line(app, "latchkey", cli)}{shell_line(app, "curl", curl)}
        </details>
    }
    .into_any()
}

/// A line of a shell, to be copied.
pub(crate) fn shell_line(
    app: App,
    label: &'static str,
    text: impl Fn() -> String + Send + Sync + Clone + 'static,
) -> AnyView {
    let shown = text.clone();
    view! {
        <div class="shell-line">
            <span class="shell-name">{label}</span>
            <code tabindex="0">{live(shown)}</code>
            {copy_button(app, "Copy", label, text)}
        </div>
    }
    .into_any()
}

/// Why there is nothing to see, or what went wrong.
pub(crate) fn notice(tone: Tone, title: String, detail: String, more: Option<AnyView>) -> AnyView {
    view! {
        <div class=format!("notice {}", tone.class())>
            {icon(icons::of_tone(tone))}
            <div><p class="notice-title">{title}</p><p>{detail}</p>{more}</div>
        </div>
    }
    .into_any()
}

/// A failure, with the request's id.
pub(crate) fn failed(failure: &Failure) -> AnyView {
    alert(failure, failure.title(), failure.detail())
}

/// Why a change failed, or that it may have been made all the same.
pub(crate) fn change_failed(failure: &Failure) -> AnyView {
    if !failure.leaves_change_unknown() {
        return failed(failure);
    }
    let detail = "The server did not confirm the change, and may have made it. Close this dialog \
                  and reload the page before you try again.";
    alert(failure, format!("Result unknown. {}", failure.title()), detail.to_owned())
}

fn alert(failure: &Failure, title: String, detail: String) -> AnyView {
    let request = failure.request().map(|request| {
        view! { <p class="faint">"Request ID in the server's log: "<code>{request.to_owned()}</code></p> }
            .into_any()
    });
    let tone = if failure.may_pass() { Tone::Warn } else { Tone::Bad };
    view! { <div role="alert">{notice(tone, title, detail, request)}</div> }.into_any()
}

/// A table, in a region that scrolls if the page is too narrow. `numbers` are the columns of numbers.
pub(crate) fn table(
    id: &'static str,
    label: &str,
    heads: &[&'static str],
    numbers: Range<usize>,
    rows: AnyView,
) -> AnyView {
    let heads = heads.iter().enumerate().map(|(at, text)| {
        view! { <th scope="col" class:number=numbers.contains(&at)>{*text}</th> }
    });
    view! {
        <div class="table-scroll" role="region" aria-label=label.to_owned() tabindex="0">
            <table id=(!id.is_empty()).then_some(id)><thead><tr>{heads.collect_view()}</tr></thead><tbody>{rows}</tbody></table>
        </div>
    }
    .into_any()
}

/// A number in a table. On narrow screens, `label` stands before it, and a zero is left out.
pub(crate) fn cell(label: &'static str, text: String) -> AnyView {
    let class = if text == "0" { "number zero" } else { "number" };
    view! { <td class=class data-label=label>{text}</td> }.into_any()
}

/// A number that leads to what it counts. A zero leads nowhere.
pub(crate) fn linked_cell(label: &'static str, number: u64, address: String) -> AnyView {
    let text = time::count(number);
    if number == 0 {
        return cell(label, text);
    }
    view! { <td class="number" data-label=label>{link(address, &text)}</td> }.into_any()
}

/// Any other cell. Each new shape of markup adds kilobytes to the dashboard, so tables share these parts.
pub(crate) fn text_cell(label: &'static str, content: AnyView) -> AnyView {
    view! { <td data-label=label>{content}</td> }.into_any()
}

pub(crate) fn row(heading: AnyView, cells: Vec<AnyView>) -> AnyView {
    view! { <tr><th scope="row">{heading}</th>{cells}</tr> }.into_any()
}

pub(crate) fn link(address: String, text: &str) -> AnyView {
    view! { <a href=address>{text.to_owned()}</a> }.into_any()
}

/// A table with a title, and with a `note` above it.
pub(crate) fn card(title: &'static str, note: Option<AnyView>, table: AnyView) -> AnyView {
    view! { <section class="card flush"><h2>{title}</h2>{note}{table}</section> }.into_any()
}

/// Says that a table has only its first rows, if that is so.
pub(crate) fn shown_of(shown: usize, total: usize) -> Option<AnyView> {
    let text = format!("The first {shown} of {}.", time::count(total as u64));
    (total > shown).then(|| view! { <p class="faint">{text}</p> }.into_any())
}

/// An empty state, with the reason.
pub(crate) fn empty(
    shape: &'static str,
    title: &'static str,
    detail: &'static str,
    more: Option<AnyView>,
) -> AnyView {
    view! {
        <div class="empty">
            {icon(shape)}<p class="empty-title">{title}</p><p>{detail}</p>{more}
        </div>
    }
    .into_any()
}

/// Grey lines while the page is loading.
pub(crate) fn waiting() -> AnyView {
    view! {
        <div class="waiting" role="status">
            <span class="hidden">"Loading"</span>
            <div aria-hidden="true"></div><div aria-hidden="true"></div><div aria-hidden="true"></div>
        </div>
    }
    .into_any()
}
