//! The admin API's route table, and its OpenAPI document.
//!
//! Both are made from the list of handlers in `routes`, so a handler that you add there is both
//! served and documented.

use std::sync::{Arc, LazyLock};

use axum::http::StatusCode;
use axum::{Json, Router};
use latchkey_api::PREFIX;
use latchkey_api::problem::Problem;
use utoipa::openapi::security::{ApiKey, ApiKeyValue, Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{OpenApi as Document, RefOr};
use utoipa::{Modify, OpenApi};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::keys::{find, list, operations};
use crate::monitoring::{
    budgets, client_reports, data_loss, duplicates, gateways, live_updates, observations, outages,
    overview, refused_events, statistics,
};
use crate::sign_in::{manage, session};
use crate::{Admin, audit, keys, settlements};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Latchkey admin API",
        description = "Read and change idempotency keys. Errors are RFC 9457 problems. Their \
                       codes never change their meaning. Times are µs since the Unix epoch, by the \
                       store's clock.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    tags(
        (name = "keys", description = "Find and read keys."),
        (name = "operations", description = "Change keys, raise budgets and share reports."),
        (name = "statistics", description = "Request outcomes, outages and retry budgets."),
        (name = "gateways", description = "Connected gateways."),
        (name = "store", description = "Data loss in the store."),
        (name = "audit", description = "The audit log, and requests that may have run twice."),
        (name = "access", description = "Sign-in, tokens and permissions."),
    ),
    components(schemas(Problem)),
    modifiers(&Schemes),
    security(("token" = []), ("session" = [])),
)]
struct Api;

struct Schemes;

impl Modify for Schemes {
    fn modify(&self, document: &mut Document) {
        let components = document.components.get_or_insert_with(Default::default);
        let token = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
        let name = "The name ends with the server's port. With TLS, it begins with `__Host-`, or \
                    with `__Secure-` if the server has a base path.";
        let cookie = ApiKey::Cookie(ApiKeyValue::with_description("latchkey_session_7072", name));
        components.add_security_scheme("token", token);
        components.add_security_scheme("session", SecurityScheme::ApiKey(cookie));
    }
}

/// The routes of the API. They are made once, because that makes their documentation too, and tests start many servers.
pub(super) fn router() -> Router<Arc<Admin>> {
    static ROUTER: LazyLock<Router<Arc<Admin>>> = LazyLock::new(|| {
        let (router, _document) = routes().split_for_parts();
        router
    });
    ROUTER.clone()
}

/// The routes of the API, and their documentation.
fn routes() -> OpenApiRouter<Arc<Admin>> {
    let api = OpenApiRouter::new()
        .routes(routes!(list::list))
        .routes(routes!(find::find))
        .routes(routes!(find::find_many))
        .routes(routes!(keys::detail::show))
        .routes(routes!(keys::responses::open_response))
        .routes(routes!(operations::bulk_release))
        .routes(routes!(operations::bulk_resolve))
        .routes(routes!(operations::release))
        .routes(routes!(operations::resolve))
        .routes(routes!(operations::forget))
        .routes(routes!(operations::end_proposal::withdraw))
        .routes(routes!(operations::end_proposal::decline))
        .routes(routes!(operations::keep::keep))
        .routes(routes!(operations::keep::bulk_keep))
        .routes(routes!(keys::questions::again::ask_again))
        .routes(routes!(operations::reopen::reopen))
        .routes(routes!(operations::stored_errors::list))
        .routes(routes!(operations::stored_errors::preview))
        .routes(routes!(operations::stored_errors::rerun))
        .merge(settlements::routes())
        .routes(routes!(statistics::show))
        .routes(routes!(statistics::conflicts))
        .routes(routes!(observations::list))
        .routes(routes!(refused_events::list))
        .routes(routes!(budgets::list))
        .routes(routes!(budgets::raise))
        .routes(routes!(statistics::savings))
        .routes(routes!(outages::list))
        .routes(routes!(overview::show))
        .routes(routes!(overview::status))
        .routes(routes!(client_reports::show))
        .routes(routes!(client_reports::links::list, client_reports::links::share))
        .routes(routes!(client_reports::links::revoke))
        .routes(routes!(live_updates::listen))
        .routes(routes!(gateways::list))
        .routes(routes!(crate::setup::show))
        .routes(routes!(data_loss::show_store))
        .routes(routes!(data_loss::acknowledge_loss))
        .routes(routes!(audit::list::list))
        .routes(routes!(audit::list::export))
        .routes(routes!(audit::decisions::export))
        .routes(routes!(duplicates::list))
        .routes(routes!(duplicates::file::export))
        .routes(routes!(duplicates::check::check))
        .routes(routes!(session::sign_in, session::sign_out))
        .routes(routes!(session::me))
        .routes(routes!(manage::tokens))
        .routes(routes!(manage::revoke_token))
        .routes(routes!(manage::list_sessions))
        .routes(routes!(manage::end_session))
        .routes(routes!(serve));
    OpenApiRouter::with_openapi(Api::openapi()).nest(PREFIX, api)
}

/// Get this OpenAPI document
#[utoipa::path(
    get, path = "/openapi.json", tag = "access",
    responses((status = 200, description = "OpenAPI 3.1", content_type = "application/json")),
    security(()),
)]
async fn serve() -> Json<Document> {
    Json(document())
}

/// The document of this version.
#[must_use]
pub fn document() -> Document {
    let (_router, mut document) = routes().split_for_parts();
    for path in document.paths.paths.values_mut() {
        let methods = [&mut path.get, &mut path.post, &mut path.put, &mut path.delete];
        for operation in methods.into_iter().flatten() {
            for (status, response) in &mut operation.responses.responses {
                // OpenAPI 3.1 requires a description, and utoipa leaves out an empty one.
                if let RefOr::T(response) = response
                    && response.description.is_empty()
                {
                    let status = status.parse::<StatusCode>().ok();
                    let reason = status.and_then(|status| status.canonical_reason());
                    reason.unwrap_or("Response").clone_into(&mut response.description);
                }
            }
        }
    }
    document
}
