//! Checks that an operator may encrypt or decrypt a key's stored response with the secret that the
//! gateways share. The operator's token or session must be signed with that same secret.

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;

use crate::http::problem::ApiResult;
use crate::secrets::seal::ResponseCipher;
use crate::{Actor, Admin};

/// The cipher for the response of `record`, if `actor` may use it.
///
/// The store's administrators can add a token, but cannot sign it. So an unsigned token gets no
/// cipher.
pub(super) async fn response_cipher<'a>(
    admin: &Admin,
    actor: &Actor,
    identity: Identity,
    record: &'a Record,
) -> ApiResult<ResponseCipher<'a>> {
    let cipher = ResponseCipher::new(&admin.settings.secrets, identity, record).await?;
    actor.check_signed()?;
    Ok(cipher)
}
