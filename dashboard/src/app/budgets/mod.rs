//! The page of retry budgets, which limit the retries that reach a service: what they allow
//! and reject.

mod raise;

use latchkey_api::budgets::{BudgetList, BudgetQuery, BudgetView};
use latchkey_api::statistics::{Statistics, StatisticsQuery};
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::browser::location::href;
use super::widgets::badges::Badge;
use super::widgets::chart::{ChartCard, Recent, WindowChoices};
use super::widgets::live::live;
use super::widgets::notices::Empty;
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::table::{NumberCell, Table, TableCard};
use super::widgets::times::clock;
use super::widgets::{chart, icons, page};
use crate::logic::chart::{ChartQuery, retries};
use crate::logic::filters::write;
use crate::logic::overview::is_spent;
use crate::logic::route::Route;
use crate::logic::series::{percent, points, rate};
use crate::logic::time::count;
use crate::logic::words::Tone;
pub(crate) use raise::{RaiseButton, RaiseDialog, Raising};

/// A budget is "Nearly used up" above this share of its quota.
const NEARLY_USED_THOUSANDTHS: u64 = 800;

/// Budgets on a page.
const LIMIT: usize = 20;

/// What the page shows.
#[derive(Clone, Debug, PartialEq)]
struct Data {
    budgets: BudgetList,
    statistics: Statistics,
}

/// The page.
#[component]
pub(crate) fn BudgetsPage(app: App) -> impl IntoView {
    let recent = Recent::new();
    let page_number = RwSignal::new(1);
    let raising = Raising::new(app);

    let query = move || (chart::statistics_query(app), page_number.get());
    let (poll, data) = page::load(app, query, move |(query, page)| load(recent, query, page));

    view! {
        <PageHeader app poll title="Retry budgets" />
        <PageContent poll><Content app data page_number raising /></PageContent>
        <RaiseDialog raising poll />
    }
}

/// Loads one `page` of budgets, and the statistics, both for the rule and client in `query`.
async fn load(recent: Recent, query: StatisticsQuery, page: usize) -> fetch::ApiResult<Data> {
    let budget_query = BudgetQuery {
        limit: Some(LIMIT),
        page: Some(page),
        rule: query.rule.clone(),
        client: query.client.clone(),
    };
    let budgets = fetch::get(&format!("/budgets{}", write(&budget_query))).await?;
    let statistics = recent.get(query).await?;

    Ok(Data { budgets, statistics })
}

#[component]
fn Content(
    app: App,
    data: page::Data<Data>,
    /// The current page of the table, from 1.
    page_number: RwSignal<usize>,
    raising: Raising,
) -> impl IntoView {
    let over_time = page::select(data, |data| Some(retries(&points(&data.statistics))));

    let rules_and_total =
        page::select(data, |data| (rule_names(&data.budgets), data.budgets.total));
    // A filter shortens the list, and so does time, so the open page can cease to exist.
    Effect::new(move |_| {
        let (_, total) = rules_and_total.get();
        let last_page = total.div_ceil(LIMIT).max(1);
        if page_number.get() > last_page {
            page_number.set(last_page);
        }
    });
    let buttons = move || {
        let (rules, total) = rules_and_total.get();
        let pages = (total > LIMIT).then(|| pager(page_number, total));
        let raise = rules.into_iter().map(|rule| view! { <RaiseButton raising rule /> });
        view! { {pages}{raise.collect_view()} }
    };

    view! {
        <div class="stack">
            {part(data, move |data| table(app, &data.budgets))}
            <div class="choices">{live(buttons)}</div>
            <div class="choices"><WindowChoices app route=Route::Budgets /></div>
            <ChartCard
                app
                id="retries"
                title="Retries over time"
                caption="Retries that budgets allowed and rejected"
                data=over_time
            />
        </div>
    }
}

/// The rules in `list`, sorted, each once.
fn rule_names(list: &BudgetList) -> Vec<String> {
    let mut rules = Vec::new();
    for BudgetView { rule, .. } in &list.budgets {
        if let Err(index) = rules.binary_search(rule) {
            rules.insert(index, rule.clone());
        }
    }
    rules
}

fn pager(page_number: RwSignal<usize>, total: usize) -> AnyView {
    let current = page_number.get();
    let last = total.div_ceil(LIMIT);
    let text = format!(
        "Page {current} of {last}, with {} budgets in all. Those with retries come first.",
        count(total as u64)
    );
    let button = |text: &'static str, to: usize| {
        let exists = (1..=last).contains(&to);
        view! {
            <button
                type="button"
                class="small"
                disabled=!exists
                on:click=move |_| page_number.set(to)
            >
                {text}
            </button>
        }
    };

    view! {
        <p class="faint">{text}</p>
        {button("Previous", current - 1)}
        {button("Next", current + 1)}
    }
    .into_any()
}

/// The table of one page of budgets.
fn table(app: App, BudgetList { budgets, total, .. }: &BudgetList) -> AnyView {
    if *total == 0 {
        return view! {
            <Empty
                icon=icons::BUDGET
                title="No retry budgets in use"
                detail="No request of the last day that this page shows had a budget. A rule gets \
                        one from retry.budget or retry.client_budget in the filter's configuration."
            />
        }
        .into_any();
    }

    let rows = budgets.iter().map(|budget| row(app, budget)).collect_view();
    let title = "Retries in the last minute";
    let heads = ["Budget", "State", "Allowed", "Rejected", "Limit"];
    view! {
        <TableCard title>
            <Table id="budgets" label=title heads numbers=2..5>{rows}</Table>
        </TableCard>
    }
    .into_any()
}

fn row(app: App, budget: &BudgetView) -> AnyView {
    let rule = Some(budget.rule.clone());
    let query = ChartQuery { rule, client: budget.client.clone(), ..chart::query(app) };
    let over_time = href(&Route::Budgets, &write(&query));
    let name = match &budget.client {
        Some(client) => format!("{}, {client}", budget.rule),
        None => budget.rule.clone(),
    };

    let (tone, text) = if is_spent(budget) {
        (Tone::Bad, "Used up")
    } else if rate(budget.spent, budget.quota) > NEARLY_USED_THOUSANDTHS {
        (Tone::Warn, "Nearly used up")
    } else {
        (Tone::Good, "OK")
    };

    view! {
        <tr>
            <th scope="row"><a href=over_time>{name}</a></th>
            <td><Badge text tone /></td>
            <NumberCell label="Allowed" text=count(budget.allowed_in_a_minute) />
            <NumberCell label="Rejected" text=count(budget.shed_in_a_minute) />
            <NumberCell label="Limit" text=limit(budget) />
        </tr>
    }
    .into_any()
}

/// The budget's limit in words, such as `20 % + 10/s`, and its current raise.
fn limit(budget: &BudgetView) -> String {
    // `percent` takes thousandths. The ratio is small and not negative, so the cast is safe.
    let share = percent((budget.ratio * 1_000.0).round() as u64);
    let mut text = format!("{share} + {}/s", count(budget.min_per_s.into()));
    if let Some(raise) = &budget.raise {
        text += &format!(", raised by {}/s until {}", raise.per_s, clock(raise.until_us.unix_s()));
    }
    text
}
