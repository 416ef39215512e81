//! Charts, each as a drawing and as a table.

mod drawing;
mod recent;

use latchkey_api::statistics::{By, StatisticsQuery};
use leptos::prelude::*;

use super::live::live;
use crate::app::App;
use crate::app::browser::dom;
use crate::app::browser::location::href;
use crate::logic::chart::{Chart, ChartQuery, DAY, Unit, WINDOWS, table};
use crate::logic::filters::{read, write};
use crate::logic::route::{Link, Route};
use crate::logic::{time, words};
use drawing::Drawing;
pub(crate) use recent::Recent;

/// The time window, rule and client that the page's URL asks for.
pub(crate) fn query(app: App) -> ChartQuery {
    app.location.with(|location| read(&location.query))
}

/// The window to load, in minutes.
pub(crate) fn minutes(app: App) -> u64 {
    query(app).window(app.store_now() / 1_000_000)
}

/// What to ask the server for: sums of the rule and client in the address.
pub(crate) fn statistics_query(app: App) -> StatisticsQuery {
    let ChartQuery { rule, client, .. } = query(app);
    StatisticsQuery {
        minutes: Some(minutes(app)),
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
        Link::Window(route) => {
            let window = ChartQuery { minutes: query(app).minutes, ..ChartQuery::default() };
            href(route, &write(&window))
        }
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
        {live(move || active_filters(app, &route))}
    }
}

/// The rule, client and time that the charts are limited to, and a link that shows everything.
fn active_filters(app: App, route: &Route) -> Option<AnyView> {
    let is_gone = query(app).is_gone(app.store_now() / 1_000_000);
    let ChartQuery { minutes, rule, client, from, to } = query(app);
    let with_day = self::minutes(app) > DAY;

    let time = match (from, to) {
        _ if is_gone => Some("no data (older than 30 days)".to_owned()),
        (Some(from), Some(to)) => {
            Some(format!("{} to {}", local_time(from, with_day), local_time(to, with_day)))
        }
        _ => None,
    };
    let client = client.map(|client| words::client(&client).to_owned());
    let name = [rule, client, time].into_iter().flatten().collect::<Vec<_>>().join(", ");
    if name.is_empty() {
        return None;
    }

    let all = href(route, &write(&ChartQuery { minutes, ..ChartQuery::default() }));
    Some(
        view! { <p>"Showing "<strong>{name}</strong>". "<a href=all>"Show all"</a></p> }.into_any(),
    )
}

fn local_time(at_s: u64, with_day: bool) -> String {
    let local_s = dom::to_local(at_s);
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
            Some(format!(", per {}", time::span(counts.step_s * 1_000_000)))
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
