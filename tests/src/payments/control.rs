//! The operator's endpoints of the payments service, on a listener of their own.

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::Deserialize;

use super::approvals::Approvals;
use super::gate::Gate;
use super::ledger::Ledger;
use super::questions::Questions;

#[derive(Clone)]
struct Control {
    ledger: Arc<Ledger>,
    approvals: Arc<Approvals>,
    gate: Arc<Gate>,
    questions: Arc<Questions>,
}

#[derive(Debug, Deserialize)]
struct Filter {
    reference: Option<String>,
}

/// The control endpoint.
pub(super) fn router(
    ledger: Arc<Ledger>,
    approvals: Arc<Approvals>,
    gate: Arc<Gate>,
    questions: Arc<Questions>,
) -> Router {
    Router::new()
        .route("/executions", get(executions))
        .route("/questions", get(arrivals_of_questions))
        .route("/approve", post(approve))
        .route("/down", post(down))
        .route("/up", post(up))
        .with_state(Control { ledger, approvals, gate, questions })
}

async fn executions(State(control): State<Control>, Query(filter): Query<Filter>) -> Response {
    match control.ledger.list(filter.reference.as_deref()) {
        Ok(executions) => Json(executions).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

async fn arrivals_of_questions(State(control): State<Control>) -> Json<Vec<u128>> {
    Json(control.questions.arrivals_us().clone())
}

async fn approve(State(control): State<Control>, Query(filter): Query<Filter>) -> StatusCode {
    let Some(reference) = filter.reference else { return StatusCode::BAD_REQUEST };
    control.approvals.approve(reference);
    StatusCode::NO_CONTENT
}

async fn down(State(control): State<Control>) -> StatusCode {
    control.gate.set(false).await;
    StatusCode::NO_CONTENT
}

async fn up(State(control): State<Control>) -> StatusCode {
    control.gate.set(true).await;
    StatusCode::NO_CONTENT
}
