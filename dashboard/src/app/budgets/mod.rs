//! The page of retry budgets, which limit the retries that reach a service: what is used and rejected.

mod raise;

use latchkey_api::budgets::{BudgetList, BudgetQuery, BudgetView};
use latchkey_api::statistics::{By, Statistics, StatisticsQuery, Whole};
use leptos::prelude::*;
pub(crate) use raise::Raising;

use super::App;
use super::browser::fetch;
use super::browser::location::href;
use super::widgets::chart::{Recent, chart};
use super::widgets::page::part;
use super::widgets::{chart, icons, page, parts, status};
use crate::logic::chart::{ChartQuery, retries};
use crate::logic::filters::write;
use crate::logic::overview::{is_idle, is_spent};
use crate::logic::route::Route;
use crate::logic::series::{percent, points, rate};
use crate::logic::time::count;
use crate::logic::words::{Tone, many};

/// Budgets on a page.
const LIMIT: usize = 50;

/// What the page shows.
#[derive(Clone, Debug, PartialEq)]
struct Data {
    budgets: BudgetList,
    statistics: Statistics,
    /// The rules and clients whose retries were rejected within the window.
    rejected: Vec<Whole>,
}

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let recent = Recent::new();
    let (number, raising) = (RwSignal::new(1), Raising::new(app));
    let question = move || (chart::question(app), number.get());
    let (poll, data) = page::load(app, question, move |it| ask(recent, it));
    view! {
        {status::top(app, poll, "Retry budgets")}
        {page::content(poll, parts::failed, move || known(app, data, number, raising))}
        {raising.dialog(poll)}
    }
    .into_any()
}

async fn ask(recent: Recent, (question, page): (StatisticsQuery, usize)) -> fetch::ApiResult<Data> {
    let budgets =
        format!("/budgets{}", write(&BudgetQuery { limit: Some(LIMIT), page: Some(page) }));
    let by_client =
        StatisticsQuery { by: Some(By::Client), spans: Some(false), ..question.clone() };
    let mut rejected =
        fetch::get::<Statistics>(&format!("/statistics{}", write(&by_client))).await?.wholes;
    rejected.retain(|whole| whole.sums.over_budget > 0);
    Ok(Data {
        rejected,
        budgets: fetch::get(&budgets).await?,
        statistics: recent.get(question).await?,
    })
}

fn known(app: App, data: page::Data<Data>, number: RwSignal<usize>, raising: Raising) -> AnyView {
    let over_time = Memo::new(move |_| {
        data.with(|data| {
            data.as_ref()
                .map(|data| retries(&points(&data.statistics, &chart::query(app).shown(), None)))
        })
    });
    let steady = Memo::new(move |_| {
        let list = data.with(|it| it.as_ref().map(|it| it.budgets.clone())).unwrap_or_default();
        let mut rules = Vec::new();
        for BudgetView { rule, .. } in list.budgets {
            if let Err(at) = rules.binary_search(&rule) {
                rules.insert(at, rule);
            }
        }
        (rules, list.total)
    });
    let buttons = move || {
        let (rules, total) = steady.get();
        let turn = |text: &'static str, to: usize| {
            view! {
                <button type="button" class="small" disabled=!(1..=total.div_ceil(LIMIT)).contains(&to) on:click=move |_| number.set(to)>{text}</button>
            }
        };
        let pages = (total > LIMIT).then(|| {
            let at = number.get();
            let text = format!(
                "Page {at} of {}, with {} budgets in all. Those that reject come first.",
                total.div_ceil(LIMIT),
                count(total as u64)
            );
            view! { <p class="faint">{text}</p>{turn("Previous", at - 1)}{turn("Next", at + 1)} }
        });
        view! { {pages}{rules.into_iter().map(|rule| raising.button(rule)).collect_view()} }
    };
    view! {
        <div class="stack">
            {part(data, move |data| table(app, &data.budgets.budgets, &data.rejected))}
            <div class="choices">{parts::live(buttons)}</div>
            <div class="choices">{chart::choices(app, &Route::Budgets)}</div>
            {chart(app, "retries", "Retries over time", "Retries that budgets allowed and rejected", over_time)}
        </div>
    }
    .into_any()
}

fn table(app: App, budgets: &[BudgetView], rejected: &[Whole]) -> AnyView {
    if budgets.is_empty() {
        return parts::empty(
            icons::BUDGET,
            "No retry budgets in use",
            "No request in the last day matched a rule with a budget. Set retry.budget or \
             retry.client_budget for a rule in the filter's configuration.",
            None,
        );
    }
    let was_rejected = |budget: &BudgetView| {
        rejected
            .iter()
            .any(|whole| whole.rule == budget.rule && Some(&whole.client) == budget.client.as_ref())
    };
    let (idle, used): (Vec<_>, Vec<_>) =
        budgets.iter().partition(|budget| is_idle(budget) && !was_rejected(budget));
    let rows = used.into_iter().map(|budget| row(app, budget)).collect_view();
    let hidden = (!idle.is_empty()).then(|| {
        view! { <p class="faint">"Not shown: "{many(idle.len() as u64, "budget")}" of idle clients."</p> }
    });
    let heads = ["Budget", "Used", "Rejected (1 min)", "Limit"];
    view! { {parts::table("budgets", "Retry budgets", &heads, 2..4, rows.into_any())}{hidden} }
        .into_any()
}

fn row(app: App, budget: &BudgetView) -> AnyView {
    let (rule, client) = (Some(budget.rule.clone()), budget.client.clone());
    let query = ChartQuery { rule, client, ..chart::query(app) };
    let over_time = href(&Route::Budgets, &write(&query));
    let name = match &budget.client {
        Some(client) => format!("{}, {client}", budget.rule),
        None => budget.rule.clone(),
    };
    let (tone, says) = match (is_spent(budget), rate(budget.spent, budget.quota) > 800) {
        (true, _) => (Tone::Bad, "Used up"),
        (false, true) => (Tone::Warn, "Nearly used up"),
        (false, false) => (Tone::Good, "OK"),
    };
    // A ratio is between 0 and a few.
    let limit = percent((budget.ratio * 1_000.0).round() as u64);
    let granted = format!("{limit} + {}/s", count(budget.min_per_s.into()));
    let raise = budget.raise.as_ref().map(|it| {
        format!(", raised by {}/s until {}", it.per_s, parts::clock(it.until_us / 1_000_000))
    });
    let meter = if budget.quota == 0 {
        "No retries earned yet".into_any()
    } else {
        let spent = format!("{} of {}", count(budget.spent), count(budget.quota));
        let label = format!("{spent} used");
        view! {
            <meter class=tone.class() min="0" max=budget.quota.to_string() value=budget.spent.to_string() aria-label=label></meter>
            <span>{spent}</span>
        }
        .into_any()
    };
    let badge = parts::badge(says, tone, icons::of_tone(tone));
    let cells = vec![
        view! { <td><span class="meter-line">{meter}{badge}</span></td> }.into_any(),
        parts::cell("Rejected (1 min)", count(budget.shed_in_a_minute)),
        parts::cell("Limit", granted + &raise.unwrap_or_default()),
    ];
    parts::row(parts::link(over_time, &name), cells)
}
