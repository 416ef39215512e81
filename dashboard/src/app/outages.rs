//! The dashboard's "Outages" page: a card for each time in the last day in which a rule's service
//! was down.

use latchkey_api::keys::KeyQuery;
use latchkey_api::outages::{Outage, OutageList, WaitingClient};
use latchkey_api::overview::Overview;
use latchkey_api::overview::status::{Finding, FindingKind};
use leptos::prelude::*;

use super::App;
use super::budgets::{RaiseButton, RaiseDialog, Raising};
use super::widgets::live::live;
use super::widgets::notices::{Empty, Notice};
use super::widgets::page::PageContent;
use super::widgets::status::PageHeader;
use super::widgets::table::{NumberCell, ShownOf, Table};
use super::widgets::times::{Age, clock};
use crate::app::browser::fetch;
use crate::app::browser::location::href;
use crate::app::widgets::{icons, page};
use crate::logic::chart::ChartQuery;
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::time::count;
use crate::logic::words;
use crate::logic::words::Tone;

/// The linked chart begins this long before the outage.
const CHART_LEAD_S: u64 = 120;

/// The page.
#[component]
pub(crate) fn OutagesPage(app: App) -> impl IntoView {
    let raising = Raising::new(app);
    let (poll, data) = page::load(app, || (), |()| fetch::get::<OutageList>("/outages"));

    view! {
        <PageHeader app poll title="Outages" />
        <PageContent poll><OutageCards app data raising /></PageContent>
        <RaiseDialog raising poll />
    }
}

#[component]
fn OutageCards(app: App, data: page::Data<OutageList>, raising: Raising) -> impl IntoView {
    let list = page::select(data, OutageList::clone);
    let counts = Memo::new(move |_| list.with(|list| (list.outages.len(), list.total)));
    let card = move |index: usize| {
        let outage = Memo::new(move |_| {
            list.with(|list| list.outages.get(index).cloned()).unwrap_or_default()
        });
        view! { <OutageCard app outage raising /> }
    };

    live(move || {
        let (shown, total) = counts.get();
        if shown == 0 {
            let detail = "An outage appears here after ten failures.";
            return view! { <Empty icon=icons::CHECK title="No outages" detail /> }.into_any();
        }

        view! { {(0..shown).map(card).collect_view()}<ShownOf shown total /> }.into_any()
    })
}

/// One outage. Its numbers change every few seconds, so the links and the button, which may have
/// the focus, are drawn separately.
#[component]
fn OutageCard(app: App, outage: Memo<Outage>, raising: Raising) -> impl IntoView {
    let actions = Memo::new(move |_| outage.with(Actions::of));
    let keys = Memo::new(move |_| outage.with(Outage::keys_query));
    view! {
        <div class="card outage">
            {live(move || summary(outage.get()))}
            {live(move || waiting_clients(app, outage.get()))}
            <div class="buttons start">
                <KeysLink class="button small" text="Open keys" query=keys />
                {live(move || actions.get().view(raising))}
            </div>
        </div>
    }
}

/// The overview's link to the keys of the outage that `finding` is about. Nothing for other
/// findings.
#[component]
pub(crate) fn OutageKeysLink(data: page::Data<Overview>, finding: Finding) -> impl IntoView {
    let query = page::select(data, move |overview| {
        outage_of(&finding, &overview.outages.outages)?.keys_query()
    });

    view! { <KeysLink class="outage-keys" text="Open its keys" query /> }
}

/// A finding names its outage by the rule and the start, or else means the one that goes on.
fn outage_of<'a>(finding: &Finding, outages: &'a [Outage]) -> Option<&'a Outage> {
    if finding.kind != FindingKind::Outage {
        return None;
    }

    let mut of_rule = outages.iter().filter(|outage| outage.rule == finding.rule);
    let by_start = of_rule.clone().find(|outage| finding.times_s.first() == Some(&outage.from_s));
    by_start.or_else(|| of_rule.find(|outage| outage.ongoing))
}

/// A link to the keys of an outage, while it has any. Their period grows as long as the outage goes
/// on, so only the link's address is updated.
#[component]
fn KeysLink(
    /// The link's CSS class.
    class: &'static str,
    text: &'static str,
    query: Memo<Option<KeyQuery>>,
) -> impl IntoView {
    let has_keys = Memo::new(move |_| query.with(Option::is_some));
    let address = move || query.get().map(|query| href(&Route::InFlight, &write(&query)));
    live(move || has_keys.get().then(|| view! { <a class=class href=address>{text}</a> }))
}

fn summary(outage: Outage) -> AnyView {
    let has_open_keys = outage.waiting + outage.stuck > 0;
    let tone = if outage.ongoing {
        Tone::Bad
    } else if has_open_keys {
        Tone::Warn
    } else {
        Tone::Calm
    };

    let title = outage.title(clock);
    let mut lines = outage.summary.into_iter();
    let detail = lines.next().unwrap_or_default();
    let more = lines.map(|line| view! { <p>{line}</p> }).collect_view();

    view! { <Notice tone title detail>{more}</Notice> }.into_any()
}

fn waiting_clients(app: App, outage: Outage) -> Option<AnyView> {
    let keys = outage.keys_query()?;
    let Outage { rule, clients, from_s, .. } = outage;
    if clients.is_empty() {
        return None;
    }

    // Screen readers list the tables of all cards by name.
    let label = format!("Clients that wait for {rule} since {}", clock(from_s));
    let heads = ["Client", "Open keys", "Has waited for", "Still retries"];
    let rows = clients.iter().map(|client| row(app, &keys, client)).collect_view();
    Some(view! { <Table label heads numbers=1..3>{rows}</Table> }.into_any())
}

/// What the link to the chart and the button of a card depend on.
#[derive(Clone, PartialEq)]
struct Actions {
    rule: String,
    from_s: u64,
    /// `None` while the outage goes on.
    to_s: Option<u64>,
    /// Whether a retry budget has rejected retries, so that the card offers to raise it.
    has_budget: bool,
}

impl Actions {
    fn of(outage: &Outage) -> Self {
        let has_budget = outage.over_budget > 0 || outage.is_limited;
        let to_s = (!outage.ongoing).then_some(outage.to_s);
        Self { rule: outage.rule.clone(), from_s: outage.from_s, to_s, has_budget }
    }

    fn view(self, raising: Raising) -> AnyView {
        let button = self.has_budget.then(|| {
            view! { <RaiseButton raising rule=self.rule.clone() /> }
        });

        let rule = Some(self.rule).filter(|rule| !rule.is_empty());
        let from = Some(self.from_s.saturating_sub(CHART_LEAD_S));
        let chart = write(&ChartQuery { rule, from, to: self.to_s, ..ChartQuery::default() });

        view! {
            <a class="button small" href=href(&Route::Conflicts, &chart)>"Rejected requests"</a>
            {button}
        }
        .into_any()
    }
}

fn row(app: App, outage_keys: &KeyQuery, waiting: &WaitingClient) -> AnyView {
    let keys = KeyQuery { client: Some(waiting.client.clone()), ..outage_keys.clone() };
    view! {
        <tr>
            <th scope="row">
                <a href=href(&Route::InFlight, &write(&keys))>
                    {words::client(&waiting.client).to_owned()}
                </a>
            </th>
            <NumberCell label="Open keys" text=count(waiting.keys) />
            <td class="number" data-label="Has waited for"><Age app at=waiting.since_us /></td>
            <td data-label="Still retries">{if waiting.is_retrying { "Yes" } else { "No" }}</td>
        </tr>
    }
    .into_any()
}
