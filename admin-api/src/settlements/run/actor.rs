//! Checks, before each batch of a settlement (a background job that decides many stuck keys), that
//! its user still has the rights. It acts on behalf of whoever started it, or continued it last.

use latchkey_api::problem::Code;

use super::parts::Part;
use super::progress::{Progress, StoredActor};
use crate::Admin;
use crate::auth::Actor;
use crate::auth::author::Author;
use crate::http::problem::{ApiError, ApiResult};

/// The operator of the settlement, with the rights that they have now. Fails if these are not
/// enough for the batch `part`.
pub(crate) async fn for_part(admin: &Admin, progress: &Progress, part: &Part) -> ApiResult<Actor> {
    // Bypass the cache of tokens. In the two seconds for which it still has a revoked token, a
    // settlement would change thousands of keys.
    admin.access.read_tokens(&admin.driver).await?;

    let StoredActor { name, address, request } = progress.actor.clone();
    let author =
        Author { name: &name, proof: progress.proof.as_ref(), since: progress.started_at_us };
    let actor = admin.access.author(&admin.driver, author).await?;
    // They must still be allowed to change keys in all namespaces of the settlement.
    let Some(mut actor) = actor.filter(|actor| actor.changes().covers(&progress.scope)) else {
        let why = format!(
            "It has stopped because the token or the rights of {name} have ended. Check the file. \
             If you continue, it changes keys in your name."
        );
        return Err(ApiError::new(Code::Forbidden, why));
    };

    // To record a response, the operator's token must be signed with the gateways' secret.
    if part.steps().any(|step| step.paid.is_some()) {
        actor.check_signed()?;
    }
    // The audit log names the request that started or continued the settlement.
    actor.address = address;
    actor.request = request;
    Ok(actor)
}
