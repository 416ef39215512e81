//! The connection to Chromium's developer tools: calls, responses and events.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, anyhow};
use futures_util::{SinkExt as _, StreamExt as _};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::events::Events;
use crate::wait::within;

/// The largest message: the screenshot of a long page.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// A connection. It stays open while it has sessions, unless it is closed.
#[derive(Clone)]
pub(super) struct Connection {
    shared: Arc<Shared>,
    sender: mpsc::UnboundedSender<String>,
}

/// Calls to one page, or to the browser.
#[derive(Clone)]
pub(super) struct Session {
    connection: Connection,
    id: Option<String>,
}

#[derive(Default)]
struct Shared {
    next: AtomicU64,
    closing: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The calls that wait for a response, by their ids.
    waiting: HashMap<u64, oneshot::Sender<Value>>,
    /// Where the events of each session are recorded.
    subscribers: HashMap<String, Arc<Mutex<Events>>>,
}

// === impl Connection ===

impl Connection {
    pub(super) async fn open(address: &str) -> anyhow::Result<Self> {
        let rest = address.strip_prefix("ws://").context("no address of a web socket")?;
        let host = rest.split('/').next().unwrap_or_default();
        let stream = TcpStream::connect(host).await?;
        stream.set_nodelay(true)?;
        let config = WebSocketConfig::default()
            .max_message_size(Some(MESSAGE_BYTES_MAX))
            .max_frame_size(Some(MESSAGE_BYTES_MAX));
        let (socket, _) = client_async_with_config(address, stream, Some(config)).await?;
        let shared = Arc::new(Shared::default());
        let (sender, receiver) = mpsc::unbounded_channel();
        tokio::spawn(carry(socket, receiver, Arc::clone(&shared)));
        Ok(Self { shared, sender })
    }

    pub(super) fn close(&self) {
        self.shared.closing.notify_one();
    }

    pub(super) fn session(&self, id: Option<String>) -> Session {
        Session { connection: self.clone(), id }
    }
}

/// Carries messages until either side closes.
async fn carry(
    mut socket: WebSocketStream<TcpStream>,
    mut receiver: mpsc::UnboundedReceiver<String>,
    shared: Arc<Shared>,
) {
    loop {
        tokio::select! {
            () = shared.closing.notified() => break,
            outgoing = receiver.recv() => {
                let Some(outgoing) = outgoing else { break };
                if socket.send(Message::text(outgoing)).await.is_err() {
                    break;
                }
            }
            incoming = socket.next() => {
                let Some(Ok(incoming)) = incoming else { break };
                let text = incoming.to_text().unwrap_or_default();
                if let Ok(message) = serde_json::from_str(text) {
                    shared.take(message);
                }
            }
        }
    }
    // Calls that still wait fail, because their sender is dropped.
    shared.state.lock().waiting.clear();
}

// === impl Shared ===

impl Shared {
    fn take(&self, mut message: Value) {
        let mut state = self.state.lock();
        if let Some(id) = message["id"].as_u64() {
            if let Some(waiting) = state.waiting.remove(&id) {
                // The caller may have given up.
                let _ = waiting.send(message);
            }
            return;
        }
        let session = message["sessionId"].as_str().unwrap_or_default();
        let events = state.subscribers.get(session).cloned();
        drop(state);
        if let Some(events) = events {
            let params = message["params"].take();
            events.lock().record(message["method"].as_str().unwrap_or_default(), &params);
        }
    }
}

// === impl Session ===

impl Session {
    /// Records this session's events in `events`.
    pub(super) fn subscribe(&self, events: &Arc<Mutex<Events>>) {
        if let Some(id) = &self.id {
            let mut state = self.connection.shared.state.lock();
            state.subscribers.insert(id.clone(), Arc::clone(events));
        }
    }

    /// Calls a method, and returns its result.
    pub(super) async fn call(&self, method: &str, params: Value) -> anyhow::Result<Value> {
        let shared = &self.connection.shared;
        let id = shared.next.fetch_add(1, Ordering::Relaxed);
        let mut message = json!({ "id": id, "method": method, "params": params });
        if let Some(session) = &self.id {
            message["sessionId"] = json!(session);
        }
        let (sender, receiver) = oneshot::channel();
        shared.state.lock().waiting.insert(id, sender);
        let sent = self.connection.sender.send(message.to_string());
        let response = async {
            sent.context("Chromium has gone")?;
            receiver.await.context("Chromium has gone")
        };
        let mut response = within(method, response).await?;
        if !response["error"].is_null() {
            return Err(anyhow!("{method}: {}", response["error"]));
        }
        Ok(response["result"].take())
    }
}
