//! Server-sent events for the dashboard: the current state, such as the numbers of open keys, sent
//! again whenever it changes.
//!
//! While there are listeners, a task looks once a second. Each event is a whole state, so slow
//! readers and those that reconnect with `Last-Event-ID` get only the latest. Ids are the server's
//! time, and increase over restarts too.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use axum::extract::{Extension, State};
use axum::http::HeaderMap;
use axum::http::header::CACHE_CONTROL;
use axum::response::IntoResponse;
use axum::response::sse::{Event as SseEvent, KeepAlive, Sse};
use futures_util::StreamExt as _;
use futures_util::stream::unfold;
use latchkey_api::live_updates::Event;
use latchkey_api::problem::Code;
use latchkey_state::endpoint::GATEWAY_LIVE;
use tokio::sync::watch::Sender;

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::auth::sender::authenticate;
use crate::auth::sessions::Use;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::rate::{Limit, Limited};
use crate::http::slots::Slots;
use crate::http::visitor::Visitor;
use crate::keys::open::count_open_keys;

/// How often the task checks for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The rate limit for events that only change the numbers of keys that need nobody. Under steady
/// traffic, these change all the time, and each event makes pages load.
const BUSY: Limit = Limit { every: Duration::from_secs(60), at_once: 20 };

/// Proxies close idle connections after a minute.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// The most listeners: more than there are operators.
const LISTENERS_MAX: usize = 256;

/// The most listeners with one token. A page has one.
const LISTENERS_OF_ACTOR_MAX: usize = 32;

/// How often a stream checks that its token or session is still valid.
const AUTH_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The last event with its id, and its listeners.
#[derive(Default)]
pub(crate) struct Events {
    last: Sender<Option<(u64, Event)>>,
    /// Set once the polling task has been started.
    poller: OnceLock<()>,
    /// Counts the listeners of each token.
    slots: Slots,
    /// Counts events against [`BUSY`].
    busy: Limited,
}

/// Get changes as server-sent events
///
/// The server sends at most one event a second. It is named `state`, and its data is an `Event`. If
/// you reconnect with `Last-Event-ID`, you get the current state only if it has changed. If only keys
/// that are not stuck keep changing, events slow down to one a minute.
#[utoipa::path(
    get, path = "/events", tag = "statistics",
    responses(
        (status = 200, content_type = "text/event-stream", body = latchkey_api::live_updates::Event),
        ApiError,
    ),
)]
pub(crate) async fn listen(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
) -> ApiResult<impl IntoResponse> {
    let events = &admin.live_updates;
    let is_full = events.last.receiver_count() >= LISTENERS_MAX;
    let slot = if is_full { None } else { events.slots.take(&actor.name, LISTENERS_OF_ACTOR_MAX) };
    let Some(slot) = slot else {
        let why = "Too many event streams are open. Poll every few seconds instead.";
        return Err(ApiError::new(Code::TooManyRequests, why));
    };

    let last_sent_id =
        headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse::<u64>().ok());
    let receiver = events.last.subscribe();
    let has_new_listener = true;
    publish_changes(&admin, has_new_listener).await;
    events.poller.get_or_init(|| {
        tokio::spawn(poll_for_changes(Arc::clone(&admin)));
    });

    let stream =
        unfold((receiver, last_sent_id, slot), |(mut receiver, last_sent_id, slot)| async move {
            let is_new = |last: &Option<(u64, Event)>| {
                last.as_ref().is_some_and(|(id, _)| Some(*id) != last_sent_id)
            };
            let (id, event) = receiver.wait_for(is_new).await.ok()?.clone()?;
            Some(((id, event), (receiver, Some(id), slot)))
        });

    let plane = Arc::clone(&admin);
    let scope = actor.sees();
    let stream =
        stream.then(move |(id, event)| within(Arc::clone(&plane), scope.clone(), id, event));
    let stream = stream.take_until(signed_out(Arc::clone(&admin), headers, visitor));
    let sse = Sse::new(stream).keep_alive(KeepAlive::new().interval(HEARTBEAT));
    Ok(([(CACHE_CONTROL, "no-store")], sse))
}

