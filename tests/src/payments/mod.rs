//! A payments service without idempotency: every request that it executes moves money.
//!
//! It is the upstream of the demo and of the end-to-end tests. Its ledger, a SQLite file, has one
//! row for each execution that it began, so that a duplicate can be seen and not only suspected.
//! How a request behaves is in its path, in each of four books alike (`/payments`, `/orders`,
//! `/direct`, `/transfers`), so that a gateway can have another rule for each:
//!
//! | request | behaviour |
//! |---|---|
//! | `POST /payments` | pays: 201 with `Location`, `ETag` and two cookies |
//! | `POST /payments/slow?ms=2000` | writes the payment down, and responds that much later |
//! | `POST /payments/on-approval` | writes the payment down, and responds once it is approved |
//! | `POST /payments/in-pairs` | writes the payment down, and responds once two such requests have come, such as a request and its hedge |
//! | `POST /payments/flaky?status=503&times=1` | the first executions of a key return this status, then it pays |
//! | `POST /payments/commit-then-close` | a key's first execution pays, and closes the connection without a response; later ones pay |
//! | `POST /payments/commit-then-go-down` | the same, and the service goes down until it is taken up |
//! | `POST /payments/commit-late?ms=2000` | a key's first execution pays only that much later, or without `ms` once it is approved; later ones pay at once |
//! | `POST /payments/answer?reference=R&status=201&bytes=N&cut=true` | writes anything down and returns this status, as many bytes, of which half are sent when it is to be cut, and header values that are no UTF-8 |
//! | `POST /payments/document?reference=R` | takes any bytes and returns their length and SHA-256 |
//! | `GET /payments/7` | a payment |
//! | `POST /latchkey/questions` | answers Latchkey's question about a key. After `not_done`, attempts up to the question's fence get 503 and do not pay |
//!
//! PATCH behaves like POST there.
//!
//! A second listener, for operators and tests, shows the ledger
//! (`GET /executions?reference=R`) and when questions came (`GET /questions`),
//! approves payments (`POST /approve?reference=R`), and takes the
//! service down and up again (`POST /down`, `POST /up`): while it is down, its port refuses
//! connections.
//!
//! An execution goes on when its caller leaves, as it does in services that do their work in a
//! queue or a database: that is what makes unguarded retries dangerous.

mod approvals;
pub mod carts;
mod control;
mod gate;
mod ledger;
mod questions;
mod responses;
mod service;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::net::TcpListener;

pub use ledger::Execution;
pub use questions::{QUESTIONS_PATH, WEBHOOK_SECRET};

use approvals::Approvals;
use gate::Gate;
use ledger::Ledger;
use questions::Questions;

/// Serves payments on `listen` and the control endpoint on `control` until the process ends.
///
/// With `minimal` it returns 201 for everything and records nothing, so benchmarks measure only the gateway.
///
/// # Errors
/// When the ledger cannot be opened, or a listener cannot be bound.
pub async fn serve(
    listen: SocketAddr,
    control: SocketAddr,
    ledger: &Path,
    minimal: bool,
) -> anyhow::Result<()> {
    let ledger = Ledger::open(ledger)
        .with_context(|| format!("cannot open the ledger {}", ledger.display()))?;
    let ledger = Arc::new(ledger);
    let approvals = Arc::new(Approvals::default());
    let gate = Arc::new(Gate::open());
    let questions = Arc::new(Questions::new(Arc::clone(&ledger)));
    let public = TcpListener::bind(listen)
        .await
        .with_context(|| format!("cannot listen on {listen} for payments"))?;
    let private = TcpListener::bind(control)
        .await
        .with_context(|| format!("cannot listen on {control} for control"))?;
    println!("payments on http://{}, control on http://{}", public.local_addr()?, control);
    let service = match minimal {
        true => service::minimal(),
        false => service::router(Arc::clone(&ledger), Arc::clone(&approvals), Arc::clone(&gate))
            .merge(questions::router(Arc::clone(&questions))),
    };
    let serving = gate::serve(public, Arc::clone(&gate), service);
    let controlling = axum::serve(private, control::router(ledger, approvals, gate, questions));
    tokio::select! {
        ended = serving => ended.context("the payments listener failed"),
        ended = controlling => ended.context("the control listener failed"),
    }
}
