//! Polls a page's data at the default interval, and renders it.

use leptos::prelude::*;

use super::live::live;
use super::notices::{FailureAlert, Loading};
use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::poll::{Poll, poll};
use crate::logic::failure::Failure;
use crate::logic::live_updates::Connection;

/// How often pages load, in ms, if the server does not report changes.
const EVERY_MS: u64 = 6_000;

/// What a page shows, `None` before the first response.
pub(crate) type Data<T> = RwSignal<Option<T>>;

/// Polls `fetch` with the value of `query`, and polls again at once when that value changes.
pub(crate) fn load<Q, T, F>(
    app: App,
    query: impl Fn() -> Q + Send + Sync + 'static,
    fetch: impl Fn(Q) -> F + 'static,
) -> (Poll, Data<T>)
where
    Q: Clone + PartialEq + Send + Sync + 'static,
    T: PartialEq + Send + Sync + 'static,
    F: Future<Output = fetch::ApiResult<T>> + 'static,
{
    let query = Memo::new(move |_| query());
    let data = RwSignal::new(None);
    let answered = RwSignal::new(None::<Q>);

    let request = move || {
        let asked = query.get_untracked();
        let response = fetch(asked.clone());
        async move { Ok((asked, response.await?)) }
    };
    let on_response = move |(asked, now): (Q, T)| {
        if data.with_untracked(|before| before.as_ref() != Some(&now)) {
            data.set(Some(now));
        }
        answered.set(Some(asked));
    };
    let poll = poll(app, EVERY_MS, request, on_response);
    poll.refresh_on_change(move || query.get());

    Effect::new(move |_| {
        let wanted = query.get();
        poll.has_old_filter.set(answered.get().is_some_and(|answered| answered != wanted));
    });

    (poll, data)
}

/// A memo of something in `data`. It has the default value until the first response.
pub(crate) fn select<T, U>(data: Data<T>, get: impl Fn(&T) -> U + Send + Sync + 'static) -> Memo<U>
where
    T: Send + Sync + 'static,
    U: Default + PartialEq + Send + Sync + 'static,
{
    Memo::new(move |_| data.with(|data| data.as_ref().map(&get)).unwrap_or_default())
}

/// A part that is drawn from `data`, and again when it changes.
pub(crate) fn part<T: Send + Sync + 'static, V: IntoAny + 'static>(
    data: Data<T>,
    draw: impl Fn(&T) -> V + Send + Sync + 'static,
) -> AnyView {
    live(move || data.with(|data| data.as_ref().map(|data| draw(data).into_any())))
}

/// What a page shows: its data, greyed while it may be out of date; or that it is loading; or why
/// loading failed.
#[component]
pub(crate) fn PageContent(
    /// Loads the page's data.
    poll: Poll,
    /// Draws a failure that occurs before the first response.
    #[prop(default = failure_alert)]
    failure_view: fn(Failure) -> AnyView,
    /// Drawn once, after the first response. They have to update themselves.
    children: ChildrenFn,
) -> impl IntoView {
    let failure = Memo::new(move |_| poll.failure());
    // The data of the previous filter stays only while that of the new filter is on its way.
    let has_data = Memo::new(move |_| {
        let new_filter_failed = poll.has_old_filter.get() && failure.with(Option::is_some);
        // What no longer exists, such as a deleted key, is not merely out of date.
        let is_gone = failure.with(|failure| failure.as_ref().is_some_and(Failure::is_not_found));
        poll.connection.with(Connection::has_answer) && !new_filter_failed && !is_gone
    });
    let is_loading = move || (has_data.get() && poll.has_old_filter.get()).then_some("true");

    let content = move || {
        if has_data.get() {
            return children();
        }
        match failure.get() {
            Some(failure) => failure_view(failure),
            None => view! { <Loading /> }.into_any(),
        }
    };
    let is_stale = move || has_data.get() && failure.with(Option::is_some);
    let why_stale = move || {
        let failure = failure.get()?;
        has_data.get().then(|| view! { <div class="stale-why"><FailureAlert failure /></div> })
    };

    view! {
        {live(why_stale)}
        <div class="stack" class:greyed=is_stale aria-busy=is_loading>{live(content)}</div>
    }
}

fn failure_alert(failure: Failure) -> AnyView {
    view! { <FailureAlert failure /> }.into_any()
}