/// The event for a listener with `scope`. `event` counts the keys and workers of all namespaces, so
/// they are counted again for a listener who sees only some.
///
/// `event` can be hours old on a quiet system, and pages set their clocks by it. So it gets the time
/// at which it is sent.
async fn within(
    admin: Arc<Admin>,
    scope: Scope,
    id: u64,
    mut event: Event,
) -> Result<SseEvent, Infallible> {
    if scope != Scope::ALL {
        event.open = count_open_keys(&admin, &scope).await.unwrap_or_default();
        let gateways = admin.endpoint.gateways().list().into_iter();
        let own = gateways
            .filter(|worker| scope.has(&worker.namespace) && worker.silence() <= GATEWAY_LIVE);
        event.workers = own.count() as u64;
    }
    event.now_us = admin.driver.moment().now;

    // Numbers and booleans always serialise.
    let data = serde_json::to_string(&event).unwrap_or_default();
    Ok(SseEvent::default().event("state").id(id.to_string()).data(data))
}

/// Returns when the token or session in `headers` is not valid any more.
async fn signed_out(admin: Arc<Admin>, headers: HeaderMap, visitor: Visitor) {
    loop {
        let is_valid = match authenticate(&admin, &headers, &visitor, Use::Check).await {
            Ok(actor) => actor.is_some(),
            // Other errors, such as an unavailable store, say nothing about the token.
            Err(error) => error.code != Code::Unauthenticated,
        };
        if !is_valid {
            return;
        }
        tokio::time::sleep(AUTH_CHECK_INTERVAL).await;
    }
}

/// Checks for changes while there are listeners.
async fn poll_for_changes(admin: Arc<Admin>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if admin.live_updates.last.receiver_count() > 0 {
            let has_new_listener = false;
            publish_changes(&admin, has_new_listener).await;
        }
    }
}

/// Sends the current state, if anything but its time has changed. A new listener needs that state
/// at once, so [`BUSY`] does not apply then.
async fn publish_changes(admin: &Arc<Admin>, has_new_listener: bool) {
    let last = admin.live_updates.last.borrow().clone().map(|(_, event)| event);
    let event = current_state(admin, last.as_ref()).await;
    let is_only_busy = last.is_some_and(|last| is_only_busy_change(&last, &event));
    if is_only_busy && !has_new_listener && !admin.live_updates.busy.count(&BUSY) {
        return;
    }

    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let id = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    admin.live_updates.last.send_if_modified(|last| {
        let last_id = match last {
            Some((_, last)) if is_same_state(last, &event) => return false,
            Some((last_id, _)) => *last_id,
            None => 0,
        };
        *last = Some((id.max(last_id + 1), event));
        true
    });
}

/// Whether only the numbers of keys that need nobody have changed. Such events are rate-limited.
fn is_only_busy_change(last: &Event, event: &Event) -> bool {
    let needs_same_attention = last.open.stuck == event.open.stuck
        && last.open.asking == event.open.asking
        && last.open.needs_approval == event.open.needs_approval;
    if last.open == event.open || !needs_same_attention {
        return false;
    }

    let with_last_numbers = Event { open: last.open.clone(), ..event.clone() };
    is_same_state(last, &with_last_numbers)
}

/// Whether the events differ at most in their time.
fn is_same_state(last: &Event, event: &Event) -> bool {
    let last_at_same_time = Event { now_us: event.now_us, ..last.clone() };
    last_at_same_time == *event
}

/// The state of all namespaces. If the store is unavailable, the event says so with `store: false`,
/// and repeats the numbers of the `last` one.
async fn current_state(admin: &Arc<Admin>, last: Option<&Event>) -> Event {
    let workers = admin.endpoint.gateways().live(Instant::now()).workers;
    let loss_until = admin.driver.last_loss().map(|loss| loss.until_us);
    let now_us = admin.driver.moment().now;

    let seen = async {
        let latest = admin.driver.side_data().audit_entries().latest(None, 1).await?;
        let audit = latest.first().map_or(0, |(number, _)| *number);
        let open = count_open_keys(admin, &Scope::ALL).await?;
        ApiResult::Ok((open, audit))
    };
    match seen.await {
        Ok((open, audit)) => {
            Event { open, audit, workers, store: true, loss_until_us: loss_until, now_us }
        }
        Err(_) => {
            let (open, audit) =
                last.map(|last| (last.open.clone(), last.audit)).unwrap_or_default();
            Event { open, audit, workers, store: false, loss_until_us: loss_until, now_us }
        }
    }
}
