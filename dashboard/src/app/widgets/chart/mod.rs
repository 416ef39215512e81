//! Charts, each as a drawing and as a table.

mod drawing;
mod recent;

use std::time::Duration;

use latchkey_api::statistics::{By, StatisticsQuery, span_s};
use leptos::prelude::*;

use super::live::live;
use super::notices::showing;
use crate::app::App;
use crate::app::browser::dom;
use crate::app::browser::location::href;
use crate::logic::chart::{Chart, ChartQuery, DAY, Unit, WINDOWS, table};
use crate::logic::filters::{read, write};
use crate::logic::route::{Link, Route};
use crate::logic::{address, time, words};
use drawing::Drawing;
pub(crate) use recent::Recent;

/// The time window, rule and client that the page's URL asks for.
pub(crate) fn query(app: App) -> ChartQuery {
    app.location.with(|location| read(&address::parameters(location).valid))
}

/// The window to load, in minutes.
pub(crate) fn minutes(app: App) -> u64 {
    query(app).window(app.store_now().unix_s())
}

/// What to ask the server for: sums of the rule, client and time in the address.
pub(crate) fn statistics_query(app: App) -> StatisticsQuery {
    let now_s = app.store_now().unix_s();
    let query = query(app);
    let ChartQuery { rule, client, from, to, .. } = query.rounded(now_s);
    StatisticsQuery {
        minutes: Some(query.window(now_s)),
        from_s: from,
        to_s: to,
        by: Some(By::Total),
        rule,
        client,
        ..StatisticsQuery::default()
    }
}

/// The address of `link`.
pub(crate) fn address(app: App, link: &Link) -> String {
    match link {
        Link::Fixed(route, fixed) => href(route, fixed),
        Link::Window(route) => href(route, &write(&query(app))),
    }
}

/// Buttons that choose the time window, and a line that names the active filters.
#[component]
pub(crate) fn WindowChoices(
    app: App,
    /// The page that the links lead to.
    route: Route,
) -> impl IntoView {
    let links = WINDOWS.map(|(number, text)| {
        let route = route.clone();
        let window =
            move || ChartQuery { minutes: Some(number), from: None, to: None, ..query(app) };
        let address = move || href(&route, &write(&window()));
        let current = move || (minutes(app) == number).then_some("true");
        view! { <a class="button small" href=address aria-current=current>{text}</a> }
    });

    view! {
        <div class="ranges" role="group" aria-label="Window">{links.collect_view()}</div>
        <ActiveFilters app route />
    }
}

/// The rule, client and time that the page is limited to, and a link that shows everything.
#[component]
pub(crate) fn ActiveFilters(
    app: App,
    /// The page that the link leads to.
    route: Route,
) -> impl IntoView {
    // These follow the clock. With memos, the link is not redrawn each second, and keeps the focus.
    let name = Memo::new(move |_| filter_name(app));
    let note = Memo::new(move |_| precision_note(app));

    let line = move || {
        let name = name.get();
        let all = ChartQuery { minutes: query(app).minutes, ..ChartQuery::default() };
        let all = href(&route, &write(&all));
        (!name.is_empty()).then(|| showing(name, all))
    };
    let note = move || note.get().map(|text| view! { <p id="precision" class="faint">{text}</p> });
    view! { {live(line)}{live(note)} }
}

/// Such as `payments, carol, 07:53:00 to 07:56:00`. Empty without filters.
fn filter_name(app: App) -> String {
    let now_s = app.store_now().unix_s();
    let query = query(app);
    let with_day = query.window(now_s) >= DAY;
    let ChartQuery { rule, client, from, to, .. } = query.rounded(now_s);

    let time = match (from, to) {
        _ if query.is_gone(now_s) => Some("no data (older than 30 days)".to_owned()),
        (Some(from), Some(to)) => {
            Some(format!("{} to {}", local_time(from, with_day), local_time(to, with_day)))
        }
        (Some(from), None) => Some(format!("since {}", local_time(from, with_day))),
        (None, Some(to)) => Some(format!("until {}", local_time(to, with_day))),
        (None, None) => None,
    };
    let rule = rule.map(|rule| words::rule(&rule).to_owned());
    let client = client.map(|client| words::counted_client(&client).to_owned());
    [rule, client, time].into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// Says where the counts are coarser than the filter.
fn precision_note(app: App) -> Option<String> {
    let now_s = app.store_now().unix_s();
    let query = query(app);
    let minutes = query.window(now_s);

    let mut sentences = Vec::new();
    if query.rounded(now_s) != query {
        let span = time::span(Duration::from_secs(span_s(minutes)));
        sentences.push(format!("This window counts per {span}, so the time is rounded."));
    }
    if minutes > DAY {
        sentences.push(
            "Counts older than a day name only 100 clients per hour, and can lack the last 30 s \
             of a server that crashed."
                .to_owned(),
        );
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

fn local_time(at_s: u64, with_day: bool) -> String {
    // An address can have any number, but the browser's dates end some day.
    let local_s = dom::to_local(at_s.min(u32::MAX.into()));
    let clock = time::clock(local_s);
    if with_day { format!("{} {clock}", time::day(local_s)) } else { clock }
}

/// A chart, which is drawn again when its data changes.
#[component]
pub(crate) fn ChartCard(
    app: App,
    /// The id of the `figure` element.
    id: &'static str,
    title: &'static str,
    /// The line below the title, which says what the chart shows.
    caption: &'static str,
    /// `None` until the first response.
    data: Memo<Option<Chart>>,
) -> impl IntoView {
    let open = RwSignal::new(false);
    let rows = move || {
        open.get().then(|| {
            let rows = data.with(|data| Some(table(data.as_ref()?, dom::to_local)));
            let name = format!("{title}, as a table");
            view! {
                <div class="table-scroll short" role="region" aria-label=name tabindex="0">
                    <table inner_html=rows></table>
                </div>
            }
        })
    };
    let per_point = move || {
        data.with(|data| {
            let counts = data.as_ref().filter(|chart| chart.unit == Unit::Count)?;
            Some(format!(", per {}", time::span(Duration::from_secs(counts.step_s))))
        })
    };

    view! {
        <figure class="chart card" id=id>
            <figcaption><h2>{title}</h2><p class="faint">{caption}{live(per_point)}</p></figcaption>
            <Drawing app id title data />
            <details on:toggle=move |_| open.update(|open| *open = !*open)>
                <summary>"Show as a table"</summary>
                {rows}
            </details>
        </figure>
    }
}
