//! The table of each client's request outcomes, for the filter in the URL.

use latchkey_api::statistics::{By, Outcomes, Statistics, StatisticsQuery, Whole};
use leptos::prelude::*;

use super::rules::OutcomeCells;
use crate::app::browser::fetch;
use crate::app::browser::location::href;
use crate::app::widgets::notices::Empty;
use crate::app::widgets::page::{PageContent, part};
use crate::app::widgets::table::{LinkedCell, ShownOf, Table, TableCard, TextCell};
use crate::app::widgets::{chart, icons, page};
use crate::app::{App, client_reports};
use crate::logic::chart::ChartQuery;
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::series::most_first;
use crate::logic::words;

const ROWS_MAX: usize = 20;

/// The card, which polls for its own data.
#[component]
pub(super) fn ClientsCard(app: App) -> impl IntoView {
    let query = move || StatisticsQuery {
        by: Some(By::Client),
        spans: Some(false),
        ..chart::statistics_query(app)
    };
    let (poll, wholes) = page::load(app, query, load);

    view! { <PageContent poll>{part(wholes, move |wholes| table(app, wholes))}</PageContent> }
}

async fn load(query: StatisticsQuery) -> fetch::ApiResult<Vec<Whole>> {
    let statistics: Statistics = fetch::get(&format!("/statistics{}", write(&query))).await?;
    Ok(statistics.wholes)
}

/// The clients with the most failed and declined requests first, and among equals the busiest. Each
/// of `wholes` has the totals of one rule and client.
fn table(app: App, wholes: &[Whole]) -> AnyView {
    let guarded = wholes
        .iter()
        .map(|whole| (whole, whole.sums.outcomes()))
        .filter(|(_, outcomes)| outcomes.total() > 0);
    let busiest = most_first(guarded.collect(), |(_, outcomes)| outcomes.total());
    let lines = most_first(busiest, |(_, outcomes)| outcomes.failed + outcomes.declined);
    if lines.is_empty() {
        return view! { <Empty icon=icons::CHART title="No guarded requests in this window" /> }
            .into_any();
    }

    let rows = lines
        .iter()
        .take(ROWS_MAX)
        .map(|(whole, outcomes)| row(app, whole, *outcomes))
        .collect_view();
    let heads = [&["Client", "Rule"][..], &Outcomes::LABELS, &["Rejections"]].concat();
    let total = lines.len();

    view! {
        <TableCard title="Clients">
            <ShownOf shown=ROWS_MAX total />
            <Table id="clients" label="Clients" heads numbers=2..9>{rows}</Table>
        </TableCard>
    }
    .into_any()
}

fn row(app: App, Whole { rule, client, sums, .. }: &Whole, outcomes: Outcomes) -> AnyView {
    let query =
        ChartQuery { rule: Some(rule.clone()), client: Some(client.clone()), ..chart::query(app) };
    let rejections = href(&Route::Conflicts, &write(&query));
    let name = words::counted_client(client).to_owned();

    view! {
        <tr>
            <th scope="row"><a href=client_reports::address(client)>{name}</a></th>
            <TextCell label="Rule" text=words::rule(rule) />
            <OutcomeCells outcomes />
            <LinkedCell label="Rejections" number=sums.errors() address=rejections />
        </tr>
    }
    .into_any()
}
