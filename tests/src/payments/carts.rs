//! A shop for crowds and chaos that knows no keys. It notes when the requests of a cart overlap.
//!
//! Its checkout has the cart in a session, and refuses a repeat once the first request has ended. Its API has the cart
//! in the path, charges each good card, and declines with 200.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Json, State};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use crate::client::Request;
use crate::scripted::{lead_to, path};
use crate::stage::Setup;

/// How long a charge takes. Tabs that Latchkey lets through overlap within this time.
const WORK: Duration = Duration::from_millis(100);

type Ledger = Arc<Mutex<BTreeMap<u64, Cart>>>;

/// What has happened to one cart.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cart {
    running: usize,
    /// How many requests came while another one was running.
    pub overlaps: usize,
    /// How often it was paid.
    pub charges: usize,
}

/// The running shop. It stops when it is dropped.
pub struct Carts {
    address: SocketAddr,
    ledger: Ledger,
    _server: JoinSet<std::io::Result<()>>,
}

impl Carts {
    /// Starts it.
    ///
    /// # Errors
    /// When it cannot listen.
    pub async fn start() -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, ledger, mut server) =
            (listener.local_addr()?, Ledger::default(), JoinSet::new());
        // The work goes on if its caller hangs up.
        let handler = async |State(ledger), Json(request)| {
            Json(tokio::spawn(work(ledger, request)).await.ok())
        };
        server.spawn(
            axum::serve(
                listener,
                axum::Router::new().fallback(handler).with_state(Arc::clone(&ledger)),
            )
            .into_future(),
        );
        Ok(Self { address, ledger, _server: server })
    }

    /// Gives a gateway the shop's routes and rules.
    ///
    /// # Errors
    /// When `setup` lacks the text that this replaces.
    pub fn stand_behind(&self, setup: &mut Setup) -> anyhow::Result<()> {
        let sessions = json!({
            "name": "sessions", "paths": ["/sessions"], "one_at_a_time": "cookie:sessionid", "cooldown_s": 0,
            "on_conflict": { "wait": { "timeout_ms": 120_000 } },
        });
        let api = json!({
            "name": "carts", "paths": [path("carts", "{cart}")], "match": { "when": { "body:via": "api" } },
            "client": { "header": "x-client-id" }, "once_per": "path:cart",
            "outcomes": { "succeeded": [{ "body:result": "Paid" }], "declined": [{ "body:result": "Refused" }] },
        });
        if let Some(rules) = setup.filter["rules"].as_array_mut() {
            rules.extend([sessions, api]);
            for rule in rules.iter_mut().filter(|rule| rule.get("once_per").is_some()) {
                rule["orders"] = rule["name"].clone();
            }
        }
        lead_to(self.address, setup)
    }

    /// All carts that have had a request.
    pub async fn all(&self) -> BTreeMap<u64, Cart> {
        self.ledger.lock().await.clone()
    }
}

/// Pays in the checkout. The card 0 is declined.
#[must_use]
pub fn check_out(cart: u64, card: usize) -> Request {
    Request::post(&path("sessions", "pay"))
        .header("cookie", format!("sessionid=s{cart}"))
        .json(&json!({ "cart": cart, "card": card }))
}

/// Pays through the API, with a key for each card.
#[must_use]
pub fn complete(cart: u64, card: usize) -> Request {
    Request::post(&path("carts", &cart.to_string()))
        .key(&format!("cart-{cart}-{card}"))
        .json(&json!({ "cart": cart, "card": card, "via": "api" }))
}

async fn work(ledger: Ledger, request: Value) -> Value {
    let number = request["cart"].as_u64().unwrap_or_default();
    let is_empty = {
        let mut carts = ledger.lock().await;
        let cart = carts.entry(number).or_default();
        cart.overlaps += cart.running;
        cart.running += 1;
        cart.charges > 0 && request["via"] != "api"
    };
    tokio::time::sleep(WORK).await;
    let result = if is_empty {
        "Empty"
    } else if request["card"] == 0 {
        "Refused"
    } else {
        "Paid"
    };
    let mut carts = ledger.lock().await;
    let cart = carts.entry(number).or_default();
    cart.running -= 1;
    cart.charges += usize::from(result == "Paid");
    json!({ "result": result, "request": request })
}
